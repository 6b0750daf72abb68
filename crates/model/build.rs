//! Refuses other systems than Linux. This is the first crate of rollcall that is built.

use std::env;

fn main() -> Result<(), env::VarError> {
    let system = env::var("CARGO_CFG_TARGET_OS")?;
    if system != "linux" {
        println!("cargo::error=rollcall runs only on Linux, and this build is for {system}");
    }
    println!("cargo::rerun-if-changed=build.rs");
    Ok(())
}

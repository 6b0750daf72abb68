//! Tells the crate which compiler builds it, for `rollcall_build_info`.

use std::{env, error::Error, process::Command};

fn main() -> Result<(), Box<dyn Error>> {
    // Such as `rustc 1.95.0 (59807616e 2026-04-14)`.
    let output = Command::new(env::var("RUSTC")?).arg("--version").output()?;
    let line = String::from_utf8(output.stdout)?;
    let version = line.split_whitespace().nth(1).ok_or("rustc does not tell its version")?;
    println!("cargo::rustc-env=ROLLCALL_RUSTC_VERSION={version}");
    println!("cargo::rerun-if-changed=build.rs");
    Ok(())
}

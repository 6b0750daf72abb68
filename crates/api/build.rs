//! Refuses other systems than Linux, generates the gRPC code, and tells the crate which compiler
//! builds it, for `rollcall_build_info`.

use std::{env, error::Error, fs, path::PathBuf, process::Command};

use protox::prost::Message as _;

fn main() -> Result<(), Box<dyn Error>> {
    let system = env::var("CARGO_CFG_TARGET_OS")?;
    if system != "linux" {
        println!("cargo::error=rollcall runs only on Linux, and this build is for {system}");
        return Ok(());
    }
    // Such as `rustc 1.95.0 (59807616e 2026-04-14)`.
    let output = Command::new(env::var("RUSTC")?).arg("--version").output()?;
    let line = String::from_utf8(output.stdout)?;
    let version = line.split_whitespace().nth(1).ok_or("rustc does not tell its version")?;
    println!("cargo::rustc-env=ROLLCALL_RUSTC_VERSION={version}");
    // Set by `cargo fuzz`.
    println!("cargo::rustc-check-cfg=cfg(fuzzing)");
    println!("cargo::rerun-if-changed=build.rs");
    println!("cargo::rerun-if-changed=proto");
    generate()
}

/// Compiles `proto/` with protox, so that the build needs no `protoc`.
fn generate() -> Result<(), Box<dyn Error>> {
    let generator = || tonic_prost_build::configure().build_transport(false);
    generator()
        .build_server(false)
        .compile_fds(protox::compile(["etcd/etcd.proto"], ["proto"])?)?;

    let own = protox::compile(["rollcall/v1/registry.proto"], ["proto"])?;
    // For server reflection.
    fs::write(PathBuf::from(env::var("OUT_DIR")?).join("rollcall.v1.bin"), own.encode_to_vec())?;
    Ok(generator().build_client(false).compile_fds(own)?)
}

//! Generates the gRPC code with protox, so that the build needs no `protoc`.

use std::{env, error::Error, fs, path::PathBuf};

use protox::prost::Message as _;

fn main() -> Result<(), Box<dyn Error>> {
    println!("cargo::rerun-if-changed=proto");
    let files = protox::compile(["rollcall/v1/registry.proto"], ["proto"])?;
    // For server reflection.
    fs::write(PathBuf::from(env::var("OUT_DIR")?).join("rollcall.v1.bin"), files.encode_to_vec())?;
    let generator = tonic_prost_build::configure().build_transport(false).build_client(false);
    Ok(generator.compile_fds(files)?)
}

//! Generates the client of etcd with protox, so that the build needs no `protoc`.

fn main() -> Result<(), Box<dyn std::error::Error>> {
    println!("cargo::rerun-if-changed=etcd.proto");
    let generator = tonic_prost_build::configure().build_transport(false).build_server(false);
    Ok(generator.compile_fds(protox::compile(["etcd.proto"], ["."])?)?)
}

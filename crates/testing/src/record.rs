//! Keeps all that the receivers of a world have got, so that two commits can be compared with `diff -r`.

use std::{env, fs, path::Path};

/// Writes one file for a world into the directory that `WORLD_RECORD` names, if it is set.
pub fn write(world: &str, lines: &[String]) {
    let Some(directory) = env::var_os("WORLD_RECORD") else { return };
    fs::create_dir_all(&directory).unwrap();
    fs::write(Path::new(&directory).join(world), lines.join("\n") + "\n").unwrap();
}

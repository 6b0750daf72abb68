//! `rollcall config`: makes a key, and signs a remote configuration with it.

use std::{
    fs,
    io::Write,
    path::{Path, PathBuf},
};

use anyhow::{Context as _, anyhow};
use base64::{Engine as _, prelude::BASE64_STANDARD};
use ring::{
    rand::{SecureRandom as _, SystemRandom},
    signature::Ed25519KeyPair,
};
use rustls::pki_types::{PrivatePkcs8KeyDer, pem::PemObject as _};

use rollcall_model::clock;

use super::{Exit, file, show};
use crate::daemon::config::{
    diagnostic::Severity,
    remote::{
        self,
        document::{Document, PublicKey},
    },
};

/// What precedes the 32 bytes of an Ed25519 key in PKCS #8 (RFC 8410). ring would write the second
/// version of that format, which OpenSSL 3.0 cannot read.
const PKCS8: &[u8] = b"\x30\x2e\x02\x01\x00\x30\x05\x06\x03\x2b\x65\x70\x04\x22\x04\x20";

#[derive(Debug, clap::Subcommand)]
pub(super) enum Command {
    /// Make an Ed25519 key, and print its entry for `remote_config.public_keys`.
    Keygen {
        /// The new file for the private key, which only you can read.
        #[arg(value_name = "KEY_FILE")]
        key: PathBuf,
    },
    /// Sign a remote configuration: write it with a signature as its first line.
    ///
    /// Only its syntax and its top-level keys are checked; `rollcall validate` checks the rest.
    Sign(Sign),
}

#[derive(Debug, clap::Args)]
pub(super) struct Sign {
    /// The configuration. A signature that it has is replaced.
    #[arg(value_name = "FILE")]
    file: PathBuf,
    /// The private key, from `rollcall config keygen` or `openssl genpkey -algorithm ed25519`.
    #[arg(long, value_name = "KEY_FILE")]
    key: PathBuf,
    /// A daemon takes only a higher number than the last [default: the Unix time in milliseconds].
    #[arg(long, value_name = "NUMBER")]
    serial: Option<u64>,
    /// Write to this file, which is replaced at once, instead of standard output.
    #[arg(long, short, value_name = "FILE")]
    output: Option<PathBuf>,
}

impl Command {
    /// Whether standard output must get exactly the bytes that were signed.
    pub(super) const fn prints_data(&self) -> bool {
        matches!(self, Self::Sign(_))
    }
}

pub(super) fn run(command: &Command, out: &mut impl Write) -> anyhow::Result<Exit> {
    match command {
        Command::Keygen { key } => keygen(key, out),
        Command::Sign(args) => sign(args, out),
    }
}

fn keygen(path: &Path, out: &mut impl Write) -> anyhow::Result<Exit> {
    anyhow::ensure!(fs::symlink_metadata(path).is_err(), "{} already exists", path.display());
    let mut seed = [0; 32];
    SystemRandom::new().fill(&mut seed).map_err(|_| anyhow!("the system has no randomness"))?;
    let key = BASE64_STANDARD.encode([PKCS8, &seed[..]].concat());
    let pem = format!("-----BEGIN PRIVATE KEY-----\n{key}\n-----END PRIVATE KEY-----\n");
    file::write(path, pem.as_bytes(), file::PRIVATE, false)?;
    writeln!(out, "{}", PublicKey::of(&read_key(path)?))?;
    Ok(Exit::Ok)
}

fn sign(args: &Sign, out: &mut impl Write) -> anyhow::Result<Exit> {
    let (key, name) = (read_key(&args.key)?, args.file.display().to_string());
    let bytes = fs::read(&args.file).with_context(|| format!("cannot read {name}"))?;
    let document = Document::open(&bytes, &[]).map_err(|problem| anyhow!("{name}: {problem}"))?;
    let problems = remote::outline_problems(&name, &document);
    if problems.count(Severity::Error) > 0 {
        show(&problems)?;
        return Ok(Exit::Usage);
    }
    let serial = args.serial.unwrap_or_else(|| clock::now().millis().unsigned_abs());
    let signed = document.signed(&key, serial);
    match args.output.as_deref().filter(|path| !file::is_standard(path)) {
        Some(path) => file::write(path, signed.as_bytes(), file::PUBLIC, true)?,
        None => out.write_all(signed.as_bytes())?,
    }
    eprintln!("Signed with serial number {serial} for the public key {}", PublicKey::of(&key));
    Ok(Exit::Ok)
}

fn read_key(path: &Path) -> anyhow::Result<Ed25519KeyPair> {
    let pem = fs::read(path).with_context(|| format!("cannot read {}", path.display()))?;
    let der = PrivatePkcs8KeyDer::from_pem_slice(&pem).ok();
    der.and_then(|der| Ed25519KeyPair::from_pkcs8_maybe_unchecked(der.secret_pkcs8_der()).ok())
        .with_context(|| format!("{} is not an unencrypted Ed25519 key in PEM", path.display()))
}

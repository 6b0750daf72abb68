//! A certificate authority that writes PEM files.

use std::{
    fs,
    path::{Path, PathBuf},
};

use rcgen::{
    BasicConstraints, CertificateParams, CertifiedIssuer, DnType, IsCa, KeyPair, KeyUsagePurpose,
    date_time_ymd,
};

/// An authority whose certificate is `<name>.pem` in a folder.
#[derive(Debug)]
pub struct Authority {
    issuer: CertifiedIssuer<'static, KeyPair>,
    pub file: PathBuf,
}

/// The files of a certificate and its key.
#[derive(Debug, Clone)]
pub struct Pair {
    pub cert: PathBuf,
    pub key: PathBuf,
}

/// When a certificate that was issued until this year expires, in seconds since the Unix epoch.
pub fn expiry(year: i32) -> i64 {
    date_time_ymd(year, 1, 1).unix_timestamp()
}

impl Authority {
    /// The year in which its own certificate expires.
    pub const UNTIL: i32 = 2200;

    pub fn new(folder: &Path, name: &str) -> Self {
        let mut params = CertificateParams::default();
        params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        params.key_usages = vec![KeyUsagePurpose::KeyCertSign];
        params.distinguished_name.push(DnType::CommonName, name);
        params.not_after = date_time_ymd(Self::UNTIL, 1, 1);
        let key = KeyPair::generate().expect("there is randomness");
        let issuer = CertifiedIssuer::self_signed(params, key).expect("the parameters are valid");
        let file = folder.join(format!("{name}.pem"));
        fs::write(&file, issuer.pem()).expect("the folder is writable");
        Self { issuer, file }
    }

    /// Writes `<name>.pem` and `<name>.key` beside its own file: a certificate with this common
    /// name for 127.0.0.1, which expires when the year begins.
    pub fn issue(&self, name: &str, until: i32) -> Pair {
        let mut params = CertificateParams::new(["127.0.0.1".to_owned()]).expect("an address");
        params.distinguished_name.push(DnType::CommonName, name);
        params.not_after = date_time_ymd(until, 1, 1);
        params.use_authority_key_identifier_extension = true;
        let key = KeyPair::generate().expect("there is randomness");
        let certificate = params.signed_by(&key, &self.issuer).expect("the parameters are valid");
        let at = |extension| self.file.with_file_name(format!("{name}.{extension}"));
        let pair = Pair { cert: at("pem"), key: at("key") };
        fs::write(&pair.cert, certificate.pem()).expect("the folder is writable");
        fs::write(&pair.key, key.serialize_pem()).expect("the folder is writable");
        pair
    }

    pub fn pem(&self) -> String {
        self.issuer.pem()
    }
}

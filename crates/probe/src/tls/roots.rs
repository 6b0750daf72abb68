//! The authorities that are trusted: those in a file, or the system's.

use std::{
    io,
    path::{Path, PathBuf},
    sync::{
        Arc, LazyLock,
        atomic::{AtomicBool, Ordering::Relaxed},
    },
};

use rustls::{
    RootCertStore,
    pki_types::{CertificateDer, TrustAnchor},
};

use rollcall_model::{Validity, clock::Timestamp};
use rollcall_net::{
    roots::{of_mozilla, system_certificates, system_paths},
    watched::Watched,
};

use super::{
    PrepareError, facts,
    files::{Files, FilesInUse},
    identity,
};

/// Trusted authorities, and when each of them is valid. That is not known of Mozilla's.
#[derive(Debug)]
pub(super) struct Roots(pub(super) RootCertStore, pub(super) Vec<Option<Validity>>);

impl PartialEq for Roots {
    fn eq(&self, other: &Self) -> bool {
        self.0.roots == other.0.roots
    }
}

impl Roots {
    /// Those in a PEM file.
    pub(super) fn of_file(path: &Path) -> Result<Files<Self>, PrepareError> {
        static IN_USE: FilesInUse<Roots> = FilesInUse::new();
        let path = path.to_owned();
        IN_USE.read(vec![path.clone()], move || Self::of_pem(&path, &super::read_file(&path)?))
    }

    /// Those in a PEM text, which errors call `path`.
    pub(super) fn of_pem(path: &Path, pem: &[u8]) -> Result<Self, PrepareError> {
        let mut roots = Self::empty();
        for certificate in identity::certificates(path, pem)? {
            let refused = |source| PrepareError::Authority { path: path.to_owned(), source };
            roots.add(certificate).map_err(refused)?;
        }
        Ok(roots)
    }

    fn empty() -> Self {
        Self(RootCertStore::empty(), Vec::new())
    }

    fn add(&mut self, certificate: CertificateDer<'_>) -> Result<(), rustls::Error> {
        let validity = facts::validity_of(&certificate);
        self.0.add(certificate)?;
        self.1.push(validity);
        Ok(())
    }

    /// When the authorities with this encoded name expire.
    pub(super) fn expiries(&self, name: &[u8]) -> impl Iterator<Item = Option<Timestamp>> {
        // An anchor has its name without the outer tag and length.
        let named = self.0.roots.iter().enumerate().filter(|(_, it)| name.ends_with(&it.subject));
        named.map(|(index, _)| Some(self.1.get(index).copied()??.expiry))
    }

    /// When an authority is valid. If it has been renewed, the last of its certificates counts.
    pub(super) fn validity(&self, anchor: &TrustAnchor<'_>) -> Option<Validity> {
        let own = self.0.roots.iter().zip(&self.1).filter(|(it, _)| *it == anchor);
        own.filter_map(|(_, validity)| *validity).max_by_key(|validity| validity.expiry)
    }

    /// The system's, or Mozilla's if the system has none.
    pub(super) fn of_system() -> Files<Self> {
        static FILES: LazyLock<Files<Roots>> =
            LazyLock::new(|| Files::from(watch_system(system_paths(), system_certificates)));
        FILES.clone()
    }
}

fn watch_system(
    paths: Vec<PathBuf>,
    load: impl Fn() -> Vec<CertificateDer<'static>> + Send + Sync + 'static,
) -> Arc<Watched<Roots>> {
    let had_some = AtomicBool::new(false);
    let watched = Watched::new(paths, move || {
        let mut roots = Roots::empty();
        for certificate in load() {
            // One that cannot be parsed is skipped.
            drop(roots.add(certificate));
        }
        if !roots.0.is_empty() {
            had_some.store(true, Relaxed);
        } else if had_some.load(Relaxed) {
            // A bundle that is being rewritten must not make us trust others.
            return Err(io::Error::other("the system has no authorities any more"));
        } else {
            roots.0 = of_mozilla();
        }
        Ok(roots)
    });
    Arc::new(watched.expect("the first load cannot fail"))
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use rustls::pki_types::{CertificateDer, pem::PemObject as _};

    use super::*;
    use crate::tls::testing::Authority;

    #[tokio::test(start_paused = true)]
    async fn the_systems_authorities_are_followed_and_never_given_up_for_mozillas() {
        let file = tempfile::NamedTempFile::new().unwrap();
        let path = file.path().to_owned();
        let load = move || CertificateDer::pem_file_iter(&path).unwrap().flatten().collect();
        let watched = watch_system(vec![file.path().to_owned()], load);
        assert_eq!(watched.get().0.len(), webpki_roots::TLS_SERVER_ROOTS.len());
        let [one, two] = ["one", "two"].map(|name| Authority::new(name).issuer.pem());
        for (bundle, expected) in [(one.clone(), 1), (String::new(), 1), (one + &two, 2)] {
            std::fs::write(file.path(), bundle).unwrap();
            tokio::time::advance(Duration::from_secs(1)).await;
            assert_eq!(watched.get().0.len(), expected);
        }
    }
}

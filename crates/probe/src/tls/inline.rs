//! Authorities and client certificates that are given as text instead of files.

use std::{path::Path, sync::Arc};

use rollcall_net::watched::Watched;

use super::{
    Client, PrepareError,
    files::Files,
    identity::{self, Identity},
    roots::Roots,
};

impl Client {
    /// Trusts the authorities in this PEM text instead.
    pub(crate) fn trusting(self, pem: String) -> Result<Self, PrepareError> {
        let roots = fixed(move || Roots::of_pem(Path::new("`ca`"), pem.as_bytes()))?;
        Ok(Self { roots, ..self })
    }

    /// Presents the certificate in this PEM text.
    pub(crate) fn presenting(self, cert: String, key: String) -> Result<Self, PrepareError> {
        let identity = fixed(move || {
            let path = Path::new("`cert`");
            let chain = identity::certificates(path, cert.as_bytes())?;
            Identity::new(chain, path, key.as_bytes(), Path::new("`key`"))
        })?;
        Ok(Self { identity: Some(identity), ..self })
    }
}

fn fixed<T>(
    load: impl Fn() -> Result<T, PrepareError> + Send + Sync + 'static,
) -> Result<Files<T>, PrepareError> {
    Ok(Files::from(Arc::new(Watched::new(Vec::new(), load)?)))
}

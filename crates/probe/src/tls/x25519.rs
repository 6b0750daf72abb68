//! The key exchange X25519 (RFC 7748) by `graviola`, which takes half the time of `ring`'s.
//!
//! TLS 1.3 repeats the key exchange when it resumes a session, which makes it the largest part of
//! most HTTPS probes. Each handshake has a new key.

use graviola::key_agreement::x25519::{PrivateKey, PublicKey};
use rustls::{
    Error, NamedGroup, PeerMisbehaved,
    crypto::{ActiveKeyExchange, CryptoProvider, SharedSecret, SupportedKxGroup},
    ffdhe_groups::FfdheGroup,
};

/// Replaces a provider's X25519, if this processor has all that the library asks for.
pub(super) fn speed_up(provider: &mut CryptoProvider) {
    for group in &mut provider.kx_groups {
        if group.name() == NamedGroup::X25519 && graviola::util::is_cpu_supported() {
            *group = &X25519;
        }
    }
}

#[derive(Debug)]
struct X25519;

struct Exchange {
    private: PrivateKey,
    public: [u8; 32],
}

impl SupportedKxGroup for X25519 {
    fn start(&self) -> Result<Box<dyn ActiveKeyExchange>, Error> {
        let private = PrivateKey::new_random().map_err(|_| Error::FailedToGetRandomBytes)?;
        Ok(Box::new(Exchange { public: private.public_key().as_bytes(), private }))
    }

    fn ffdhe_group(&self) -> Option<FfdheGroup<'static>> {
        None
    }

    fn name(&self) -> NamedGroup {
        NamedGroup::X25519
    }
}

impl ActiveKeyExchange for Exchange {
    fn complete(self: Box<Self>, theirs: &[u8]) -> Result<SharedSecret, Error> {
        let theirs = PublicKey::try_from_slice(theirs);
        let secret = theirs.and_then(|theirs| self.private.diffie_hellman(&theirs));
        Ok(secret.map_err(|_| PeerMisbehaved::InvalidKeyShare)?.as_bytes()[..].into())
    }

    fn pub_key(&self) -> &[u8] {
        &self.public
    }

    fn group(&self) -> NamedGroup {
        NamedGroup::X25519
    }
}

#[cfg(test)]
mod tests {
    use rustls::crypto::ring;

    use super::*;

    fn start() -> Box<dyn ActiveKeyExchange> {
        let mut provider = ring::default_provider();
        speed_up(&mut provider);
        provider.kx_groups[0].start().unwrap()
    }

    #[test]
    fn it_agrees_with_another_library_and_has_a_new_key_each_time() {
        let (ours, theirs) = (start(), ring::kx_group::X25519.start().unwrap());
        let public = ours.pub_key().to_vec();
        assert_ne!(start().pub_key(), public);
        let secret = ours.complete(theirs.pub_key()).unwrap();
        assert_eq!(secret.secret_bytes(), theirs.complete(&public).unwrap().secret_bytes());
    }

    #[test]
    fn a_key_of_small_order_or_wrong_length_is_refused() {
        for key in [&[0; 32][..], &[9; 31], &[9; 33]] {
            assert_eq!(start().complete(key).err(), Some(PeerMisbehaved::InvalidKeyShare.into()));
        }
    }
}

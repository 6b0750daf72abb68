//! What one full handshake has learned about the target's certificates, and for how long that may be
//! relied on.
//!
//! Of several paths, the one that lasts longest is used. Without verification, the presented
//! issuers count. If a probe meets several targets, as with redirects, the metrics show the most
//! urgent certificate.

use std::{
    collections::BTreeMap,
    sync::{
        Arc,
        atomic::{AtomicU8, Ordering::Relaxed},
    },
};

use rollcall_model::{
    Certificate, Validity,
    clock::{self, Timestamp},
    sync::Mutex,
};

/// How many further probes may rely on a handshake, by resuming its session or by using its
/// connection. The next one makes a full handshake, so a replaced certificate is seen within three
/// intervals.
const MAX_REUSES: u8 = 2;

/// Maximum size of [`AUTHORITY_STARTS`].
const MAX_AUTHORITIES: usize = 4096;

/// When those authorities became valid that expire before a certificate which they vouch for, by that
/// certificate's issuer and their expiry. There are few. [`Certificate`] is a released type and cannot
/// carry this itself.
static AUTHORITY_STARTS: Mutex<BTreeMap<(Box<str>, Timestamp), Timestamp>> =
    Mutex::new(BTreeMap::new());

/// The certificates of a handshake.
#[derive(Debug)]
pub(crate) struct Chain {
    pub(crate) certificate: Arc<Certificate>,
    /// Of the certificate on the path that expires first.
    first: Validity,
    /// Of the one that expires first among all that were presented, on the path or not.
    pub(crate) presented: Validity,
    /// Where the presented certificates end, unless that is a self-signed one.
    pub(super) open_end: Option<OpenEnd>,
    reuses: AtomicU8,
}

/// The end of a chain whose last issuer was not presented.
#[derive(Debug)]
pub(super) struct OpenEnd {
    pub(super) issuer: Box<str>,
    /// Whether it is the issuer of the target's own certificate.
    pub(super) is_of_leaf: bool,
}

impl Chain {
    /// `first_start` is when the certificate that `chain_expiry` is about became valid.
    pub(crate) fn new(certificate: Certificate, first_start: Timestamp) -> Self {
        let first = Validity { start: first_start, expiry: certificate.chain_expiry };
        let certificate = Arc::new(certificate);
        let reuses = AtomicU8::new(0);
        Self { certificate, first, presented: first, open_end: None, reuses }
    }

    /// The validity of the target's own certificate, and of the first on its path to expire.
    pub(crate) fn validities(&self) -> [Validity; 2] {
        [self.certificate.validity(), self.first]
    }

    /// Counts one more probe that relies on this handshake. Returns whether it may.
    pub(crate) fn reuse(&self) -> bool {
        let one_more = |reuses| (reuses < MAX_REUSES).then_some(reuses + 1);
        self.reuses.fetch_update(Relaxed, Relaxed, one_more).is_ok()
    }

    /// Of several chains, the one whose renewal is most urgent. For equal lifetimes, that is the one
    /// that expires first.
    pub(crate) fn most_urgent(chains: impl IntoIterator<Item = Arc<Self>>) -> Option<Arc<Self>> {
        let now = clock::now();
        let slack = |chain: &Self| {
            let [own, first] = chain.validities();
            own.slack(now).min(first.slack(now))
        };
        chains.into_iter().min_by(|one, other| {
            slack(one).total_cmp(&slack(other)).then(one.first.expiry.cmp(&other.first.expiry))
        })
    }

    /// What an observation reports. [`chain_validity`] completes it.
    pub(crate) fn report(&self) -> Arc<Certificate> {
        let Certificate { issuer, expiry, .. } = &*self.certificate;
        if self.first.expiry < *expiry {
            let mut starts = AUTHORITY_STARTS.lock();
            if starts.len() >= MAX_AUTHORITIES {
                starts.pop_first();
            }
            starts.insert((issuer.clone(), self.first.expiry), self.first.start);
        }
        Arc::clone(&self.certificate)
    }
}

/// The validity of the certificate that `chain_expiry` is about, for what a probe has just reported.
pub fn chain_validity(certificate: &Certificate) -> Option<Validity> {
    let expiry = certificate.chain_expiry;
    if expiry >= certificate.expiry {
        return Some(certificate.validity());
    }
    let starts = AUTHORITY_STARTS.lock();
    let start = *starts.get(&(certificate.issuer.clone(), expiry))?;
    Some(Validity { start, expiry })
}

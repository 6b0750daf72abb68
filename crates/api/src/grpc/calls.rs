//! What all gRPC calls share: access control, limits, and the end of streams.

use std::{pin::Pin, sync::Arc};

use futures_util::{Stream, StreamExt as _, future::ready, stream};
use http::Extensions;
use tokio_util::sync::CancellationToken;
use tonic::{Code, Request, Status};

use rollcall_agent::register::Refused;
use rollcall_runtime::tasks;

use crate::{
    auth::{Caller, Denied, gate::confined},
    error::ApiError,
    limits::Limits,
    overload::{Kind, Limiter},
    peer::Peer,
    places::Places,
    view::DaemonView,
};

/// Maximum number of concurrent watches. Each costs a lookup on every change.
pub(super) const MAX_WATCHES: usize = 10_000;

/// The messages of a streaming response.
pub(super) type Messages<T> = Pin<Box<dyn Stream<Item = Result<T, Status>> + Send>>;

/// The state that the services of a listener share.
#[derive(Debug)]
pub(crate) struct Calls {
    pub(super) view: DaemonView,
    pub(super) limiter: Limiter,
    pub(super) watches: Places,
    pub(super) stop: CancellationToken,
}

impl Calls {
    pub(crate) fn new(view: DaemonView, limits: &Limits, stop: CancellationToken) -> Arc<Self> {
        let limiter = Limiter::new(limits, &view.metrics);
        Arc::new(Self { view, limiter, watches: Places::new("watches", MAX_WATCHES), stop })
    }

    /// Identifies the caller, and counts the request against its limits.
    pub(super) fn admit<T>(&self, request: &mut Request<T>, kind: Kind) -> Result<Caller, Status> {
        if let Some(caller) =
            self.view.access.identify(None, request.metadata().as_ref(), request.extensions())
        {
            request.extensions_mut().insert(caller);
        }
        let permit = self.limiter.admit(kind, request.extensions())?;
        // It ends with the request.
        request.extensions_mut().insert(Arc::new(permit));
        Ok(Caller::of(request.extensions()))
    }

    /// Logs that the request with these extensions is denied, and returns its answer.
    pub(super) async fn refuse(&self, request: &Extensions, call: &str, denied: Denied) -> Status {
        let (caller, client) = (Caller::of(request), request.get::<Peer>().map(|peer| peer.0));
        if self.view.access.refuse((&caller, client), call, &denied).await {
            Status::resource_exhausted("too many wrong tokens; retry later")
        } else if caller.has_wrong_token() {
            Status::unauthenticated(denied.to_string())
        } else {
            Status::permission_denied(denied.to_string())
        }
    }

    /// Ends a response with an error when the daemon stops or the caller is revoked.
    pub(super) fn until_ended<T: Send + 'static>(
        &self,
        caller: Caller,
        messages: impl Stream<Item = Result<T, Status>> + Send + 'static,
    ) -> Messages<T> {
        let (stop, watching) = (self.stop.clone(), caller.clone());
        let end = async move { stop.run_until_cancelled(watching.revoked()).await };
        let stop = self.stop.clone();
        let goodbye = stream::once(async move {
            if caller.is_revoked() {
                Some(Err(Status::permission_denied(Denied::revoked().to_string())))
            } else {
                stop.is_cancelled().then(|| Err(Status::unavailable("the daemon is stopping")))
            }
        });
        Box::pin(messages.take_until(end).chain(goodbye.filter_map(ready)))
    }
}

/// Does a write within the permissions of its caller, to its end even if the client leaves.
pub(super) async fn write(
    calls: &Calls,
    request: &Extensions,
    call: &str,
    work: impl Future<Output = Result<(), Refused>> + Send + 'static,
) -> Result<(), Status> {
    let work = confined(Caller::of(request), Box::pin(work));
    let Err(refused) = tasks::finish(work).await else { return Ok(()) };
    let code = match &refused {
        Refused::Invalid(_) => Code::InvalidArgument,
        Refused::UnknownService(_)
        | Refused::NoSuchService(_)
        | Refused::UnknownCheck(_)
        | Refused::NoTombstone(_) => Code::NotFound,
        Refused::Denied(_) | Refused::Improper(_) | Refused::Scripts => Code::PermissionDenied,
        Refused::NoTtl(_) => Code::FailedPrecondition,
        Refused::Owned { .. } | Refused::Exists(_) | Refused::Taken { .. } => Code::AlreadyExists,
        Refused::Unwritten(error) | Refused::Forgettable(error) => {
            if let Some(denied) = error.0.downcast_ref::<Denied>() {
                return Err(calls.refuse(request, call, denied.clone()).await);
            }
            Code::Unavailable
        }
    };
    Err(Status::new(code, ApiError::from(refused).text()))
}

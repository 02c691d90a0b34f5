//! Keeps a connection usable when a handler responds without reading the request body, as it does for a 401.
//!
//! If the rest of such a body has not arrived yet, hyper closes the connection after it has sent a response without
//! `Connection: close`. The client's next request would then fail.

use std::pin::Pin;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use axum::body::{Body, Bytes, HttpBody, to_bytes};
use axum::http::{HeaderValue, Request, Response, header};
use hyper::body::{Frame, Incoming, SizeHint};
use tokio::sync::oneshot;
use tokio::time::timeout;

const DRAIN_MAX_BYTES: usize = 64 << 10;
/// The longest time for which draining delays a response.
const DRAIN_TIMEOUT: Duration = Duration::from_millis(500);

/// A request body that hands back its unread part when it is dropped. It holds `None` after its end.
struct TrackedBody(Option<(Incoming, oneshot::Sender<Incoming>)>);

impl HttpBody for TrackedBody {
    type Data = Bytes;
    type Error = hyper::Error;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, hyper::Error>>> {
        let Some((body, _)) = &mut self.0 else {
            return Poll::Ready(None);
        };
        let frame = ready!(Pin::new(body).poll_frame(context));
        if !matches!(frame, Some(Ok(_))) {
            self.0 = None;
        }
        Poll::Ready(frame)
    }

    fn is_end_stream(&self) -> bool {
        self.0.as_ref().is_none_or(|(body, _)| body.is_end_stream())
    }

    fn size_hint(&self) -> SizeHint {
        match &self.0 {
            Some((body, _)) => body.size_hint(),
            None => SizeHint::with_exact(0),
        }
    }
}

impl Drop for TrackedBody {
    fn drop(&mut self) {
        if let Some((body, sender)) = self.0.take()
            && !body.is_end_stream()
        {
            let _ = sender.send(body);
        }
    }
}

/// The part of a request body that its handler did not read.
pub(super) struct UnreadBody {
    rest: oneshot::Receiver<Incoming>,
    /// Whether the client waits for `100 Continue`, which draining would send.
    expects_continue: bool,
}

impl UnreadBody {
    /// Returns the request to pass to the handler, and a handle to what the handler leaves unread.
    pub(super) fn track(request: Request<Incoming>) -> (Request<Body>, Self) {
        let (sender, rest) = oneshot::channel();
        let expects_continue = request.headers().contains_key(header::EXPECT);
        let request = request.map(|body| Body::new(TrackedBody(Some((body, sender)))));
        (request, Self { rest, expects_continue })
    }

    /// Discards the rest of the body if that is cheap, and otherwise adds `Connection: close` to `response`.
    pub(super) async fn drain_or_close(mut self, mut response: Response<Body>) -> Response<Body> {
        let Ok(rest) = self.rest.try_recv() else {
            return response;
        };
        if self.expects_continue || !Box::pin(drain(rest)).await {
            let close = HeaderValue::from_static("close");
            response.headers_mut().insert(header::CONNECTION, close);
        }
        response
    }
}

/// Returns whether the body ended within the limits.
async fn drain(body: Incoming) -> bool {
    if body.size_hint().lower() > DRAIN_MAX_BYTES as u64 {
        return false;
    }
    let read = timeout(DRAIN_TIMEOUT, to_bytes(Body::new(body), DRAIN_MAX_BYTES)).await;
    matches!(read, Ok(Ok(_)))
}

//! Charges every request body to the listener's [`BodyBudget`] while a handler reads it, and moves the handler of a
//! large body to a low-priority thread before it can parse it.

use std::net::IpAddr;
use std::pin::Pin;
use std::task::{Context, Poll, ready};

use axum::body::{Body, Bytes, HttpBody};
use axum::http::{Request, header};
use engine::http::body_budget::{BodyBudget, BodyCharge, ParsedSize};
use hyper::body::{Frame, SizeHint};
use runtime::workload;

/// The memory that a buffered piece of a body needs besides its data, in bytes.
const PIECE_OVERHEAD_BYTES: usize = 64;
/// The size of a large body, as received and as parsed, in bytes.
const LARGE_BYTES: usize = 128 << 10;
const LARGE_PARSED_BYTES: usize = 512 << 10;

struct MeteredBody {
    body: Body,
    charge: BodyCharge,
    received: usize,
    parsed: ParsedSize,
}

impl HttpBody for MeteredBody {
    type Data = Bytes;
    type Error = axum::Error;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, axum::Error>>> {
        if self.received > LARGE_BYTES || self.parsed.bytes() > LARGE_PARSED_BYTES {
            ready!(workload::poll_low_priority(context));
        }
        let exhausted = || Poll::Ready(Some(Err(axum::Error::new("the body budget is exhausted"))));
        let frame = match ready!(Pin::new(&mut self.body).poll_frame(context)) {
            Some(Ok(frame)) => frame,
            // Only a complete body is parsed, so a slow one holds no more than it has sent.
            None if !self.charge.try_parse(self.parsed.bytes()) => return exhausted(),
            end => return Poll::Ready(end),
        };
        let bytes = frame.data_ref().map_or(0, Bytes::len);
        if !self.charge.try_add(bytes + PIECE_OVERHEAD_BYTES) {
            return exhausted();
        }
        self.received += bytes;
        if let Some(data) = frame.data_ref()
            && self.charge.is_parsed()
        {
            self.parsed.add(data);
        }
        // Without the copy, a piece of one byte would keep a whole read buffer alive.
        Poll::Ready(Some(Ok(frame.map_data(|data| Bytes::copy_from_slice(&data)))))
    }

    fn is_end_stream(&self) -> bool {
        self.body.is_end_stream()
    }

    fn size_hint(&self) -> SizeHint {
        self.body.size_hint()
    }
}

/// Makes reading the body of `request` fail once `budget` cannot cover it. Returns `None` if it has no body
/// and asks for no WebSocket.
pub(super) fn meter(request: &mut Request<Body>, budget: &BodyBudget, client: IpAddr) -> Option<BodyCharge> {
    if request.body().is_end_stream() && !request.headers().contains_key(header::UPGRADE) {
        return None;
    }
    let charge = budget.open(client);
    request.extensions_mut().insert(charge.clone());
    let metered = MeteredBody {
        body: std::mem::take(request.body_mut()),
        charge: charge.clone(),
        received: 0,
        parsed: ParsedSize::default(),
    };
    *request.body_mut() = Body::new(metered);
    Some(charge)
}

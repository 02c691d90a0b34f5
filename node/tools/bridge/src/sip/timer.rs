//! Session timers (RFC 4028): one side refreshes the session periodically, and either side ends it if that stops.

use std::time::Duration;

use rsipstack::sip::{Header, Headers};
use tokio::time::Instant;

use super::headers::{Fields, header, parameter};

/// The shortest accepted interval, in seconds. It is far below the standard's 90, because some phones do not retry
/// after a 422 response.
pub(super) const INTERVAL_MIN: u32 = 4;

/// A running session timer.
#[derive(Clone, Copy)]
pub(super) struct Timer {
    seconds: u32,
    /// When the bridge sends its next refresh, or `None` if it has none to send.
    pub refresh_at: Option<Instant>,
    pub expires_at: Instant,
}

impl Timer {
    fn start(headers: &Headers, we_refresh: bool) -> Option<Self> {
        let seconds = headers.number("Session-Expires")?.max(INTERVAL_MIN);
        let (now, interval) = (Instant::now(), Duration::from_secs(seconds.into()));
        Some(Self {
            seconds,
            refresh_at: we_refresh.then(|| now + interval / 2),
            expires_at: now + interval,
        })
    }

    /// Starts the timer that a request asks for, if any, and adds the matching headers to `response`.
    pub(super) fn from_request(request: &Headers, response: &mut Vec<Header>) -> Option<Self> {
        // If the peer has no support, a proxy asked for the timer, and only the bridge can refresh.
        let is_supported = request.lists("Supported", "timer") || request.lists("Require", "timer");
        let we_refresh = !is_supported || server_refreshes(request);
        let timer = Self::start(request, we_refresh)?;
        response.push(timer.header(if we_refresh { "uas" } else { "uac" }));
        response.extend(is_supported.then(|| header("Require", "timer")));
        Some(timer)
    }

    /// Starts the timer that a 2xx response asks for, if any.
    pub(super) fn from_response(response: &Headers) -> Option<Self> {
        Self::start(response, !server_refreshes(response))
    }

    /// Restarts the timer after a successful refresh. If the peer does not mention the timer, the bridge keeps
    /// refreshing for the sake of the proxies (RFC 4028, section 7.2).
    pub(super) fn refreshed(self, response: &Headers) -> Option<Self> {
        Self::from_response(response).or_else(|| Self::from_response(&vec![self.header("uac")].into()))
    }

    /// Returns the `Session-Expires` header. `refresher` is `uac` for the sender of the request, or else `uas`.
    pub(super) fn header(self, refresher: &str) -> Header {
        header("Session-Expires", format!("{};refresher={refresher}", self.seconds))
    }

    /// Schedules another attempt after a rejected refresh. The delay is random, in case both sides retry.
    pub(super) fn retry(&mut self, rejection: &Headers) {
        let now = Instant::now();
        let backoff = self.expires_at.saturating_duration_since(now) / 4;
        let delay = backoff.max(Duration::from_millis(rand::random_range(500..2_000)));
        self.seconds = self.seconds.max(rejection.number("Min-SE").unwrap_or(0));
        self.refresh_at = Some((now + delay).min(self.expires_at));
    }
}

fn server_refreshes(headers: &Headers) -> bool {
    parameter(headers.value("Session-Expires"), "refresher").is_some_and(|side| side.eq_ignore_ascii_case("uas"))
}

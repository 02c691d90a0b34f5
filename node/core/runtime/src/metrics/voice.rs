//! The metrics of voice lines. Bridges send theirs with each heartbeat, so they need no scrape target of their own.

use metrics::{counter, gauge};

/// Counts an event in a node's handling of calls, such as `voicemail_left`.
pub fn event(event: &'static str) {
    counter!("kaiwa_voice_events_total", "event" => event).increment(1);
}

/// The metrics of one voice line, which the leader of the tenant's shard reports.
pub struct LineMetrics<'a> {
    /// The name of the tenant.
    pub tenant: &'a str,
    /// The name of the voice line.
    pub line: &'a str,
}

impl LineMetrics<'_> {
    fn labels(&self, name: &'static str, value: &str) -> [(&'static str, String); 3] {
        [("tenant", self.tenant), ("line", self.line), (name, value)].map(|(name, value)| (name, value.to_owned()))
    }

    /// Sets the number of bridges in a state.
    pub fn bridges(&self, state: &str, count: usize) {
        gauge!("kaiwa_voice_bridges", &self.labels("state", state)).set(count as f64);
    }

    /// Sets whether the line has a problem.
    pub fn problem(&self, problem: &str, is_present: bool) {
        gauge!("kaiwa_voice_line_problem", &self.labels("problem", problem)).set(f64::from(u8::from(is_present)));
    }

    /// Sets the number of calls of a kind.
    pub fn calls(&self, kind: &'static str, count: u64) {
        gauge!("kaiwa_voice_calls", &self.labels("kind", kind)).set(count as f64);
    }

    /// Adds to a counter of the line's bridges.
    pub fn bridge_events(&self, event: &'static str, count: u64) {
        counter!("kaiwa_voice_bridge_events_total", &self.labels("event", event)).increment(count);
    }
}

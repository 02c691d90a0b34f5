//! The bridge's Prometheus metrics. Queue lengths, wait times and call outcomes are reported by the nodes.

use std::collections::BTreeMap;
use std::sync::Arc;

use anyhow::Result;
use axum::extract::State;
use metrics::{Counter, counter, describe_counter, describe_gauge, gauge};
use metrics_exporter_prometheus::{PrometheusBuilder, PrometheusHandle};

use super::Bridge;

pub(super) struct Metrics {
    handle: PrometheusHandle,
    pub calls: Counter,
    pub calls_recovered: Counter,
    pub late_frames: Counter,
    pub busy: Counter,
    pub without_key_events: Counter,
    pub recordings_lost: Counter,
}

impl Metrics {
    /// Returns the value of each counter named `kaiwa_bridge_NAME_total`, by `NAME`.
    pub(super) fn counters(&self) -> BTreeMap<String, u64> {
        let counter = |line: &str| {
            let (name, value) = line.strip_prefix("kaiwa_bridge_")?.split_once("_total ")?;
            Some((name.to_owned(), value.parse().ok()?))
        };
        self.handle.render().lines().filter_map(counter).collect()
    }

    pub(super) fn install() -> Result<Self> {
        let described = |name: &'static str, help: &'static str| {
            describe_counter!(name, help);
            counter!(name)
        };
        Ok(Self {
            handle: PrometheusBuilder::new().install_recorder()?,
            calls: described("kaiwa_bridge_calls_total", "Inbound calls answered"),
            calls_recovered: described(
                "kaiwa_bridge_calls_recovered_total",
                "Calls taken over from a lost bridge",
            ),
            late_frames: described(
                "kaiwa_bridge_late_frames_total",
                "Audio frames sent more than 40 ms late",
            ),
            busy: described("kaiwa_bridge_busy_total", "Inbound calls rejected as busy"),
            without_key_events: described(
                "kaiwa_bridge_calls_without_key_events_total",
                "Inbound calls that did not negotiate RFC 4733 key events",
            ),
            recordings_lost: described(
                "kaiwa_bridge_recordings_lost_total",
                "Call recordings or transcripts that could not be stored",
            ),
        })
    }
}

pub(super) async fn render(State(bridge): State<Arc<Bridge>>) -> String {
    let write_gauge = |name: &'static str, help: &'static str, value: usize| {
        describe_gauge!(name, help);
        gauge!(name).set(value as f64);
    };
    write_gauge("kaiwa_bridge_callers", "Connected inbound callers", bridge.callers());
    write_gauge(
        "kaiwa_bridge_callbacks",
        "Callbacks pending or in progress",
        bridge.callbacks(),
    );
    write_gauge(
        "kaiwa_bridge_nodes_unavailable",
        "1 if the bridge's last request to a node failed, otherwise 0",
        bridge.nodes.are_away().into(),
    );
    bridge.metrics.handle.render()
}

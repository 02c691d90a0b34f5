//! The bridge's Prometheus metrics. Queue lengths, wait times and call outcomes are reported by the nodes.

use std::sync::Arc;

use anyhow::Result;
use axum::extract::State;
use metrics::{Counter, counter, describe_counter, describe_gauge, gauge};
use metrics_exporter_prometheus::{PrometheusBuilder, PrometheusHandle};

use super::Bridge;

pub(super) struct Metrics {
    handle: PrometheusHandle,
    pub busy: Counter,
    pub recordings_lost: Counter,
}

impl Metrics {
    pub(super) fn install() -> Result<Self> {
        let described = |name: &'static str, help: &'static str| {
            describe_counter!(name, help);
            counter!(name)
        };
        Ok(Self {
            handle: PrometheusBuilder::new().install_recorder()?,
            busy: described("kaiwa_bridge_busy_total", "Inbound calls rejected as busy"),
            recordings_lost: described(
                "kaiwa_bridge_recordings_lost_total",
                "Call recordings or transcripts that could not be stored",
            ),
        })
    }
}

pub(super) async fn render(State(bridge): State<Arc<Bridge>>) -> String {
    let tell = |name: &'static str, help: &'static str, value: usize| {
        describe_gauge!(name, help);
        gauge!(name).set(value as f64);
    };
    tell("kaiwa_bridge_callers", "Connected inbound callers", bridge.callers());
    tell(
        "kaiwa_bridge_callbacks",
        "Callbacks pending or in progress",
        bridge.callbacks(),
    );
    tell(
        "kaiwa_bridge_nodes_unavailable",
        "1 if the bridge's last request to a node failed, otherwise 0",
        bridge.nodes.are_away().into(),
    );
    bridge.metrics.handle.render()
}

//! A Prometheus endpoint for the load generator's metrics.

use std::fmt::Write;
use std::net::SocketAddr;
use std::sync::{Arc, Mutex};

use anyhow::{Context, Result};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpListener;

use super::live::Live;
use super::record::Measure;

/// The maximum number of bytes read from an HTTP request.
const REQUEST_MAX_BYTES: usize = 8 << 10;

/// Starts serving metrics on `address` in the background, until the runtime shuts down.
///
/// # Errors
///
/// Returns an error if `address` cannot be bound.
pub(super) async fn serve(address: SocketAddr, live: Arc<Mutex<Live>>) -> Result<()> {
    let listener = TcpListener::bind(address)
        .await
        .with_context(|| format!("failed to listen on --metrics-addr {address}"))?;
    tokio::spawn(async move {
        while let Ok((mut socket, _)) = listener.accept().await {
            let live = Arc::clone(&live);
            tokio::spawn(async move {
                // Every path returns the metrics, so the request is not parsed.
                let mut request = vec![0; REQUEST_MAX_BYTES];
                if !matches!(socket.read(&mut request).await, Ok(read) if read > 0) {
                    return;
                }
                let body = text(&live.lock().expect("the live statistics lock is not poisoned"));
                let head = "HTTP/1.1 200 OK\r\ncontent-type: text/plain; version=0.0.4\r\nconnection: close\r\n";
                let answer = format!("{head}content-length: {}\r\n\r\n{body}", body.len());
                // The client may have disconnected.
                let _ = socket.write_all(answer.as_bytes()).await;
            });
        }
    });
    Ok(())
}

fn text(live: &Live) -> String {
    let mut out = String::new();
    let mut metric = |name: &str, kind: &str, help: &str, rows: &[(String, f64)]| {
        let _ = writeln!(
            out,
            "# HELP kaiwa_bench_{name} {help}\n# TYPE kaiwa_bench_{name} {kind}"
        );
        for (labels, value) in rows {
            let _ = writeln!(out, "kaiwa_bench_{name}{labels} {value}");
        }
    };
    let one = |value: f64| vec![(String::new(), value)];
    metric(
        "elapsed_seconds",
        "gauge",
        "Time since the start of the run, including warm-up.",
        &one(live.at_s),
    );
    let totals = live.totals.map(|total| one(total as f64));
    metric(
        "arrivals_total",
        "counter",
        "Customers who arrived during the measurement period.",
        &totals[0],
    );
    metric(
        "answered_in_target_total",
        "counter",
        "Customers who arrived during the measurement period and were answered within the service level threshold.",
        &totals[1],
    );
    metric(
        "abandoned_total",
        "counter",
        "Customers who arrived during the measurement period and left before being answered.",
        &totals[2],
    );
    metric(
        "messages_total",
        "counter",
        "Messages sent during the measurement period.",
        &totals[3],
    );
    metric(
        "waiting",
        "gauge",
        "Conversations waiting for an agent.",
        &one(live.waiting as f64),
    );
    metric(
        "busy_places",
        "gauge",
        "Agent conversation slots in use.",
        &one(live.busy as f64),
    );
    metric(
        "faults_total",
        "counter",
        "Correctness violations of all kinds, such as lost or duplicated messages.",
        &one(live.faults.count() as f64),
    );
    metric(
        "refused_total",
        "counter",
        "Commands that the cluster rejected.",
        &one(live.refused as f64),
    );
    metric(
        "customers",
        "gauge",
        "Simulated customers who have arrived and not yet left.",
        &one(live.present as f64),
    );
    metric(
        "acknowledged",
        "gauge",
        "Messages acknowledged in the last interval.",
        &one(live.acknowledged as f64),
    );
    let name = |n: usize| {
        if n + 1 < live.processes.len() {
            format!("node-{}", n + 1)
        } else {
            "generator".to_owned()
        }
    };
    let label = |n: usize, value: f64| (format!("{{process=\"{}\"}}", name(n)), value);
    let processes = || live.processes.iter().enumerate();
    let cores: Vec<_> = processes().map(|(n, (cores, _))| label(n, *cores)).collect();
    metric(
        "cpu_cores",
        "gauge",
        "CPU cores used in the last second, by process.",
        &cores,
    );
    let bytes: Vec<_> = processes()
        .map(|(n, (_, mib))| label(n, mib * 1024.0 * 1024.0))
        .collect();
    metric("memory_bytes", "gauge", "Resident memory, by process.", &bytes);
    let second = [
        ("message_ack", live.last(Measure::MessageAck)),
        ("message_delivery", live.last(Measure::MessageDelivery)),
        ("start_offer", live.last(Measure::StartOffer)),
        ("schedule_lag", live.last(Measure::Lag)),
    ];
    let mut rows = Vec::new();
    for (name, summary) in second.iter().filter_map(|(name, summary)| Some((name, (*summary)?))) {
        for (quantile, ms) in [("0.5", summary.p50_ms), ("0.99", summary.p99_ms), ("1", summary.max_ms)] {
            rows.push((format!("{{measure=\"{name}\",quantile=\"{quantile}\"}}"), ms / 1e3));
        }
    }
    metric(
        "latency_seconds",
        "gauge",
        "Latency quantiles for the last interval, measured from each operation's intended start time.",
        &rows,
    );
    out
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::run::record::Summary;

    #[test]
    fn live_statistics_are_exported() {
        let ack = Some(Summary {
            count: 3,
            p50_ms: 2.0,
            p99_ms: 9.0,
            max_ms: 10.0,
            ..Summary::default()
        });
        let mut live = Live {
            totals: [7, 6, 1, 3],
            ..Live::default()
        };
        live.last[Measure::MessageAck as usize] = ack;
        let text = text(&live);
        assert!(text.contains("kaiwa_bench_arrivals_total 7\n"), "{text}");
        assert!(
            text.contains("kaiwa_bench_latency_seconds{measure=\"message_ack\",quantile=\"0.99\"} 0.009\n"),
            "{text}"
        );
    }
}

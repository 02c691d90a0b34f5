//! Expiring gauges for things that can disappear, such as queues, tenants, shards and peers.
//!
//! The Prometheus recorder exports a series at its last value forever. These gauges instead drop a series that is no
//! longer updated, and omit one whose value is NaN.

use std::collections::BTreeMap;
use std::fmt::Write;
use std::sync::Arc;
use std::time::{Duration, Instant};

use metrics::{Counter, Gauge, GaugeFn, Histogram, Key, KeyName, Metadata, Recorder, SharedString, Unit};
use metrics_exporter_prometheus::PrometheusRecorder;
use metrics_exporter_prometheus::formatting::{sanitize_label_value, write_help_line, write_type_line};
use parking_lot::Mutex;

use super::table::{Kind, METRICS};

/// The time without an update after which a series is removed. It is three times the longest reporting interval.
pub(super) const SERIES_TTL: Duration = Duration::from_secs(30);

/// A registry of gauges that are removed when they are no longer updated. Clones share the same gauges.
#[derive(Clone, Default)]
pub(super) struct ExpiringGauges(Arc<Mutex<BTreeMap<Key, Arc<Series>>>>);

/// The current value of one expiring gauge, and when it was last updated. NaN means that there is no data.
struct Series(Mutex<(f64, Instant)>);

impl Series {
    fn update(&self, change: impl FnOnce(f64) -> f64) {
        let mut sample = self.0.lock();
        *sample = (change(sample.0), Instant::now());
    }
}

impl GaugeFn for Series {
    fn increment(&self, value: f64) {
        self.update(|before| if before.is_nan() { value } else { before + value });
    }

    fn decrement(&self, value: f64) {
        self.increment(-value);
    }

    fn set(&self, value: f64) {
        self.update(|_| value);
    }
}

impl ExpiringGauges {
    fn gauge(&self, key: &Key) -> Gauge {
        let mut all = self.0.lock();
        if let Some(series) = all.get(key) {
            return Gauge::from_arc(Arc::clone(series));
        }
        let series = Arc::new(Series(Mutex::new((f64::NAN, Instant::now()))));
        all.insert(key.clone(), Arc::clone(&series));
        Gauge::from_arc(series)
    }

    /// Immediately removes every series that has all of these labels.
    pub(super) fn end(&self, labels: &[(&str, &str)]) {
        let has = |key: &Key, (name, value): &(&str, &str)| {
            key.labels()
                .any(|label| label.key() == *name && label.value() == *value)
        };
        self.0
            .lock()
            .retain(|key, _| !labels.iter().all(|label| has(key, label)));
    }

    /// Removes the series that were not updated within `ends_after`, and appends the rest in the Prometheus text
    /// format.
    pub(super) fn render_into(&self, text: &mut String, ends_after: Duration) {
        let mut all = self.0.lock();
        all.retain(|_, series| series.0.lock().1.elapsed() < ends_after);
        let mut last = None;
        for (key, series) in &*all {
            let (name, value) = (key.name(), series.0.lock().0);
            if value.is_nan() {
                continue;
            }
            if last != Some(name) {
                let described = METRICS.iter().find(|metric| metric.name == name);
                write_help_line(text, name, None, None, described.map_or("", |metric| metric.help));
                write_type_line(text, name, None, None, "gauge");
                last = Some(name);
            }
            let labels: Vec<String> = key
                .labels()
                .map(|label| format!("{}=\"{}\"", label.key(), sanitize_label_value(label.value())))
                .collect();
            let _ = match labels.is_empty() {
                true => writeln!(text, "{name} {value}"),
                false => writeln!(text, "{name}{{{}}} {value}", labels.join(",")),
            };
        }
    }
}

/// The global recorder. It sends [`Kind::ExpiringGauge`] metrics to [`ExpiringGauges`] and all others to Prometheus.
pub(super) struct Recorders {
    pub(super) others: PrometheusRecorder,
    pub(super) expiring: ExpiringGauges,
}

impl Recorder for Recorders {
    fn describe_counter(&self, name: KeyName, unit: Option<Unit>, help: SharedString) {
        self.others.describe_counter(name, unit, help);
    }

    fn describe_gauge(&self, name: KeyName, unit: Option<Unit>, help: SharedString) {
        self.others.describe_gauge(name, unit, help);
    }

    fn describe_histogram(&self, name: KeyName, unit: Option<Unit>, help: SharedString) {
        self.others.describe_histogram(name, unit, help);
    }

    fn register_counter(&self, key: &Key, metadata: &Metadata<'_>) -> Counter {
        self.others.register_counter(key, metadata)
    }

    fn register_gauge(&self, key: &Key, metadata: &Metadata<'_>) -> Gauge {
        let is_expiring =
            |metric: &&crate::metrics::table::Metric| metric.kind == Kind::ExpiringGauge && metric.name == key.name();
        match METRICS.iter().find(is_expiring) {
            Some(_) => self.expiring.gauge(key),
            None => self.others.register_gauge(key, metadata),
        }
    }

    fn register_histogram(&self, key: &Key, metadata: &Metadata<'_>) -> Histogram {
        self.others.register_histogram(key, metadata)
    }
}

//! The standard `process_*` metrics, collected at each scrape.
//!
//! They are rendered directly instead of through `metrics_process::Collector`. That collector uses integer counters,
//! which would truncate CPU time to whole seconds.

use std::fmt::Write;

/// Appends the `process_*` metrics available on this platform to `text`, in the Prometheus text format.
pub fn render_into(text: &mut String) {
    let process = metrics_process::collector::collect();
    if let Some(seconds) = process.cpu_seconds_total {
        append(
            text,
            "process_cpu_seconds_total",
            "counter",
            "Total user and system CPU time.",
            seconds,
        );
    }
    for (name, help, value) in [
        (
            "process_resident_memory_bytes",
            "Resident memory.",
            process.resident_memory_bytes,
        ),
        (
            "process_virtual_memory_bytes",
            "Virtual memory.",
            process.virtual_memory_bytes,
        ),
        ("process_threads", "Threads.", process.threads),
        (
            "process_start_time_seconds",
            "Start time since the Unix epoch.",
            process.start_time_seconds,
        ),
        ("process_open_fds", "Open file descriptors.", process.open_fds),
        ("process_max_fds", "Limit on open file descriptors.", process.max_fds),
    ] {
        if let Some(value) = value {
            append(text, name, "gauge", help, value as f64);
        }
    }
}

fn append(text: &mut String, name: &str, kind: &str, help: &str, value: f64) {
    let _ = writeln!(text, "# HELP {name} {help}\n# TYPE {name} {kind}\n{name} {value}\n");
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_standard_metrics_are_rendered() {
        let mut text = String::new();
        render_into(&mut text);
        assert!(text.contains("counter\nprocess_cpu_seconds_total "), "{text}");
        for name in [
            "process_resident_memory_bytes",
            "process_virtual_memory_bytes",
            "process_threads",
            "process_start_time_seconds",
            "process_open_fds",
            "process_max_fds",
        ] {
            let value = text.lines().find_map(|line| line.strip_prefix(name));
            let value = value.and_then(|value| value.trim().parse::<u64>().ok());
            assert!(value > Some(0), "{name} in\n{text}");
        }
    }
}

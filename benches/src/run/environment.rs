//! Collects information about the machine and build for a report.

use std::fs;
use std::path::Path;
use std::process::Command;

use super::fixture::{RunFixture, TargetCluster};
use crate::machine::{file_system, load_average};
use crate::report::Environment;

fn line_of(file: &str, key: &str) -> Option<String> {
    let text = fs::read_to_string(file).ok()?;
    let line = text.lines().find(|line| line.starts_with(key))?;
    Some(line.split_once(':')?.1.trim().to_owned())
}

/// Returns the current Git commit of the `kaiwa-bench` source tree, with `-dirty` appended if it has uncommitted
/// changes.
fn commit() -> String {
    let git = |args: &[&str]| {
        let output = Command::new("git")
            .arg("-C")
            .arg(env!("CARGO_MANIFEST_DIR"))
            .args(args)
            .output()
            .ok()?;
        output
            .status
            .success()
            .then(|| String::from_utf8_lossy(&output.stdout).trim().to_owned())
    };
    git(&["describe", "--always", "--dirty", "--abbrev=12"]).unwrap_or_else(|| "unknown".to_owned())
}

/// Returns the version and build profile of `kaiwa-bench`, such as `1.2.3 (release)`.
pub(crate) fn build() -> String {
    let kind = if cfg!(debug_assertions) { "debug" } else { "release" };
    format!("{} ({kind})", env!("CARGO_PKG_VERSION"))
}

/// Describes a node binary by its path and modification time.
fn binary(path: &Path) -> String {
    let made = fs::metadata(path).and_then(|about| about.modified()).ok();
    let at = made
        .and_then(|at| at.duration_since(std::time::UNIX_EPOCH).ok())
        .map_or(0, |since| since.as_secs());
    format!("{}, modified {}", path.display(), moment(at))
}

/// Formats Unix time in seconds as a UTC date and time.
fn moment(unix_s: u64) -> String {
    // Howard Hinnant's `civil_from_days` algorithm.
    let days = (unix_s / 86_400) as i64 + 719_468;
    let era = days.div_euclid(146_097);
    let day_of_era = days.rem_euclid(146_097);
    let year_of_era = (day_of_era - day_of_era / 1_460 + day_of_era / 36_524 - day_of_era / 146_096) / 365;
    let day_of_year = day_of_era - (365 * year_of_era + year_of_era / 4 - year_of_era / 100);
    let shifted = (5 * day_of_year + 2) / 153;
    let day = day_of_year - (153 * shifted + 2) / 5 + 1;
    let month = if shifted < 10 { shifted + 3 } else { shifted - 9 };
    let year = year_of_era + era * 400 + i64::from(month <= 2);
    let s = unix_s % 86_400;
    format!(
        "{year:04}-{month:02}-{day:02} {:02}:{:02}:{:02} UTC",
        s / 3_600,
        s / 60 % 60,
        s % 60
    )
}

/// Describes the current machine, build and cluster. `load_before` is the load average from before the run.
pub(crate) fn look(stage: &RunFixture, place: &TargetCluster, load_before: String) -> Environment {
    let path = match place {
        TargetCluster::Own { binary, .. } => Some(binary.as_path()),
        TargetCluster::Target { .. } => None,
    };
    describe(path, stage.data.as_deref(), stage.urls.clone(), load_before)
}

/// Like [`look`], for a cluster without a [`RunFixture`]. The paths of the nodes' binary and data are `None` if the
/// cluster is external.
pub(crate) fn describe(
    path: Option<&Path>,
    data: Option<&Path>,
    nodes: Vec<String>,
    load_before: String,
) -> Environment {
    let memory = line_of("/proc/meminfo", "MemTotal").unwrap_or_default();
    let memory_kib: f64 = memory
        .split_whitespace()
        .next()
        .and_then(|kib| kib.parse().ok())
        .unwrap_or(0.0);
    let release = fs::read_to_string("/proc/sys/kernel/osrelease").unwrap_or_default();
    Environment {
        at: moment(protocol::token::unix_now_s()),
        machine: line_of("/proc/cpuinfo", "model name").unwrap_or_else(|| std::env::consts::ARCH.to_owned()),
        cores: std::thread::available_parallelism().map_or(0, usize::from),
        memory_gib: memory_kib / 1024.0 / 1024.0,
        kernel: release.trim().to_owned(),
        file_system: data.map_or_else(|| "unknown".to_owned(), file_system),
        commit: commit(),
        build: build(),
        binary: path.map_or_else(|| "unknown (external cluster)".to_owned(), binary),
        nodes,
        load_before,
        load_after: load_average(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn unix_time_is_formatted_as_utc() {
        assert_eq!(moment(0), "1970-01-01 00:00:00 UTC");
        assert_eq!(moment(951_782_400), "2000-02-29 00:00:00 UTC");
        assert_eq!(moment(1_795_245_296), "2026-11-21 07:14:56 UTC");
    }
}

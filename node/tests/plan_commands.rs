//! Runs `kaiwa plan` from a history to a schedule, on files and on a cluster.

use std::process::Command;

use protocol::token::Role;
use reqwest::Method;
use serde_json::json;
use tempfile::TempDir;

use super::real_nodes::{Nodes, PLAIN, token};

const SUPPORT: &str = r#"
[[calendar]]
name = "office"
time_zone = "Europe/Berlin"
weekly = { mon-fri = "09:00-17:00" }

[[queue]]
name = "support"
calendar = "office"

[[agent]]
name = "ann"
queues = ["support"]
channels = { voice = { concurrent_max = 1 } }
"#;

/// A working directory with a tenant file and three weeks of history, with 3 calls in every half hour.
struct Planner(TempDir);

impl Planner {
    fn new() -> Self {
        let planner = Self(tempfile::tempdir().unwrap());
        let mut history = "start,queue,contacts,handle_seconds\n".to_owned();
        for (day, slot) in (5..=25).flat_map(|day| (0..48).map(move |slot| (day, slot))) {
            history += &format!("2026-01-{day:02} {:02}:{:02},support,3,180\n", slot / 2, slot % 2 * 30);
        }
        planner.write("history.csv", &history);
        planner.write("tenant.toml", &[PLAIN, SUPPORT].concat());
        planner.write("options.json", r#"{"sample_size": 1000}"#);
        planner
    }

    fn write(&self, name: &str, text: &str) {
        std::fs::write(self.0.path().join(name), text).unwrap();
    }

    fn read(&self, name: &str) -> String {
        std::fs::read_to_string(self.0.path().join(name)).unwrap()
    }

    /// Checks the exit code. Returns standard output on success, and standard error otherwise.
    #[track_caller]
    fn run(&self, code: i32, arguments: &str) -> String {
        let output = Command::new(env!("CARGO_BIN_EXE_kaiwa"))
            .arg("plan")
            .args(arguments.split_whitespace())
            .env("KAIWA_TOKEN", token("k", Role::Supervisor, "boss"))
            .current_dir(self.0.path())
            .output()
            .unwrap();
        let [stdout, stderr] = [output.stdout, output.stderr].map(|bytes| String::from_utf8(bytes).unwrap());
        assert_eq!(output.status.code(), Some(code), "{arguments}: {stderr}");
        if code == 0 { stdout } else { stderr }
    }

    #[track_caller]
    fn assert_line(&self, file: &str, start: &str) {
        let text = self.read(file);
        assert!(
            text.lines().any(|line| line.starts_with(start)),
            "no `{start}` in {text}"
        );
    }
}

#[test]
fn each_file_feeds_the_next_command() {
    let planner = Planner::new();
    planner.write("events.csv", "kind,from,volume_percent\ncampaign,2026-01-27,100\n");
    planner.run(0, "forecast history.csv --policy tenant.toml --adjustments events.csv");
    planner.assert_line("forecast.csv", "2026-01-26T08:30:00+01:00,support,voice,0,");
    planner.assert_line("forecast.csv", "2026-01-26T09:00:00+01:00,support,voice,3,180.0,");
    planner.assert_line("forecast.csv", "2026-01-27T09:00:00+01:00,support,voice,6,180.0,");

    planner.run(0, "staff forecast.csv --policy tenant.toml --options options.json --service-level 85% --shrinkage 50% --agents-out agents.csv");
    planner.assert_line(
        "staffing.csv",
        "2026-01-26T12:00:00+01:00,2026-01-26T12:30:00+01:00,support,2,4",
    );

    assert!(planner.run(2, "schedule staffing.csv").contains("--time-zone"));
    planner.run(0, "schedule staffing.csv --agents agents.csv --time-zone Europe/Berlin");
    for day in 26..=30 {
        planner.assert_line("schedule.csv", &format!("ann,support,2026-01-{day}T"));
    }

    planner.write(
        "agents.csv",
        "agent,groups,min_weekly_minutes,weekdays\nann,support,2400,mon\n",
    );
    let conflict = planner.run(1, "schedule staffing.csv --agents agents.csv --time-zone Europe/Berlin");
    assert!(conflict.contains("ann conflict: permitted weekdays"), "{conflict}");
}

#[test]
fn bad_input_is_reported_with_its_file_and_line() {
    let planner = Planner::new();
    planner.write("bad.csv", "start,contacts\n2026-01-05 09:00,3\n2026-01-05 09:30,many\n");
    planner.write("events.csv", "kind,from,queue\nexclude,2026-01-07,suport\n");
    planner.write("typo.csv", "start,contacts\n2026-01-05 09:00,3\n2926-01-05 09:30,0\n");
    for (arguments, message) in [
        (
            "forecast typo.csv",
            "typo.csv: a row is dated 2926-01-05, which is in the future",
        ),
        ("forecast bad.csv", "bad.csv: line 3: `contacts` is \"many\""),
        (
            "forecast history.csv --adjustments events.csv",
            "events.csv: line 2: the history has no such queue",
        ),
        (
            "forecast history.csv --start 2026-01-10",
            "has 5 usable days of history",
        ),
        (
            "staff history.csv --start 2026-03-01",
            "no intervals in the planned period",
        ),
        (
            "staff id --url http://127.0.0.1:1 --shrinkage 0.3",
            "cannot be used with",
        ),
    ] {
        let error = planner.run(2, arguments);
        assert!(error.contains(message), "{error}");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn cluster_gives_the_same_forecast_and_each_id_feeds_the_next_command() {
    let planner = Planner::new();
    let nodes = Nodes::with_tenant(1, &planner.read("tenant.toml")).await;
    let boss = token("k", Role::Supervisor, "boss");
    let (_, mut saved) = nodes.call(Method::GET, "workforce/settings", &boss, None).await;
    saved["settings"]["time_zone"] = json!("Europe/Berlin");
    saved["settings"]["staffing"]["sample_size"] = json!(1000);
    assert_eq!(
        nodes
            .call(Method::PUT, "workforce/settings", &boss, Some(&saved))
            .await
            .0,
        200
    );
    let url = nodes.cluster.api_url(1).unwrap();

    assert!(
        planner
            .run(1, &format!("forecast --start 2026-01-26 --url {url}"))
            .contains("history")
    );
    let forecast = planner.run(
        0,
        &format!("forecast history.csv --start 2026-01-26 --days 15 --url {url}"),
    );
    planner.run(0, "forecast history.csv --days 15 --policy tenant.toml --out local.csv");
    assert_eq!(planner.read("forecast.csv"), planner.read("local.csv"));
    let staffing = planner.run(0, &format!("staff {forecast} --url {url}"));
    planner.run(0, &format!("schedule {staffing} --url {url}"));
    planner.assert_line("schedule.csv", "ann,support,2026-01-26T");
}

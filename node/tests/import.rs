//! Imports history into real nodes with `kaiwa import`, across restarts and restores.

use std::fs::File;
use std::io::{BufWriter, Write};
use std::ops::Range;
use std::os::unix::net::UnixListener;
use std::time::{Duration, Instant};

use reqwest::Method;
use serde_json::json;

use super::backups::{SECRET, restored};
use super::real_nodes::{Nodes, PLAIN, TIMEOUT};

const DAY_MS: u64 = 86_400_000;

/// Imports one resolved conversation on the day that starts at `day_ms` for each of `customers`.
async fn import(nodes: &Nodes, customers: Range<u64>, day_ms: u64) {
    let path = nodes.dir().join("history.ndjson");
    let mut file = BufWriter::new(File::create(&path).unwrap());
    for customer in customers {
        let at_ms = day_ms + customer;
        let line = json!({
            "external_id": format!("{customer}-{day_ms}"),
            "contact": {"id": format!("customer-{customer}")},
            "queue": "general",
            "started_at_ms": at_ms,
            "closed_at_ms": at_ms + 1_000,
            "messages": [{"author": "agent", "agent": "boss", "at_ms": at_ms, "text": "Solved."}],
        });
        writeln!(file, "{line}").unwrap();
    }
    file.flush().unwrap();
    let arguments = ["import", path.to_str().unwrap(), "--tenant", "plain"];
    nodes.cluster.kaiwa(1, &arguments).await.unwrap();
}

/// Waits until the day's report has at least `repeated` repeat contacts. Returns its resolutions and repeats.
async fn wait_for_repeats(nodes: &Nodes, day_ms: u64, repeated: u64, patience: Duration) -> (u64, u64) {
    let (path, started) = (
        format!("reports?from_ms={day_ms}&until_ms={}", day_ms + DAY_MS),
        Instant::now(),
    );
    loop {
        let report = nodes.admin(Method::GET, &path, None).await;
        let count = |name: &str| report["rows"][0][name].as_u64().unwrap();
        if count("repeated") >= repeated {
            return (count("closed"), count("repeated"));
        }
        assert!(started.elapsed() < patience, "{report}");
        tokio::time::sleep(Duration::from_millis(100)).await;
    }
}

/// Set `FCR_CONTACTS` to run this with more contacts, such as a million in a release build.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn repeats_of_the_oldest_contacts_are_counted_once_across_a_restart() {
    let contacts: u64 = std::env::var("FCR_CONTACTS").map_or(200, |count| count.parse().unwrap());
    let patience = TIMEOUT + Duration::from_millis(contacts);
    let mut nodes = Nodes::with_tenant(1, PLAIN).await;
    let day_ms = (runtime::clock::now_ms() / DAY_MS - 5) * DAY_MS;
    import(&nodes, 0..contacts, day_ms).await;
    import(&nodes, 0..50, day_ms + DAY_MS).await;
    assert_eq!(wait_for_repeats(&nodes, day_ms, 50, patience).await, (contacts, 50));

    nodes.cluster.kill(1).unwrap();
    nodes.cluster.start_node(1).unwrap();
    nodes.cluster.wait_ready(patience).await.unwrap();
    import(&nodes, 0..100, day_ms).await;
    import(&nodes, 0..100, day_ms + 2 * DAY_MS).await;
    assert_eq!(wait_for_repeats(&nodes, day_ms, 100, patience).await, (contacts, 100));
}

/// Imports the directory `export`, which must fail, and returns the error output.
async fn interrupted_import(nodes: &Nodes) -> String {
    let [export, report] = ["export", "report.ndjson"].map(|name| nodes.dir().join(name).display().to_string());
    let arguments = [
        "import", &export, "--from", "vcon", "--tenant", "plain", "--report", &report,
    ];
    let error = format!("{:#}", nodes.cluster.kaiwa(1, &arguments).await.unwrap_err());
    assert!(error.contains("b.jsonl"), "{error}");
    error
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn resumed_import_skips_nothing_that_a_restore_has_lost() {
    let mut nodes = Nodes::with_tenant(1, PLAIN).await;
    let (export, backup) = (
        nodes.dir().join("export"),
        nodes.dir().join("backup").display().to_string(),
    );
    let create = ["backup", "create", &backup, "--backup-key", SECRET];
    nodes.cluster.kaiwa(1, &create).await.unwrap();
    let vcon = json!({
        "uuid": "one",
        "parties": [{"uuid": "ann", "name": "Ann Lee", "role": "customer"}],
        "dialog": [{"type": "text", "start": "2025-01-01T09:00:00Z", "parties": [0], "body": "Hello"}],
    });
    std::fs::create_dir(&export).unwrap();
    std::fs::write(export.join("a.jsonl"), vcon.to_string()).unwrap();
    // A socket cannot be opened as a file, so each run stops after the first file and keeps its checkpoint.
    let _socket = UnixListener::bind(export.join("b.jsonl")).unwrap();

    interrupted_import(&nodes).await;
    let resumed = interrupted_import(&nodes).await;
    assert!(resumed.contains("resuming after 1 "), "{resumed}");

    restored(&mut nodes, &backup, &[1], &[]).await;
    let restarted = interrupted_import(&nodes).await;
    assert!(!restarted.contains("resuming"), "{restarted}");

    // A run with another report has no checkpoint, so it asks the cluster.
    let [input, report] =
        [export.join("a.jsonl"), nodes.dir().join("other.ndjson")].map(|path| path.display().to_string());
    let arguments = [
        "import", &input, "--from", "vcon", "--tenant", "plain", "--report", &report, "--json",
    ];
    let output = nodes.cluster.kaiwa(1, &arguments).await.unwrap();
    let summary: serde_json::Value = serde_json::from_str(&output).unwrap();
    assert_eq!(summary["records"]["conversation"], json!({"exists": 1}), "{summary}");
}

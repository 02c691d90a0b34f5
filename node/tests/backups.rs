//! Backs up a cluster with the CLI, deletes every node's data, and restores the cluster.

use std::collections::BTreeMap;
use std::io::{ErrorKind, Read};
use std::net::TcpStream;
use std::path::PathBuf;
use std::process::Command;
use std::time::Duration;

use protocol::token::Role;
use reqwest::Method;
use serde_json::json;

use super::real_nodes::{Nodes, PLAIN, TENANT, TIMEOUT, token};

const POLICY: &str = r#"
[tenant]
name = "kept"

[[key]]
kid = "k"
algorithm = "HS256"
secret = "a secret for tests only, of more than 32 bytes"

[[queue]]
name = "general"

[fallback]
queues = ["general"]
"#;
pub(super) const SECRET: &str = "the secret of the backups, which is long enough";
const OTHER_SECRET: &str = "another secret that is long enough, too";

fn kaiwa(nodes: &Nodes, secret: &str, arguments: &[&str]) -> (bool, String) {
    let done = Command::new(env!("CARGO_BIN_EXE_kaiwa"))
        .args(arguments)
        .env(
            "KAIWA_ADMIN_URL",
            nodes.cluster.admin_url(2).or(nodes.cluster.admin_url(1)).unwrap(),
        )
        .env("KAIWA_ADMIN_KEY", nodes.cluster.admin_key())
        .env("KAIWA_BACKUP_KEY", secret)
        .output()
        .unwrap();
    let output = [done.stdout, done.stderr].concat();
    (done.status.success(), String::from_utf8_lossy(&output).into_owned())
}

async fn recorded_runs(nodes: &Nodes) -> Vec<serde_json::Value> {
    let history = nodes.cluster.admin(2, Method::GET, "/v1/admin/cluster/backups", None);
    let history = history.await.unwrap();
    let backups = history["backups"].as_array().unwrap();
    backups.iter().map(|backup| backup["run"].clone()).collect()
}

#[tokio::test(flavor = "multi_thread")]
async fn cluster_is_restored_from_backup_after_losing_all_data() {
    let mut nodes = Nodes::with_tenant(3, POLICY).await;
    let dir = nodes.dir().to_owned();
    let backup = dir.join("backup").display().to_string();
    let ann = token("k", Role::Customer, "ann");
    let say = async |nodes: &Nodes, path: &str, text: &str| {
        let body = match path {
            "conversations" => json!({ "message": { "text": text } }),
            _ => json!({ "body": { "text": text } }),
        };
        let (status, answer) = nodes.call(Method::POST, path, &ann, Some(&body)).await;
        assert!((200..300).contains(&status), "{answer}");
        answer
    };
    let begun = say(&nodes, "conversations", "before the first").await;
    let path = format!("conversations/{}", begun["receipt"]["conversation"].as_str().unwrap());
    let other = dir.join("other.toml").display().to_string();
    std::fs::write(&other, "[tenant]\nname = \"another\"\n").unwrap();
    let (done, output) = kaiwa(&nodes, SECRET, &["tenant", "load", &other]);
    assert!(done, "{output}");
    let rotated = dir.join("rotated").display().to_string();
    let (done, output) = kaiwa(&nodes, "", &["backup", "create", &rotated]);
    assert!(done, "{output}");
    assert_create_refused(&nodes, SECRET, &[&rotated], "is not encrypted");
    let (done, output) = kaiwa(&nodes, OTHER_SECRET, &["backup", "create", &rotated, "--full"]);
    assert!(done, "{output}");
    for (text, expected) in [("after it", "entries 0 to"), ("after the second", "entries")] {
        let (done, output) = kaiwa(&nodes, SECRET, &["backup", "create", &backup]);
        assert!(done && output.contains(expected), "{output}");
        say(&nodes, &format!("{path}/messages"), text).await;
    }
    let (done, output) = kaiwa(&nodes, SECRET, &["backup", "verify", &backup]);
    assert!(done && output.contains("shard 1: verified up to entry"), "{output}");
    let (done, output) = kaiwa(&nodes, OTHER_SECRET, &["backup", "verify", &backup]);
    assert!(!done && output.contains("another key"), "{output}");
    assert_create_refused(&nodes, OTHER_SECRET, &[&backup], "another key");
    assert_create_refused(&nodes, "", &[&backup], "set KAIWA_BACKUP_KEY");
    let runs = recorded_runs(&nodes).await;
    let succeeded = Vec::from_iter(runs.iter().map(|run| run["error"].is_null()));
    assert_eq!(succeeded, [false, false, true, true, true, false, true], "{runs:?}");
    assert_eq!(runs[2]["location"], backup);
    let history = nodes.cluster.admin(2, Method::GET, "/v1/admin/cluster/backups", None);
    let (history, metrics) = (history.await.unwrap(), nodes.metrics(2).await);
    for (outcome, index) in [("failed", 0), ("ok", 2)] {
        let finished_at_s = history["backups"][index]["finished_at_ms"].as_f64().unwrap() / 1_000.0;
        let label = format!("outcome=\"{outcome}\"");
        assert_eq!(
            metrics.sum("kaiwa_backup_last_run_timestamp_seconds", &label),
            finished_at_s
        );
    }

    // A full backup changes the key. It is restored at the end.
    let (done, output) = kaiwa(&nodes, SECRET, &["backup", "create", &rotated, "--full"]);
    assert!(done, "{output}");
    let (done, output) = kaiwa(&nodes, SECRET, &["backup", "verify", &rotated]);
    assert!(done && output.contains("did not check"), "{output}");

    let unrelated = Nodes::with_tenant(1, POLICY).await;
    let before = files_in(&backup);
    let create = ["backup", "create", &backup, "--backup-key", SECRET];
    let error = unrelated.cluster.kaiwa(1, &create).await.unwrap_err();
    assert!(format!("{error:#}").contains("of another cluster"), "{error:#}");
    assert_eq!(files_in(&backup), before);
    drop(unrelated);

    let all = restored(&mut nodes, &backup, &[1, 2, 3], &[]).await;
    assert!(all.contains("kept") && all.contains("another"), "{all}");
    assert!(recorded_runs(&nodes).await.is_empty(), "a new cluster has no backups");
    assert_eq!(texts(&nodes, &path, &ann).await, ["before the first", "after it"]);
    say(&nodes, &format!("{path}/messages"), "in the new cluster").await;
    assert_create_refused(&nodes, SECRET, &[&backup], "of another cluster");
    assert_create_refused(&nodes, SECRET, &[&backup, "--full"], "of another cluster");

    let (done, output) = kaiwa(&nodes, SECRET, &["tenant", "disk-usage"]);
    let largest = output.lines().next().unwrap_or_default();
    assert!(
        done && largest.ends_with(" kept") && !largest.contains(" 0 entries"),
        "{output}"
    );
    // Restore a single tenant.
    let nobody = [
        "restore",
        &backup,
        "--config",
        "node.toml",
        "--node",
        "1=127.0.0.1:1",
        "--tenant",
        "nobody",
    ];
    let config = dir.join("node-1.toml").display().to_string();
    let (done, output) = kaiwa(
        &nodes,
        SECRET,
        &nobody.map(|word| if word == "node.toml" { &config } else { word }),
    );
    assert!(!done && output.contains("its tenants are `"), "{output}");
    let alone = restored(&mut nodes, &rotated, &[1], &["--tenant", "kept"]).await;
    assert!(alone.contains("kept") && !alone.contains("another"), "{alone}");
    assert_eq!(
        texts(&nodes, &path, &ann).await,
        ["before the first", "after it", "after the second"]
    );
}

/// Starts a conversation of `customer`, and returns its API path and its number.
async fn start(nodes: &Nodes, customer: &str) -> (String, u64) {
    let (customer, body) = (
        token("k", Role::Customer, customer),
        json!({ "message": { "text": "Hello" } }),
    );
    let (status, started) = nodes.call(Method::POST, "conversations", &customer, Some(&body)).await;
    assert!(status < 300, "{started}");
    let path = format!("conversations/{}", started["receipt"]["conversation"].as_str().unwrap());
    let conversation = nodes.admin(Method::GET, &path, None).await;
    (path, conversation["number"].as_u64().unwrap())
}

/// Gives the contact at `path` a name, which creates it if necessary.
async fn name_contact(nodes: &Nodes, path: &str) {
    let key = json!({ "name": path.replace('/', "-"), "scopes": ["contacts:read", "contacts:write"] });
    let key = nodes.admin(Method::POST, "api-keys", Some(key)).await;
    let (key, name) = (key["secret"].as_str().unwrap(), json!({ "fields": { "name": "Lee" } }));
    let (status, contact) = nodes.call(Method::PATCH, path, key, Some(&name)).await;
    assert_eq!(status, 200, "{contact}");
}

/// Returns the ID of each `conversation.started` event, oldest first.
async fn start_events(nodes: &Nodes) -> Vec<String> {
    let page = nodes.admin(Method::GET, "feed?types=conversation.started", None).await;
    let events = page["events"].as_array().unwrap().iter();
    events.map(|event| event["id"].as_str().unwrap().to_owned()).collect()
}

/// Runs `kaiwa backup` against node 1, and returns its output.
async fn backup_command(nodes: &Nodes, command: &str, location: &str) -> String {
    let arguments = ["backup", command, location, "--backup-key", SECRET];
    nodes.cluster.kaiwa(1, &arguments).await.unwrap()
}

#[tokio::test(flavor = "multi_thread")]
async fn restore_holds_a_scheduled_reply_that_may_have_been_sent() {
    let mut nodes = Nodes::with_tenant(1, PLAIN).await;
    let backup = nodes.dir().join("backup").display().to_string();
    let (chat, boss) = (start(&nodes, "ann").await.0, token("k", Role::Supervisor, "boss"));
    let path = format!("{chat}/scheduled-replies");
    let later = json!({"send_at_ms": runtime::clock::now_ms() + 3_600_000, "body": {"text": "Good morning"}});
    let receipt = request(&nodes, Method::POST, &path, &boss, later).await;
    let send = format!("{path}/{}/send", receipt["seq"]);
    backup_command(&nodes, "create", &backup).await;
    request(&nodes, Method::POST, &send, &boss, json!({})).await;

    restored(&mut nodes, &backup, &[1], &[]).await;
    let deadline = std::time::Instant::now() + TIMEOUT;
    loop {
        let (_, list) = nodes.call(Method::GET, &path, &boss, None).await;
        if list["replies"][0]["status"] == "held" {
            assert_eq!(list["replies"][0]["reason"], "restored");
            break;
        }
        assert!(std::time::Instant::now() < deadline, "{list}");
        tokio::time::sleep(std::time::Duration::from_millis(50)).await;
    }
    request(&nodes, Method::POST, &send, &boss, json!({})).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn restoring_a_backup_twice_reuses_no_number_or_event_id() {
    let mut nodes = Nodes::with_tenant(1, PLAIN).await;
    let backup = nodes.dir().join("backup").display().to_string();
    start(&nodes, "ann").await;
    backup_command(&nodes, "create", &backup).await;
    let mut numbers = vec![start(&nodes, "bo").await.1];
    let (mut ids, mut clusters) = (start_events(&nodes).await, Vec::new());
    for customer in ["cy", "di"] {
        restored(&mut nodes, &backup, &[1], &[]).await;
        clusters.push(nodes.cluster.status(1).await.unwrap().cluster.unwrap());
        let (_, number) = start(&nodes, customer).await;
        assert!(numbers.iter().all(|lost| *lost < number), "{number} after {numbers:?}");
        numbers.push(number);
        assert_eq!(start(&nodes, "ed").await.1, number + 1);
        numbers.push(number + 1);

        let events = start_events(&nodes).await;
        assert_eq!((events.len(), &events[0]), (3, &ids[0]));
        assert!(!events[1..].iter().any(|id| ids.contains(id)), "{events:?} {ids:?}");
        nodes.admin(Method::GET, &format!("feed?after={}", ids[0]), None).await;
        for lost in &ids[1..] {
            let path = format!("/v1/admin/tenants/{TENANT}/feed?after={lost}");
            let error = nodes.cluster.admin(1, Method::GET, &path, None).await.unwrap_err();
            assert!(error.to_string().contains("cursor_expired"), "{error}");
        }
        ids.extend_from_slice(&events[1..]);
    }
    assert_ne!(clusters[0], clusters[1]);
}

#[tokio::test(flavor = "multi_thread")]
async fn vcon_gives_a_message_in_the_place_of_a_lost_one_another_id() {
    let mut nodes = Nodes::with_tenant(1, PLAIN).await;
    let backup = nodes.dir().join("backup").display().to_string();
    let (path, ann) = (start(&nodes, "ann").await.0, token("k", Role::Customer, "ann"));
    backup_command(&nodes, "create", &backup).await;
    let ids_after_a_message = async |nodes: &Nodes| {
        let (messages, body) = (format!("{path}/messages"), json!({ "body": { "text": "Hello?" } }));
        let (status, answer) = nodes.call(Method::POST, &messages, &ann, Some(&body)).await;
        assert!(status < 300, "{answer}");
        let export = format!("{path}/export?format=vcon");
        let (_, vcon) = nodes.call(Method::GET, &export, &ann, None).await;
        let dialog = vcon["dialog"].as_array().unwrap();
        [dialog.first(), dialog.last()].map(|message| message.unwrap()["message_id"].clone())
    };
    let before = ids_after_a_message(&nodes).await;
    restored(&mut nodes, &backup, &[1], &[]).await;
    let after = ids_after_a_message(&nodes).await;
    assert_eq!(after[0], before[0]);
    assert_ne!(after[1], before[1]);
}

#[tokio::test(flavor = "multi_thread")]
async fn rollback_to_a_backup_of_log_version_2_is_refused() {
    let mut nodes = Nodes::with_tenant(1, PLAIN).await;
    let backup = nodes.dir().join("backup").display().to_string();
    backup_command(&nodes, "create", &backup).await;
    nodes.cluster.kill_all().unwrap();
    std::fs::remove_dir_all(nodes.dir().join("node-1")).unwrap();
    let config = nodes.cluster.config_file(1).display().to_string();
    let node = format!("--node=1={}", nodes.cluster.cluster_address(1).unwrap());
    let (done, output) = kaiwa(
        &nodes,
        SECRET,
        &["restore", &backup, "--config", &config, &node, "--rollback"],
    );
    assert!(!done && output.contains("(rollback_not_possible)"), "{output}");
}

#[tokio::test(flavor = "multi_thread")]
async fn recovery_reuses_no_number_and_keeps_surviving_event_ids() {
    let mut nodes = Nodes::with_tenant(1, PLAIN).await;
    start(&nodes, "ann").await;
    let survivors = start_events(&nodes).await;
    nodes.cluster.kill_all().unwrap();
    let config = nodes.cluster.config_file(1).display().to_string();
    let recover = ["cluster", "recover", "--config", &config, "--accept-data-loss"];
    let output = Command::new(env!("CARGO_BIN_EXE_kaiwa"))
        .args(recover)
        .output()
        .unwrap();
    assert!(output.status.success(), "{output:?}");
    let earliest = runtime::clock::now_ms() - routing::state::CLOCK_ORIGIN_MS;
    nodes.cluster.start_node(1).unwrap();
    nodes.cluster.wait_ready(TIMEOUT).await.unwrap();

    let (_, number) = start(&nodes, "bo").await;
    assert!(number >= earliest, "{number}");
    assert_eq!(start_events(&nodes).await[..1], survivors[..]);
    let path = format!("feed?types=conversation.started&after={}", survivors[0]);
    let page = nodes.admin(Method::GET, &path, None).await;
    assert!(page["events"][0]["timeline"].as_u64() > Some(0), "{page}");
}

#[tokio::test(flavor = "multi_thread")]
async fn single_node_begins_a_timeline_on_a_copy_of_its_data_but_not_after_a_rename() {
    const WARNING: &str = "started from a copy";
    let mut nodes = Nodes::with_tenant(1, PLAIN).await;
    let [data, copy, moved] = ["node-1", "copy", "moved"].map(|name| nodes.dir().join(name));
    let backup = nodes.dir().join("backup").display().to_string();
    let start_and_diagnose = async |nodes: &mut Nodes| {
        nodes.cluster.start_node(1).unwrap();
        nodes.cluster.wait_ready(TIMEOUT).await.unwrap();
        kaiwa(nodes, SECRET, &["doctor", "--remote"]).1
    };
    let (_, first) = start(&nodes, "ann").await;
    backup_command(&nodes, "create", &backup).await;
    nodes.cluster.kill_all().unwrap();
    let copied = Command::new("cp").arg("-a").args([&data, &copy]).status();
    assert!(copied.unwrap().success());

    std::fs::rename(&data, &moved).unwrap();
    std::os::unix::fs::symlink(&moved, &data).unwrap();
    let report = start_and_diagnose(&mut nodes).await;
    assert!(!report.contains(WARNING), "{report}");
    assert_eq!(start(&nodes, "bo").await.1, first + 1);
    let ids = start_events(&nodes).await;
    nodes.cluster.kill_all().unwrap();

    std::fs::remove_file(&data).unwrap();
    std::fs::rename(&copy, &data).unwrap();
    let report = start_and_diagnose(&mut nodes).await;
    assert!(report.contains(WARNING) && report.contains(&backup), "{report}");
    let (_, number) = start(&nodes, "cy").await;
    assert!(number > first + 1, "{number}");
    assert_eq!(start_events(&nodes).await[0], ids[0]);
    let path = format!("/v1/admin/tenants/{TENANT}/feed?after={}", ids[1]);
    let error = nodes.cluster.admin(1, Method::GET, &path, None).await.unwrap_err();
    assert!(error.to_string().contains("cursor_expired"), "{error}");

    nodes.cluster.kill_all().unwrap();
    let report = start_and_diagnose(&mut nodes).await;
    assert!(!report.contains(WARNING), "{report}");
    assert_eq!(start(&nodes, "di").await.1, number + 1);
}

#[tokio::test(flavor = "multi_thread")]
async fn older_backup_is_restored_with_the_erasures_of_a_later_one() {
    let mut nodes = Nodes::with_tenant(1, PLAIN).await;
    let backup = nodes.dir().join("backup").display().to_string();
    for contact in ["contacts/ann", "contacts/bo"] {
        name_contact(&nodes, contact).await;
    }
    backup_command(&nodes, "create", &backup).await;
    nodes.admin(Method::DELETE, "contacts/ann", None).await;
    let (lost, _) = start(&nodes, "cy").await;
    backup_command(&nodes, "create", &backup).await;
    let list = backup_command(&nodes, "list", &backup).await;
    let first = list.lines().find_map(|line| line.strip_prefix("backup at ")).unwrap();

    restored(&mut nodes, &backup, &[1], &["--backup", first]).await;
    assert!(is_found(&nodes, "contacts/bo").await);
    assert!(!is_found(&nodes, "contacts/ann").await && !is_found(&nodes, &lost).await);
}

#[tokio::test(flavor = "multi_thread")]
async fn restore_separates_merged_contacts_of_which_only_one_was_erased() {
    let mut nodes = Nodes::with_tenant(1, PLAIN).await;
    let backup = nodes.dir().join("backup").display().to_string();
    let boss = token("k", Role::Supervisor, "boss");
    let merge = async |nodes: &Nodes, verb: &str, (customer, other): (&str, &str)| {
        let (path, body) = (format!("contacts/{customer}/{verb}"), json!({ "merged_id": other }));
        request(nodes, Method::POST, &path, &boss, body).await;
    };
    for name in ["ann", "bo", "cy", "di", "ed", "flo", "gus", "hal"] {
        name_contact(&nodes, &format!("contacts/{name}")).await;
    }
    let undone = [("ann", "bo"), ("cy", "di"), ("ed", "flo")];
    for pair in [("flo", "gus"), ("ed", "hal")].into_iter().chain(undone) {
        merge(&nodes, "merge", pair).await;
    }
    let holds = ["contacts/ann/hold", "contacts/cy/hold"];
    for hold in holds {
        request(&nodes, Method::PUT, hold, &boss, json!({ "reason": "case 7" })).await;
    }
    backup_command(&nodes, "create", &backup).await;
    for hold in holds {
        request(&nodes, Method::DELETE, hold, &boss, json!({})).await;
    }
    for pair in undone {
        merge(&nodes, "unmerge", pair).await;
    }
    // A primary ID, a merged ID, and one from the middle of a chain, which takes `gus` with it.
    for name in ["ann", "di", "flo"] {
        nodes.admin(Method::DELETE, &format!("contacts/{name}"), None).await;
    }
    backup_command(&nodes, "create", &backup).await;
    let list = backup_command(&nodes, "list", &backup).await;
    let first = list.lines().find_map(|line| line.strip_prefix("backup at ")).unwrap();

    let output = restore(&mut nodes, &backup, &[1], &["--backup", first]);
    assert!(
        output.contains("the legal hold on contact `cy` is released"),
        "{output}"
    );
    assert!(!output.contains("`ann`"), "{output}");
    nodes.cluster.start_node(1).unwrap();
    nodes.cluster.wait_ready(TIMEOUT).await.unwrap();
    for name in ["ann", "di", "flo", "gus"] {
        assert!(!is_found(&nodes, &format!("contacts/{name}")).await, "{name}");
    }
    for (name, merged_ids) in [("bo", json!([])), ("cy", json!([])), ("ed", json!(["hal"]))] {
        let (status, contact) = nodes.call(Method::GET, &format!("contacts/{name}"), &boss, None).await;
        assert_eq!((status, &contact["customer"]), (200, &json!(name)), "{contact}");
        assert_eq!(contact["merged_ids"], merged_ids, "{contact}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn restore_keeps_the_address_index() {
    let mut nodes = Nodes::with_tenant(1, PLAIN).await;
    let backup = nodes.dir().join("backup").display().to_string();
    let (ann, boss) = (token("k", Role::Customer, "ann"), token("k", Role::Supervisor, "boss"));
    let typed = json!({ "attributes": { "email": "okapi@example.org" } });
    let started = request(&nodes, Method::POST, "conversations", &ann, typed).await;
    let address = json!({ "add_addresses": [{ "channel": "email", "address": "okapi@example.org" }] });
    request(&nodes, Method::PATCH, "contacts/okapi", &boss, address).await;
    backup_command(&nodes, "create", &backup).await;

    restored(&mut nodes, &backup, &[1], &[]).await;
    let erased = nodes.admin(Method::DELETE, "contacts/okapi", None).await;
    let mut kept = erased["receipt"]["kept"].as_array().unwrap().iter();
    let ids = json!([started["receipt"]["conversation"]]);
    assert!(
        kept.any(|kept| kept["reason"] == "unproven" && kept["ids"] == ids),
        "{erased}"
    );
}

/// Takes a backup before and after erasing the contact `ann`. Returns the location and the time of the first backup.
async fn back_up_around_erasure(nodes: &Nodes) -> (String, String) {
    let backup = nodes.dir().join("backup").display().to_string();
    name_contact(nodes, "contacts/ann").await;
    backup_command(nodes, "create", &backup).await;
    nodes.admin(Method::DELETE, "contacts/ann", None).await;
    backup_command(nodes, "create", &backup).await;
    let list = backup_command(nodes, "list", &backup).await;
    let first = list.lines().find_map(|line| line.strip_prefix("backup at ")).unwrap();
    (backup, first.to_owned())
}

#[tokio::test(flavor = "multi_thread")]
async fn restored_node_refuses_requests_until_it_has_repeated_the_erasures() {
    let mut nodes = Nodes::with_tenant(1, PLAIN).await;
    let (backup, first) = back_up_around_erasure(&nodes).await;
    restore(&mut nodes, &backup, &[1], &["--backup", &first]);
    let lmtp = format!("127.0.0.1:{}", cluster::ports::reserve().unwrap().port());
    let environment = &mut nodes.cluster.place_mut(1).unwrap().environment;
    environment.insert("FAILPOINTS".to_owned(), "restore::repeating=return".into());
    environment.insert("KAIWA_NODE__LMTP_LISTEN".to_owned(), lmtp.clone().into());
    nodes.cluster.start_node(1).unwrap();
    nodes.cluster.wait_live(TIMEOUT).await.unwrap();
    let mut mail = TcpStream::connect(lmtp).unwrap();

    let boss = token("k", Role::Supervisor, "boss");
    for path in ["contacts/ann", "ws"] {
        let (status, problem) = nodes.call(Method::GET, path, &boss, None).await;
        assert!(status == 503 && problem["code"] == "not_ready", "{path}: {problem}");
    }
    let path = format!("/v1/admin/tenants/{TENANT}/contacts/ann");
    let error = nodes.cluster.admin(1, Method::GET, &path, None).await.unwrap_err();
    assert!(error.to_string().contains("not_ready"), "{error}");

    for path in ["conversations", "connections"] {
        let url = format!("{}/v1/{path}", nodes.cluster.api_url(1).unwrap());
        let from_page = |method: Method| {
            nodes
                .http
                .request(method, &url)
                .header("origin", "https://shop.example")
        };
        let preflight = from_page(Method::OPTIONS).header("access-control-request-method", "POST");
        let preflight = preflight.send().await.unwrap();
        assert_eq!(preflight.status(), 200, "{path}");
        assert!(preflight.headers().contains_key("access-control-allow-origin"));
        let refusal = from_page(Method::POST).send().await.unwrap();
        assert_eq!(refusal.status(), 503, "{path}");
        assert_eq!(refusal.headers()["access-control-allow-origin"], "*");
        assert_eq!(refusal.headers()["access-control-expose-headers"], "retry-after");
    }

    // An email from the contact would be acknowledged and then erased.
    let mut greeting = [0; 3];
    mail.set_read_timeout(Some(Duration::from_secs(1))).unwrap();
    assert_eq!(
        mail.read_exact(&mut greeting).unwrap_err().kind(),
        ErrorKind::WouldBlock
    );

    let (failpoint, off) = ("/v1/admin/failpoints/restore::repeating", json!({ "actions": "off" }));
    nodes
        .cluster
        .admin(1, Method::PUT, failpoint, Some(&off))
        .await
        .unwrap();
    nodes.cluster.wait_ready(TIMEOUT).await.unwrap();
    mail.set_read_timeout(Some(TIMEOUT)).unwrap();
    mail.read_exact(&mut greeting).unwrap();
    assert_eq!(&greeting, b"220");
    assert_eq!(nodes.call(Method::GET, "contacts/ann", &boss, None).await.0, 404);
    assert!(!is_found(&nodes, "contacts/ann").await);
}

#[tokio::test(flavor = "multi_thread")]
async fn damaged_later_backup_stops_a_restore_unless_it_is_skipped() {
    let mut nodes = Nodes::with_tenant(1, PLAIN).await;
    let (backup, first) = back_up_around_erasure(&nodes).await;
    let files = std::fs::read_dir(format!("{backup}/shard-1")).unwrap();
    let newest = files.map(|entry| entry.unwrap().path()).max().unwrap();
    let mut content = std::fs::read(&newest).unwrap();
    *content.last_mut().unwrap() ^= 1;
    std::fs::write(&newest, content).unwrap();
    let name = format!("shard-1/{}", newest.file_name().unwrap().display());

    nodes.cluster.kill_all().unwrap();
    let data = nodes.dir().join("node-1");
    std::fs::remove_dir_all(&data).unwrap();
    let config = nodes.cluster.config_file(1).display().to_string();
    let arguments = [
        "restore",
        &backup,
        "--config",
        &config,
        "--node=1=127.0.0.1:1",
        "--backup",
        &first,
    ];
    let (done, output) = kaiwa(&nodes, SECRET, &arguments);
    assert!(!done && !data.exists(), "{output}");
    assert!(
        output.contains("(later_file_unreadable)") && output.contains(&name),
        "{output}"
    );

    let output = restore(&mut nodes, &backup, &[1], &["--backup", &first, "--skip-damaged"]);
    let mut warnings = output.lines().filter(|line| line.contains("skipped a later file"));
    assert!(warnings.any(|line| line.contains(&name)), "{output}");
    restore(&mut nodes, &backup, &[1], &["--backup", &first, "--undo-erasures"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn single_node_without_its_log_names_its_latest_backup() {
    let mut nodes = Nodes::with_tenant(1, POLICY).await;
    let data = nodes.dir().join("node-1");
    let [older, latest] = ["older", "latest"].map(|name| nodes.dir().join(name).display().to_string());
    for location in [&older, &latest] {
        let (done, output) = kaiwa(&nodes, SECRET, &["backup", "create", location]);
        assert!(done, "{output}");
    }
    let recorded = async {
        while !std::fs::read_to_string(data.join("last-backup")).is_ok_and(|note| note.contains(&latest)) {
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
    };
    tokio::time::timeout(TIMEOUT, recorded).await.unwrap();

    nodes.cluster.kill(1).unwrap();
    std::fs::remove_dir_all(data.join("shards/0/log")).unwrap();
    nodes.cluster.start_node(1).unwrap();
    let error = nodes.cluster.wait_ready(TIMEOUT).await.unwrap_err().to_string();
    let backup = format!("The latest backup is in {latest}, taken at ");
    for expected in ["node 1 exited", "is missing from", "`kaiwa restore`", backup.as_str()] {
        assert!(error.contains(expected), "{error}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn restore_repeats_the_deletion_of_a_tenant_unless_it_is_named() {
    let mut nodes = Nodes::with_tenant(1, PLAIN).await;
    let backup = nodes.dir().join("backup").display().to_string();
    let (conversation, _) = start(&nodes, "ann").await;
    backup_command(&nodes, "create", &backup).await;
    let delete = ["tenant", "delete", "plain", "--confirm", "plain"];
    nodes.cluster.kaiwa(1, &delete).await.unwrap();
    backup_command(&nodes, "create", &backup).await;
    let list = backup_command(&nodes, "list", &backup).await;
    let first = list.lines().find_map(|line| line.strip_prefix("backup at ")).unwrap();

    restore_and_start(&mut nodes, &backup, &[1], &["--backup", first]).await;
    assert!(!is_found(&nodes, &conversation).await);
    restore_and_start(&mut nodes, &backup, &[1], &["--backup", first, "--undelete", "plain"]).await;
    assert!(is_found(&nodes, &conversation).await);
}

fn now() -> String {
    format!("{:.3}", jiff::Timestamp::now())
}

async fn is_found(nodes: &Nodes, path: &str) -> bool {
    let path = format!("/v1/admin/tenants/{TENANT}/{path}");
    match nodes.cluster.admin(1, Method::GET, &path, None).await {
        Ok(_) => true,
        Err(error) if error.to_string().contains("status 404") => false,
        Err(error) => panic!("{error}"),
    }
}

/// Starts a node that archives its log to `backup`.
async fn archiving_node(backup: &str) -> Nodes {
    let archiving = [
        ("KAIWA_LOG_ARCHIVE__URL", backup),
        ("KAIWA_LOG_ARCHIVE__BACKUP_KEY", SECRET),
        ("KAIWA_LOG_ARCHIVE__INTERVAL_S", "1"),
    ];
    Nodes::with_tenant_in(1, PLAIN, &archiving).await
}

/// Waits until the current time can be restored, and returns that time.
async fn wait_until_archived(nodes: &Nodes, backup: &str) -> String {
    let (time, deadline) = (now(), std::time::Instant::now() + TIMEOUT);
    loop {
        let list = backup_command(nodes, "list", backup).await;
        let window = list.lines().rfind(|line| line.starts_with("restorable from"));
        if window.and_then(|line| line.split(' ').next_back()) > Some(time.as_str()) {
            return time;
        }
        assert!(std::time::Instant::now() < deadline, "{list}");
        tokio::time::sleep(Duration::from_millis(100)).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn restore_repeats_the_erasures_in_the_archived_log() {
    let location = tempfile::tempdir().unwrap();
    let backup = location.path().display().to_string();
    let mut nodes = archiving_node(&backup).await;
    let ((erased, _), (kept, _)) = (start(&nodes, "ann").await, start(&nodes, "bo").await);
    name_contact(&nodes, "contacts/ann").await;
    backup_command(&nodes, "create", &backup).await;
    // The conversation is still open at this time.
    let before = wait_until_archived(&nodes, &backup).await;
    let (ann, close) = (token("k", Role::Customer, "ann"), format!("{erased}/close"));
    let (status, closed) = nodes.call(Method::POST, &close, &ann, Some(&json!({}))).await;
    assert!(status < 300, "{closed}");
    nodes.admin(Method::DELETE, "contacts/ann", None).await;
    wait_until_archived(&nodes, &backup).await;
    let paths = |folder: PathBuf| std::fs::read_dir(folder).unwrap().map(|entry| entry.unwrap().path());
    let timeline = paths(location.path().join("log")).find(|path| path.is_dir()).unwrap();
    let is_log = |path: &PathBuf| path.extension().is_some_and(|extension| extension == "log");
    let until_erasure = Vec::from_iter(paths(timeline.join("shard-1")).filter(is_log));
    name_contact(&nodes, "contacts/cy").await;
    wait_until_archived(&nodes, &backup).await;

    let cases: [(&[&str], bool); 3] = [
        (&["--time", before.as_str()], false),
        (&[], false),
        (&["--time", before.as_str(), "--undo-erasures"], true),
    ];
    for (options, is_back) in cases {
        restored(&mut nodes, &backup, &[1], options).await;
        assert_eq!(is_found(&nodes, "contacts/ann").await, is_back, "{options:?}");
        assert_eq!(is_found(&nodes, &erased).await, is_back, "{options:?}");
        assert!(is_found(&nodes, &kept).await);
        assert_eq!(start_events(&nodes).await.len(), 2, "the feed has no gap");
    }

    const GAP: &str = "the archived log of shard 1 lacks entries";
    let output = restore(&mut nodes, &backup, &[1], &[]);
    assert!(!output.contains(GAP), "{output}");
    for file in until_erasure {
        std::fs::remove_file(file).unwrap();
    }
    let output = restore(&mut nodes, &backup, &[1], &[]);
    assert!(output.contains(GAP), "{output}");
}

/// Sends a request that must succeed, and returns the response.
async fn request(nodes: &Nodes, method: Method, path: &str, token: &str, body: serde_json::Value) -> serde_json::Value {
    let (status, response) = nodes.call(method, path, token, Some(&body)).await;
    assert!(status < 300, "{path}: {response}");
    response
}

/// Takes a backup, and then redacts a message, deletes a file and erases a contact. Checks that a restore of that backup
/// repeats all three. It learns of them from the archived log if `has_log`, and otherwise from a second backup.
async fn assert_removals_are_repeated(mut nodes: Nodes, backup: &str, has_log: bool) {
    const CARD: &str = "4111 1111 1111 1111";
    let (ann, boss) = (token("k", Role::Customer, "ann"), token("k", Role::Supervisor, "boss"));
    let original = format!("My card is {CARD}, thanks");
    let body = json!({ "message": { "text": original }, "attributes": { "card": CARD } });
    let started = request(&nodes, Method::POST, "conversations", &ann, body).await;
    let chat = format!("conversations/{}", started["receipt"]["conversation"].as_str().unwrap());
    let mut files = Vec::new();
    for name in ["deleted", "kept"] {
        let path = format!("{chat}/files?name={name}.json");
        let sent = request(&nodes, Method::POST, &path, &ann, json!({ "total": 5 })).await;
        files.push(format!("files/{}", sent["file"].as_str().unwrap()));
    }
    let contact = json!({ "fields": { "name": "Nora Lind" } });
    let contact = request(&nodes, Method::POST, "contacts", &boss, contact).await;
    let nora = contact["customer"].as_str().unwrap();
    let view = json!({ "name": "Refunds", "filter": { "customer": nora } });
    request(&nodes, Method::POST, "views", &boss, view).await;
    let block = json!({ "changes": [{ "kind": "blocklist", "name": "nora", "resource": { "contact": nora } }] });
    nodes.admin(Method::POST, "resources", Some(block)).await;
    backup_command(&nodes, "create", backup).await;

    let lost = json!({ "body": { "text": "This message is lost" } });
    request(&nodes, Method::POST, &format!("{chat}/messages"), &ann, lost).await;
    let (_, page) = nodes.call(Method::GET, &format!("{chat}/entries"), &boss, None).await;
    for (text, redaction) in [
        (original.as_str(), json!({ "substrings": [CARD] })),
        ("This message is lost", json!({})),
    ] {
        let mut entries = page["entries"].as_array().unwrap().iter();
        let entry = entries.find(|entry| entry["content"]["body"]["text"] == text).unwrap();
        let path = format!("{chat}/entries/{}/redact", entry["seq"]);
        request(&nodes, Method::POST, &path, &boss, redaction).await;
    }
    let url = format!("{}/v1/{}", nodes.cluster.api_url(1).unwrap(), files[0]);
    let deleted = nodes.http.delete(url).bearer_auth(&boss).send().await.unwrap();
    assert_eq!(deleted.status().as_u16(), 204);
    let contact = format!("contacts/{nora}");
    nodes.admin(Method::DELETE, &contact, None).await;
    if has_log {
        wait_until_archived(&nodes, backup).await;
    } else {
        backup_command(&nodes, "create", backup).await;
    }
    let list = backup_command(&nodes, "list", backup).await;
    let first = list.lines().find_map(|line| line.strip_prefix("backup at ")).unwrap();

    for is_back in [false, true] {
        let mut options = vec!["--backup", first];
        options.extend(is_back.then_some("--undo-erasures"));
        // A node is ready only when it has finished, so nothing here waits.
        restore_and_start(&mut nodes, backup, &[1], &options).await;
        let card = if is_back { CARD } else { "[redacted]" };
        let messages = texts(&nodes, &chat, &boss).await;
        assert_eq!(messages[0], format!("My card is {card}, thanks"));
        assert_eq!(nodes.admin(Method::GET, &chat, None).await["attributes"]["card"], card);
        for (file, exists) in files.iter().zip([is_back, true]) {
            let (status, link) = nodes.call(Method::GET, &format!("{file}/link"), &boss, None).await;
            assert_eq!(status, if exists { 200 } else { 404 }, "{link}");
        }
        assert_eq!(is_found(&nodes, &contact).await, is_back);
        assert_eq!(is_found(&nodes, "resources/blocklist/nora").await, is_back);
        let (_, views) = nodes.call(Method::GET, "views", &boss, None).await;
        assert_eq!(views.to_string().contains("Refunds"), is_back, "{views}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn restore_repeats_the_removals_in_the_archived_log() {
    let location = tempfile::tempdir().unwrap();
    let backup = location.path().display().to_string();
    assert_removals_are_repeated(archiving_node(&backup).await, &backup, true).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn restore_repeats_the_removals_in_a_later_backup() {
    let nodes = Nodes::with_tenant(1, PLAIN).await;
    let backup = nodes.dir().join("backup").display().to_string();
    assert_removals_are_repeated(nodes, &backup, false).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn replay_covers_the_traffic_before_and_after_a_restore() {
    /// Starts and closes a conversation of `customer`, and returns its ID.
    async fn abandon(nodes: &Nodes, customer: &str) -> String {
        let (path, _) = start(nodes, customer).await;
        let customer = token("k", Role::Customer, customer);
        request(nodes, Method::POST, &format!("{path}/close"), &customer, json!({})).await;
        path.trim_start_matches("conversations/").to_owned()
    }

    let mut nodes = Nodes::with_tenant(1, PLAIN).await;
    let [backup, trace, waits] =
        ["backup", "trace.json", "waits.csv"].map(|name| nodes.dir().join(name).display().to_string());
    let before = abandon(&nodes, "ann").await;
    backup_command(&nodes, "create", &backup).await;
    let lost = abandon(&nodes, "bo").await;
    restore_and_start(&mut nodes, &backup, &[1], &[]).await;
    let after = abandon(&nodes, "cy").await;

    let export = ["replay", "export", "--tenant", "plain", "--out", &trace];
    let deadline = std::time::Instant::now() + TIMEOUT;
    loop {
        let output = nodes.cluster.kaiwa(1, &export).await.unwrap();
        if output.contains(": 2 closed conversations") {
            break;
        }
        assert!(std::time::Instant::now() < deadline, "{output}");
        tokio::time::sleep(Duration::from_millis(100)).await;
    }
    let run = ["replay", "run", &trace, "--waits", &waits];
    nodes.cluster.kaiwa(1, &run).await.unwrap();
    let waits = std::fs::read_to_string(&waits).unwrap();
    let simulated = [before, lost, after].map(|id| waits.contains(&id));
    assert_eq!(simulated, [true, false, true], "{waits}");
}

/// Backs up a cluster of three nodes that has archive objects, and replaces it with one that is restored from the backup.
pub(super) async fn back_up_and_restore_archive(nodes: &mut Nodes) {
    let backup = nodes.dir().join("backup").display().to_string();
    let run = |arguments: &[&str]| {
        let (done, output) = kaiwa(
            nodes,
            SECRET,
            &[&["backup"][..], arguments, &[backup.as_str()][..]].concat(),
        );
        assert!(done, "{output}");
        output
    };
    let first = run(&["create"]);
    assert!(first.contains("copied") && !first.contains("copied 0"), "{first}");
    let second = run(&["create", "--full"]);
    assert!(second.contains("copied 0 archive objects"), "{second}");
    run(&["prune"]);
    assert!(run(&["verify"]).contains("archive object"));
    restored(nodes, &backup, &[1, 2, 3], &[]).await;
}

/// Backs up a cluster that has lost the archive object `name`, and replaces it with one node that is restored without it.
pub(super) async fn back_up_and_restore_without(nodes: &mut Nodes, name: &str) {
    let backup = nodes.dir().join("backup").display().to_string();
    for command in ["create", "verify", "prune"] {
        let (done, output) = kaiwa(nodes, SECRET, &["backup", command, &backup]);
        assert!(
            !done && output.contains(name) && output.contains("--skip-damaged"),
            "{output}"
        );
    }
    let (done, output) = kaiwa(nodes, SECRET, &["backup", "prune", &backup, "--skip-damaged"]);
    assert!(done && output.contains(name), "{output}");
    restored(nodes, &backup, &[1], &["--skip-damaged"]).await;
}

/// Returns the content of each file of a backup.
fn files_in(backup: &str) -> BTreeMap<PathBuf, Vec<u8>> {
    let list = |dir: PathBuf| std::fs::read_dir(dir).unwrap().map(|entry| entry.unwrap().path());
    let files = list(PathBuf::from(backup)).flat_map(list);
    files.map(|path| (path.clone(), std::fs::read(path).unwrap())).collect()
}

/// Asserts that `kaiwa backup create` fails with an error containing `expected` and leaves the existing backup
/// unchanged. `arguments[0]` must be the backup location.
fn assert_create_refused(nodes: &Nodes, secret: &str, arguments: &[&str], expected: &str) {
    let before = files_in(arguments[0]);
    let mut command = vec!["backup", "create"];
    command.extend_from_slice(arguments);
    let (done, output) = kaiwa(nodes, secret, &command);
    assert!(!done && output.contains(expected), "{output}");
    assert_eq!(files_in(arguments[0]), before);
}

/// Works like [`restore_and_start`], and returns the output of `kaiwa tenant show`.
pub(super) async fn restored(nodes: &mut Nodes, backup: &str, ids: &[u64], more: &[&str]) -> String {
    restore_and_start(nodes, backup, ids, more).await;
    nodes.cluster.kaiwa(ids[0], &["tenant", "show"]).await.unwrap()
}

/// Kills all nodes, deletes their data, and restores the nodes `ids` from `backup` with the extra arguments `more`.
async fn restore_and_start(nodes: &mut Nodes, backup: &str, ids: &[u64], more: &[&str]) {
    restore(nodes, backup, ids, more);
    for id in ids {
        nodes.cluster.start_node(*id).unwrap();
    }
    nodes.cluster.wait_ready(TIMEOUT).await.unwrap();
}

/// Works like [`restore_and_start`], but starts no node. Returns what the commands printed.
fn restore(nodes: &mut Nodes, backup: &str, ids: &[u64], more: &[&str]) -> String {
    let mut printed = String::new();
    nodes.cluster.kill_all().unwrap();
    let at = |id: &u64| format!("--node={id}={}", nodes.cluster.cluster_address(*id).unwrap());
    let members: Vec<String> = ids.iter().map(at).collect();
    for id in 1..=3 {
        let _ = std::fs::remove_dir_all(nodes.dir().join(format!("node-{id}")));
    }
    for id in ids {
        let config = nodes.cluster.config_file(*id).display().to_string();
        let mut arguments = vec!["restore", backup, "--config", &config];
        arguments.extend(members.iter().map(String::as_str).chain(more.iter().copied()));
        let (done, output) = kaiwa(nodes, SECRET, &arguments);
        assert!(done && output.contains("of cluster"), "{output}");
        assert!(output.contains("erased"), "{output}");
        printed.push_str(&output);
    }
    printed
}

/// Returns the message texts of the conversation at the API path `path`, in order.
async fn texts(nodes: &Nodes, path: &str, token: &str) -> Vec<String> {
    let (_, entries) = nodes.call(Method::GET, &format!("{path}/entries"), token, None).await;
    let entries = entries["entries"].as_array().unwrap().iter();
    let texts = entries.filter_map(|entry| entry["content"]["body"]["text"].as_str());
    texts.map(str::to_owned).collect()
}

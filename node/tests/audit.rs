//! Exports the audit log from a real node, verifies it, and checks that tampering is detected.

use std::fs;
use std::process::{Command, Output};

use protocol::token::Role;
use reqwest::Method;
use serde_json::json;

use super::real_nodes::{Nodes, TENANT, token};
use super::tenant_files::file;

fn audit(arguments: &[&str]) -> Output {
    let mut kaiwa = Command::new(env!("CARGO_BIN_EXE_kaiwa"));
    kaiwa.arg("audit").args(arguments).output().unwrap()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn verify_detects_a_tampered_export() {
    let boss = "[[agent]]\nname = \"sue\"\nqueues = [\"support\"]\nrole = \"supervisor\"\n\
                channels = { web_chat = { concurrent_max = 1 } }\n";
    let nodes = Nodes::with_tenant(1, &(file("\"support\"") + boss)).await;
    let (ann, sue) = (
        token("ours", Role::Customer, "ann"),
        token("ours", Role::Supervisor, "sue"),
    );
    let hello = json!({ "message": { "text": "my secret" } });
    let (_, begun) = nodes.call(Method::POST, "conversations", &ann, Some(&hello)).await;
    let id = begun["receipt"]["conversation"].as_str().unwrap();
    let (read, _) = nodes
        .call(Method::GET, &format!("conversations/{id}/entries"), &sue, None)
        .await;
    assert_eq!(read, 200);

    let (admin, key) = (nodes.cluster.admin_url(1).unwrap(), nodes.cluster.admin_key());
    let to = ["--admin", &admin, "--key", key];
    let exported = audit(&[&["export", "ours"], &to[..]].concat());
    assert!(exported.status.success(), "{exported:?}");
    let text = String::from_utf8(exported.stdout).unwrap();
    let looked = format!("\"action\":\"view\",\"conversation\":\"{id}\"");
    assert!(
        text.contains(&looked) && text.contains("\"action\":\"activate_policy\""),
        "{text}"
    );
    assert!(!text.contains("secret") && !text.contains("\"ann\""), "{text}");

    let verified = |text: &str| {
        let path = nodes.dir().join("audit.jsonl");
        fs::write(&path, text).unwrap();
        let done = audit(&["verify", path.to_str().unwrap()]);
        let output = [done.stdout, done.stderr].concat();
        (done.status.code(), String::from_utf8(output).unwrap())
    };
    let (code, output) = verified(&text);
    assert!(code == Some(0) && output.starts_with("records 1 to "), "{output}");
    let rest = text.split_once('\n').unwrap().1;
    let (code, output) = verified(rest);
    assert!(code == Some(0) && output.contains("begins with record 2"), "{output}");

    let number = 1 + text.lines().position(|line| line.contains(&looked)).unwrap();
    let (code, output) = verified(&text.replace(&looked, &looked.replace("view", "like")));
    let fault = format!("record {number} was modified");
    assert!(code == Some(1) && output.contains(&fault), "{output}");
    let without: String = text
        .split_inclusive('\n')
        .filter(|line| !line.starts_with("{\"number\":2,"))
        .collect();
    let (code, output) = verified(&without);
    assert!(code == Some(1) && output.contains("record 2 is missing"), "{output}");
    let after = number.to_string();
    let more = audit(&[&["export", &TENANT.to_string(), "--after", &after], &to[..]].concat());
    assert!(more.status.success() && more.stdout.is_empty(), "{more:?}");
}

//! Tests the output, errors and exit codes of commands that need no cluster.

use std::path::Path;
use std::process::{Command, Output};

fn kaiwa(arguments: &[&str]) -> Output {
    Command::new(env!("CARGO_BIN_EXE_kaiwa"))
        .args(arguments)
        .env_remove("KAIWA_ADMIN_KEY")
        .env_remove("KAIWA_ADMIN_URL")
        .output()
        .expect("the binary runs")
}

fn code(output: &Output) -> Option<i32> {
    output.status.code()
}

fn out(output: &Output) -> String {
    String::from_utf8_lossy(&output.stdout).into_owned()
}

fn err(output: &Output) -> String {
    String::from_utf8_lossy(&output.stderr).into_owned()
}

#[test]
fn the_default_configuration_is_printed_and_passes_its_own_check() {
    let printed = kaiwa(&["config", "default"]);
    assert_eq!(code(&printed), Some(0));
    let dir = tempfile::tempdir().unwrap();
    let file = dir.path().join("node.toml");
    std::fs::write(&file, &printed.stdout).unwrap();
    let checked = kaiwa(&["config", "check", file.to_str().unwrap()]);
    assert_eq!(code(&checked), Some(0), "{}", err(&checked));
    assert!(out(&checked).contains("valid configuration for node 1"));
}

#[test]
fn invalid_configuration_lists_errors_and_exits_with_code_2() {
    let dir = tempfile::tempdir().unwrap();
    let file = dir.path().join("node.toml");
    std::fs::write(&file, "[node]\nidd = 1\n[lgo]\n").unwrap();
    for arguments in [["config", "check"].as_slice(), &["serve", "--config"]] {
        let refused = kaiwa(&[arguments, &[file.to_str().unwrap()]].concat());
        assert_eq!(code(&refused), Some(2));
        let text = err(&refused);
        for expected in ["did you mean `id`?", "did you mean `log`?", "`node.data_dir`: missing"] {
            assert!(text.contains(expected), "{expected} in {text}");
        }
        assert!(!text.contains("panicked") && !text.contains("RUST_BACKTRACE"), "{text}");
    }
    assert_eq!(code(&kaiwa(&["config", "check", "/nowhere.toml"])), Some(2));
}

#[test]
fn missing_key_and_unreachable_node_have_different_exit_codes() {
    let port = cluster::ports::reserve().unwrap().port();
    let url = format!("http://127.0.0.1:{port}");
    let without = kaiwa(&["cluster", "status", "--admin", &url]);
    assert_eq!(code(&without), Some(2), "{}", err(&without));
    assert!(err(&without).contains("KAIWA_ADMIN_KEY"));
    let silent = kaiwa(&["cluster", "status", "--admin", &url, "--key", "0123456789abcdef"]);
    assert_eq!(code(&silent), Some(3), "{}", err(&silent));
    assert!(err(&silent).contains("is unreachable") && !err(&silent).contains("0123456789abcdef"));
}

#[test]
fn sample_tenant_file_is_valid() {
    let file = Path::new(env!("CARGO_MANIFEST_DIR")).join("../ops/sample-tenant.toml");
    let checked = kaiwa(&["tenant", "check", file.to_str().unwrap()]);
    assert_eq!(code(&checked), Some(0), "{}", err(&checked));
    assert!(out(&checked).contains("supervisor hana"), "{}", out(&checked));
}

#[test]
fn existing_certificates_are_not_overwritten() {
    let dir = tempfile::tempdir().unwrap();
    let certs = dir.path().join("certs");
    let arguments = [
        "cluster",
        "certs",
        "--dir",
        certs.to_str().unwrap(),
        "--node",
        "1",
        "--node",
        "2=127.0.0.1",
    ];
    let made = kaiwa(&arguments);
    assert_eq!(code(&made), Some(0), "{}", err(&made));
    for name in [
        "ca.pem",
        "ca.key",
        "node-1.pem",
        "node-1.key",
        "node-2.pem",
        "node-2.key",
    ] {
        assert!(certs.join(name).exists(), "{name}");
    }
    let again = kaiwa(&arguments);
    assert_eq!(code(&again), Some(1));
    assert!(err(&again).contains("will not be overwritten"), "{}", err(&again));
}

#[test]
fn a_token_is_signed_with_a_secret_from_a_variable() {
    let issued = Command::new(env!("CARGO_BIN_EXE_kaiwa"))
        .args([
            "token",
            "issue",
            "--tenant",
            "ten_00000000000000000000000000000001",
            "--role",
            "agent",
        ])
        .args(["--sub", "aiko", "--kid", "k", "--secret-env", "SECRET_OF_THE_TEST"])
        .env("SECRET_OF_THE_TEST", "0123456789abcdef0123456789abcdef")
        .output()
        .unwrap();
    assert_eq!(code(&issued), Some(0), "{}", err(&issued));
    assert_eq!(out(&issued).trim().split('.').count(), 3);
    let tenant = "ten_00000000000000000000000000000001";
    let missing = [
        "token",
        "issue",
        "--tenant",
        tenant,
        "--role",
        "agent",
        "--sub",
        "a",
        "--kid",
        "k",
        "--secret-env",
    ];
    let refused = kaiwa(&[missing.as_slice(), &["NOT_SET_ANYWHERE"]].concat());
    assert_eq!(code(&refused), Some(2));
    assert!(err(&refused).contains("NOT_SET_ANYWHERE is not set"));
}

#[test]
fn translations_are_exported_and_checked() {
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().to_str().unwrap();
    let exported = kaiwa(&["translations", "export", path, "--language", "de"]);
    assert_eq!(code(&exported), Some(0), "{}", err(&exported));
    assert!(dir.path().join("app/en/inbox.json").exists() && !dir.path().join("app/ja").exists());
    let checked = kaiwa(&["translations", "check", path]);
    assert_eq!(code(&checked), Some(0), "{}", err(&checked));
    assert!(out(&checked).contains("widget/de: "));

    // A second export keeps the translator's work.
    std::fs::write(dir.path().join("widget/de.json"), r#"{"home.you": "Sie: {txt}"}"#).unwrap();
    kaiwa(&["translations", "export", path, "--language", "de"]);
    let refused = kaiwa(&["translations", "check", path]);
    assert_eq!(code(&refused), Some(2));
    let expected = "widget/de.json: `home.you`: the English message has no placeholder {txt}";
    assert!(err(&refused).contains(expected), "{}", err(&refused));
}

use super::*;

const NONE: [(String, String); 0] = [];

fn environment(pairs: &[(&str, &str)]) -> Vec<(String, String)> {
    pairs
        .iter()
        .map(|(name, value)| ((*name).to_owned(), (*value).to_owned()))
        .collect()
}

fn errors_of(text: &str, variables: &[(&str, &str)]) -> Vec<String> {
    let errors = NodeConfig::parse("test.toml", text, environment(variables)).expect_err("must be rejected");
    errors.mistakes.iter().map(ToString::to_string).collect()
}

const SMALLEST: &str = "[node]\nid = 1\ndata_dir = \"/d\"\n[tls]\ninsecure_plaintext = true\n";

#[test]
fn the_default_file_is_a_valid_configuration() {
    let file = reference::default_file();
    let config = NodeConfig::parse("default", &file, NONE).unwrap_or_else(|errors| panic!("{errors}"));
    assert_eq!(config.node.id, NodeId(1));
    assert_eq!(config.cluster.shard_count, 4);
    assert!(config.tls.is_some());
}

#[test]
fn the_default_file_has_a_valid_example_of_each_essential_setting() {
    let mut file = reference::default_file();
    for (path, line) in reference::ESSENTIAL {
        assert!(file.contains(line), "{path} is missing");
        file = file.replace(line, line.trim_start_matches("# "));
    }
    let key = "0123456789abcdef0123456789abcdef";
    let keys = environment(&[("KAIWA_ADMIN_KEY", key), ("KAIWA_ENCRYPTION_KEY", key)]);
    let config = NodeConfig::parse("default", &file, keys).unwrap_or_else(|errors| panic!("{errors}"));
    assert_eq!(config.auth.admin_keys.len(), 1);
}

#[test]
fn every_default_is_valid() {
    let environment = [];
    for setting in SETTINGS.iter().filter(|setting| !setting.default.is_empty()) {
        let mut draft = Draft::new(&environment);
        let value = toml_input::parse_value(setting.default).unwrap_or_else(|| panic!("{}", setting.path()));
        assert!(setting.kind.read(&value, &mut draft).is_ok(), "{}", setting.path());
    }
}

#[test]
fn omitted_settings_use_defaults() {
    let config = NodeConfig::parse("t", SMALLEST, NONE).unwrap();
    assert_eq!(config.node.cluster_advertise, "127.0.0.1:7000".parse().unwrap());
    assert_eq!(config.node.api_advertise, "http://127.0.0.1:8000");
    assert_eq!(config.auth.public_url, config.node.api_advertise);
    assert_eq!(config.tls, None);
    assert_eq!(config.auth.audience, "kaiwa");
    let cluster = config.to_cluster_config();
    assert_eq!((cluster.node, cluster.snapshot_entries), (NodeId(1), 20_000));
}

#[test]
fn all_errors_are_reported_at_once() {
    let text = "\
[cluster]
heartbeat_ms = \"fast\"
electoin_min_ms = 300
[node]
id = 0
data_dir = 5
api_lisen = \"127.0.0.1:1\"
admin_listen = \"localhost\"
[auth]
allowed_origins = [\"https://shop.example/\", \"127.0.0.1:8080\", \"http://127.0.0.1:8080\"]
[log]
format = \"jsn\"
filter = \"loud\"
[nodes]
x = 1
";
    let found = errors_of(
        text,
        &[("KAIWA_NODE__DRAIN_TIMEOUT_S", "soon"), ("KAIWA_NODE__IDD", "3")],
    );
    let all = found.join("\n");
    for expected in [
        "line 2: `cluster.heartbeat_ms`: the string \"fast\" is not valid; expected an integer from 10 to 10000",
        "line 3: `cluster.electoin_min_ms`: unknown key; did you mean `election_min_ms`?",
        "line 5: `node.id`: the number 0 is not valid; expected an integer of at least 1",
        "line 6: `node.data_dir`: the number 5 is not valid; expected a path",
        "line 7: `node.api_lisen`: unknown key; did you mean `api_listen`?",
        "line 8: `node.admin_listen`: the string \"localhost\" is not valid; expected an IP address and port",
        "line 12: `log.format`: the string \"jsn\" is not valid; did you mean \"json\"?",
        "line 13: `log.filter`: \"loud\" is not a valid log filter",
        "line 14: `nodes`: unknown section; did you mean `node`?",
        "line 10: `auth.allowed_origins`: `https://shop.example/` is not an origin; use only a scheme, host and optional port",
        "`127.0.0.1:8080` is not an origin",
        "environment KAIWA_NODE__DRAIN_TIMEOUT_S: `node.drain_timeout_s`: the string \"soon\" is not valid",
        "environment KAIWA_NODE__IDD: `node.idd`: unknown setting; did you mean `id`?",
        "file: `tls.ca_file`: missing; create the files with `kaiwa cluster certs`",
    ] {
        assert!(all.contains(expected), "missing: {expected}\nin:\n{all}");
    }
}

#[test]
fn environment_overrides_the_file() {
    let variables = environment(&[
        ("KAIWA_NODE__ID", "7"),
        ("KAIWA_NODE__API_LISTEN", "127.0.0.1:8107"),
        ("KAIWA_AUTH__ISSUERS", "a, b"),
        ("KAIWA_ADMIN_KEY", "no setting, and no mistake"),
    ]);
    let config = NodeConfig::parse("t", SMALLEST, variables).unwrap();
    assert_eq!(config.node.id, NodeId(7));
    assert_eq!(config.node.api_advertise, "http://127.0.0.1:8107");
    assert_eq!(config.auth.issuers, ["a", "b"]);
}

#[test]
fn missing_required_settings_are_reported() {
    let all = errors_of("", &[]).join("\n");
    for path in [
        "node.id",
        "node.data_dir",
        "tls.ca_file",
        "tls.cert_file",
        "tls.key_file",
    ] {
        assert!(all.contains(&format!("`{path}`: missing")), "{path} in {all}");
    }
}

#[test]
fn conflicting_settings_are_rejected() {
    let text = format!(
        "{SMALLEST}key_file = \"k.pem\"\n[cluster]\nheartbeat_ms = 200\nelection_max_ms = 300\n[auth]\nleeway_s = 1\n"
    );
    let all = errors_of(
        &text,
        &[
            ("KAIWA_NODE__API_LISTEN", "0.0.0.0:7000"),
            ("KAIWA_NODE__CLUSTER_LISTEN", "0.0.0.0:7000"),
        ],
    )
    .join("\n");
    for expected in [
        "`tls.insecure_plaintext`: plaintext mode conflicts with",
        "`cluster.election_min_ms`: 300 ms is too short for a heartbeat interval of 200 ms",
        "`cluster.election_max_ms`: 300 ms is not greater than",
        "`node.cluster_advertise`: other nodes cannot connect to 0.0.0.0:7000",
        "`node.api_advertise`: clients cannot connect to 0.0.0.0:7000",
        "`node.api_listen`: 0.0.0.0:7000 is already used by `node.cluster_listen`",
    ] {
        assert!(all.contains(expected), "missing: {expected}\nin:\n{all}");
    }
}

#[test]
fn admin_keys_come_from_the_file_or_a_variable_and_are_never_shown() {
    let text = format!(
        "{SMALLEST}[auth]\nadmin_keys = [{{ name = \"ops\", key = \"0123456789abcdef\" }}, {{ name = \"ci\", key_env = \"CI_KEY\" }}]\n"
    );
    let config = NodeConfig::parse("t", &text, environment(&[("CI_KEY", "fedcba9876543210")])).unwrap();
    assert_eq!(config.auth.admin_keys[1].key, "fedcba9876543210");
    assert!(!format!("{config:?}").contains("0123456789abcdef"));

    let all = errors_of(&text, &[]).join("\n");
    assert!(all.contains("the environment variable CI_KEY is not set"), "{all}");
    let all = errors_of(&text, &[("CI_KEY", "sesame")]).join("\n");
    assert!(all.contains("variable CI_KEY is only 6 bytes long"), "{all}");
    let bad = format!("{SMALLEST}[auth]\nadmin_keys = [{{ name = \"ops\", key = \"sesame\", kye = \"x\" }}]\n");
    let all = errors_of(&bad, &[]).join("\n");
    assert!(
        all.contains("the key is only 6 bytes long") && all.contains("did you mean `key`?"),
        "{all}"
    );
    assert!(!all.contains("sesame"), "{all}");
}

#[test]
fn object_store_secret_is_redacted() {
    let text = format!("{SMALLEST}[files]\nbucket = \"files/ours\"\nclamd = \"localhost\"\n");
    let all = errors_of(&text, &[]).join("\n");
    for expected in [
        "`files.access_key`: missing",
        "`files.secret_key`: missing",
        "`localhost` is not a valid clamd address",
    ] {
        assert!(all.contains(expected), "missing: {expected}\nin:\n{all}");
    }
    let given = [
        ("KAIWA_FILES__ACCESS_KEY", "kaiwa"),
        ("KAIWA_FILES__SECRET_KEY", "sesame"),
        ("KAIWA_FILES__CLAMD", "/run/clamav/clamd.ctl"),
    ];
    let config = NodeConfig::parse("t", &text, environment(&given)).unwrap();
    assert_eq!(config.files.secret_key, Some(Secret("sesame".to_owned())));
    assert!(!format!("{config:?}").contains("sesame"));
    let all = errors_of(&format!("{SMALLEST}[files]\nsecret_key = 471147114711\n"), &[]).join("\n");
    assert!(all.contains("a number is not valid") && !all.contains("4711"), "{all}");
}

#[test]
fn the_archive_defaults_to_the_data_directory() {
    let archive = NodeConfig::parse("t", SMALLEST, environment(&[])).unwrap().archive;
    assert_eq!(archive, ArchiveSettings::default());
    assert_eq!(archive.directory(Path::new("/data")), Some("/data/archive".into()));
}

#[test]
fn an_archive_bucket_needs_credentials() {
    let text = format!("{SMALLEST}[archive]\nurl = \"s3://archive/kaiwa\"\n");
    let all = errors_of(&text, &[]).join("\n");
    assert!(
        all.contains("`archive.access_key`: missing") && all.contains("`archive.secret_key`: missing"),
        "{all}"
    );
    let given = [
        ("KAIWA_ARCHIVE__ACCESS_KEY", "kaiwa"),
        ("KAIWA_ARCHIVE__SECRET_KEY", "sesame"),
    ];
    let config = NodeConfig::parse("t", &text, environment(&given)).unwrap();
    assert_eq!(config.archive.directory(Path::new("/data")), None);
    assert!(!format!("{config:?}").contains("sesame"));
    let all = errors_of(&format!("{SMALLEST}[archive]\nurl = \"gs://archive\"\n"), &[]).join("\n");
    assert!(all.contains("not a bucket or a directory"), "{all}");
}

#[test]
fn the_reference_document_is_up_to_date() {
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../../docs/reference/configuration.md");
    if std::env::var_os("KAIWA_UPDATE").is_some() {
        std::fs::write(&path, reference::document()).unwrap();
    }
    let written = std::fs::read_to_string(&path).unwrap_or_default();
    assert!(
        written == reference::document(),
        "docs/reference/configuration.md is out of date: run the test with KAIWA_UPDATE=1"
    );
}

#[test]
fn a_witness_needs_a_site_an_address_and_its_own_id() {
    let all = errors_of("[node]\nid = 1\n[site]\nwitness_id = 1\n", &[]).join("\n");
    for expected in ["`site.name`: missing", "`site.witness_address`: missing", "own ID"] {
        assert!(all.contains(expected), "missing: {expected}\nin:\n{all}");
    }
}

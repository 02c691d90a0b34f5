use std::collections::BTreeMap;

use clap::CommandFactory;

use super::*;
use protocol::status::{ShardBody, StatusBody, UpgradeBody, VersionsBody};

#[test]
fn the_commands_are_well_formed() {
    Cli::command().debug_assert();
}

#[test]
fn only_a_count_of_one_is_singular() {
    assert_eq!(
        [0, 1, 2].map(|count| counted(count, "file")),
        ["0 files", "1 file", "2 files"]
    );
}

#[test]
fn an_expired_certificate_exits_with_code_2() {
    assert_eq!(certificate(BETWEEN_NODES, Ok(0)).unwrap_err().exit_code(), 2);
}

#[test]
fn durations_are_parsed_and_invalid_arguments_are_rejected() {
    let parsed = Cli::try_parse_from(["kaiwa", "demo", "--duration", "1m30s", "--port-base", "9100"]).unwrap();
    let Command::Demo(args) = parsed.command else {
        panic!("{parsed:?}")
    };
    assert_eq!((args.run_time, args.port_base), (Some(Duration::from_secs(90)), 9100));
    for wrong in [
        vec!["kaiwa", "demo", "--duration", "soon"],
        vec!["kaiwa", "serve"],
        vec![
            "kaiwa", "token", "issue", "--tenant", "acme", "--role", "agent", "--sub", "a", "--kid", "k",
        ],
        vec!["kaiwa", "cluster", "init"],
    ] {
        assert!(Cli::try_parse_from(&wrong).is_err(), "{wrong:?}");
    }
}

#[test]
fn admin_key_is_redacted_in_debug_output() {
    let parsed = Cli::try_parse_from(["kaiwa", "cluster", "status", "--key", "sesame-sesame-sesame"]).unwrap();
    assert!(!format!("{parsed:?}").contains("sesame"), "{parsed:?}");
}

fn body(node: u64, digest: &str, digest_index: u64) -> StatusBody {
    let shard = ShardBody {
        shard: 1,
        role: if node == 1 { "leader" } else { "follower" }.to_owned(),
        term: 4,
        leader: Some(1),
        voters: vec![1, 2],
        learners: Vec::new(),
        last_index: 12,
        commit_index: 11,
        applied_index: 10,
        snapshot_index: 5,
        purged_index: 2,
        digest_index,
        digest: digest.to_owned(),
        version: 1,
        closed: None,
        pending: 0,
        lag: if node == 1 {
            BTreeMap::from([("2".to_owned(), 3)])
        } else {
            BTreeMap::new()
        },
    };
    StatusBody {
        node,
        cluster: Some("c0ffee".to_owned()),
        nodes: [(1, "10.0.0.1:7000"), (2, "10.0.0.2:7000")]
            .map(|(n, a)| (n.to_string(), a.to_owned()))
            .into(),
        public_urls: BTreeMap::from([("1".to_owned(), "http://one".to_owned())]),
        draining: vec![2],
        non_voting: Vec::new(),
        versions: BTreeMap::from([("1".to_owned(), VersionsBody { oldest: 1, newest: 2 })]),
        upgrade: Some(UpgradeBody {
            to: 2,
            due_s: Some(3_000),
        }),
        time_zones: None,
        shards: vec![shard],
        remote_shards: Vec::new(),
        catching_up: Vec::new(),
        repairing: Vec::new(),
        health: BTreeMap::new(),
        replicas: None,
        zones: BTreeMap::new(),
    }
}

#[test]
fn status_is_rendered_as_tables() {
    let text = status::render(&[body(1, "aa", 10), body(2, "aa", 10)]);
    let expected = "\
cluster  c0ffee

NODE  CLUSTER ADDRESS  PUBLIC ADDRESS  SUPPORTS  STATE
1     10.0.0.1:7000    http://one      1–2       up
2     10.0.0.2:7000    –               –         up, draining

SHARD  NODE  ROLE      LEADER  TERM  VERSION  VOTERS  LEARNERS  LAST  COMMITTED  APPLIED  SNAPSHOT  PURGED  PENDING  LAG  DIGEST
1      1     leader    1       4     1        1,2     –         12    11         10       5         2       0        2:3  aa@10
1      2     follower  1       4     1        1,2     –         12    11         10       5         2       0        –    aa@10

all nodes support version 2: it will be enabled automatically in 50 min, or when you run `kaiwa cluster upgrade`; you can roll back until then

replica digests match at equal log indexes";
    assert_eq!(text, expected, "\n{text}");
}

#[test]
fn status_shows_the_condition_of_each_node() {
    let mut status = body(1, "aa", 10);
    (status.versions).insert("2".to_owned(), VersionsBody { oldest: 1, newest: 2 });
    for (state, shards, reason, expected, problems) in [
        ("healthy", vec![], None, "healthy", 0),
        ("behind", vec![0, 1], None, "behind (shards 0 1)", 0),
        ("repairing", vec![1], None, "repairing (shard 1)", 1),
        ("closed", vec![1], Some("why"), "closed (shard 1: why)", 1),
        ("low_disk", vec![], None, "low disk", 1),
        ("down", vec![], None, "down", 1),
    ] {
        let (state, reason) = (state.to_owned(), reason.map(str::to_owned));
        let health = protocol::status::NodeHealthBody { state, shards, reason };
        status.health.insert("2".to_owned(), health);
        let text = status::render(std::slice::from_ref(&status));
        assert!(text.contains(&format!("  {expected}, draining\n")), "{text}");
        assert_eq!(
            status::problems(std::slice::from_ref(&status)).len(),
            problems,
            "{text}"
        );
    }
}

#[test]
fn only_voters_count_as_replicas() {
    let mut status = body(1, "aa", 10);
    status.nodes = (1..=5).map(|node| (node.to_string(), String::new())).collect();
    assert_eq!(status::placement(&status, Some(4)), "4 nodes");
    status.non_voting = vec![5];
    assert_eq!(
        [Some(3), Some(4), Some(5), None].map(|replicas| status::placement(&status, replicas)),
        [
            "3 voters and every non-voting node",
            "every node",
            "every node, because only voters count toward the 5 replicas and the cluster has 4",
            "every node",
        ]
    );
}

#[test]
fn digests_are_compared_only_at_the_same_index() {
    assert_eq!(status::differing(&[body(1, "aa", 10), body(2, "bb", 9)]), None);
    let words = status::differing(&[body(1, "aa", 10), body(2, "bb", 10)]).unwrap();
    assert!(
        words.contains("shard 1 at index 10") && words.contains("node 1 has aa"),
        "{words}"
    );
}

#[test]
fn status_check_lists_problems() {
    let mut well = body(1, "aa", 10);
    well.versions
        .insert("2".to_owned(), VersionsBody { oldest: 1, newest: 2 });
    assert_eq!(status::problems(std::slice::from_ref(&well)), Vec::<String>::new());
    let mut ill = well;
    ill.versions.remove("2");
    ill.shards[0].leader = None;
    let expected = ["node 2 is unreachable", "shard 1 has no leader confirmed by a quorum"];
    assert_eq!(status::problems(&[ill]), expected);
}

#[test]
fn status_names_nodes_that_are_unreachable_or_too_old() {
    let mut status = body(1, "aa", 10);
    let text = status::render(std::slice::from_ref(&status));
    assert!(text.contains("down, draining\n"), "{text}");

    (status.versions).insert("2".to_owned(), VersionsBody { oldest: 1, newest: 1 });
    assert_eq!(status::problems(std::slice::from_ref(&status)), Vec::<String>::new());
    status.shards[0].version = 2;
    let expected = "node 2 does not support log version 2, which can no longer be rolled back: upgrade that node";
    assert!(status::render(std::slice::from_ref(&status)).contains(expected));
    assert_eq!(status::problems(&[status]), [expected]);
}

#[test]
fn explain_prints_sentences_or_falls_back_to_the_summary() {
    let read = |json| serde_json::from_value::<explain::ExplainResponse>(json).unwrap();
    let old = serde_json::json!({
        "summary": "of 3 agents none could take it", "position": 2, "removed": [{"predicate": "skill:billing", "agents": 3}],
    });
    let lines = "of 3 agents none could take it\nqueue position: 2\n  skill:billing: excludes 3 agent(s)";
    assert_eq!(explain::render(&read(old), false), lines);
    let new = serde_json::json!({"summary": "s", "sentences": ["It waits.", "Nobody has billing."], "removed": []});
    assert_eq!(explain::render(&read(new), false), "It waits.\nNobody has billing.");
    let parsed = Cli::try_parse_from([
        "kaiwa",
        "explain",
        "conv_0000000000000000000000000000002a",
        "--agent",
        "aiko",
    ]);
    assert!(matches!(parsed.unwrap().command, Command::Explain(_)));
    assert!(Cli::try_parse_from(["kaiwa", "explain", "42"]).is_err());
}

/// Adds each option's environment variable to its help, because `clap_markdown` does not show it.
fn mention_environment(command: clap::Command) -> clap::Command {
    let mention = |arg: clap::Arg| {
        let (Some(variable), Some(help)) = (arg.get_env(), arg.get_long_help().or(arg.get_help())) else {
            return arg;
        };
        let help = format!("{help}\n\nEnvironment variable: `{}`", variable.to_string_lossy());
        arg.long_help(help)
    };
    command.mut_args(mention).mut_subcommands(mention_environment)
}

#[test]
fn the_cli_reference_page_is_up_to_date() {
    let title = "Command line\n\n<!-- Generated from the definitions in node/src/cli.rs. Do not edit. -->";
    let options = clap_markdown::MarkdownOptions::new()
        .title(title.to_owned())
        .show_table_of_contents(false)
        .show_footer(false);
    let markdown = clap_markdown::help_markdown_command_custom(&mention_environment(Cli::command()), &options);
    // As headings, "Options" and "Arguments" would clutter the site's navigation.
    let page = format!("{}\n", markdown.replace("###### ", "").trim_end());
    let path = std::path::Path::new(env!("CARGO_MANIFEST_DIR")).join("../docs/reference/cli.md");
    if std::env::var_os("KAIWA_UPDATE").is_some() {
        std::fs::write(&path, &page).unwrap();
    }
    assert!(
        std::fs::read_to_string(&path).unwrap_or_default() == page,
        "docs/reference/cli.md is out of date: run the test with KAIWA_UPDATE=1"
    );
}

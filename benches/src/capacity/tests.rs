use clap::Parser;
use local_cluster::Scrape;
use policy::tenant_file::{Existing, TenantFile};

use super::diagnosis::{Cause, diagnose};
use super::metrics::{Backlog, NodeUsage, Usage};
use super::report::Status;
use super::*;
use crate::run::record::Summary;

fn arguments(line: &str) -> CapacityArgs {
    let words = ["kaiwa-bench", "capacity"].into_iter().chain(line.split_whitespace());
    match crate::Cli::try_parse_from(words).unwrap().command {
        crate::Command::Capacity(args) => args,
        other => panic!("unexpected command {other:?}"),
    }
}

fn objective() -> Vec<Limit> {
    ["p99<100ms", "search.p99<2s"]
        .map(|text| mix::parse_limit(text).unwrap())
        .to_vec()
}

fn latency(p99_ms: f64) -> Summary {
    Summary {
        count: 1_000,
        p50_ms: 2.0,
        p99_ms,
        ..Summary::default()
    }
}

/// Returns a judged trial on three lightly loaded nodes, of which the first leads.
fn measured(chat_p99_ms: f64, change: impl FnOnce(&mut Trial)) -> Trial {
    let node = |number: u32| NodeUsage {
        name: format!("node{number}"),
        is_leader: number == 0,
        cpu: 1.0,
        ..NodeUsage::default()
    };
    let mut trial = Trial {
        sent: 10_000,
        latencies: [("chat", latency(chat_p99_ms))].into(),
        usage: Usage {
            nodes: (0..3).map(node).collect(),
            node_cores: Some(4),
            machine_cores: 4.0,
            ..Usage::default()
        },
        ..Trial::default()
    };
    change(&mut trial);
    trial.judge(&objective());
    trial
}

fn cause(chat_p99_ms: f64, change: impl FnOnce(&mut Trial)) -> Cause {
    let trial = measured(chat_p99_ms, change);
    assert!(!trial.passed());
    diagnose(&[&trial], &objective()).cause
}

/// Searches a cluster that saturates above `limit`, for at most `trials_max` trials.
fn searched(line: &str, limit: f64, trials_max: usize, overload: fn(&mut Trial)) -> CapacityReport {
    let args = arguments(line);
    let (mut search, mut trials) = (args.search(), Vec::new());
    while search.ended().is_none() && trials.len() < trials_max {
        let rate = search.next;
        let trial = if rate > limit {
            measured(200.0, overload)
        } else {
            measured(10.0, |_| {})
        };
        search.learn(trial.passed());
        trials.push(Trial { rate, ..trial });
    }
    let stopped = search.ended().is_none().then(|| "<script>".to_owned());
    let environment = environment::describe(None, None, Vec::new(), String::new());
    CapacityReport::new(args.workload().unwrap(), &search, trials, stopped, environment)
}

#[test]
fn weights_are_validated_and_normalized() {
    assert_eq!(
        Mix::parse("search=1, chat=3,email=0").unwrap().to_string(),
        "75.0% chat, 25.0% search"
    );
    for invalid in ["", "chat", "chat=0", "chat=-1", "chat=inf", "fax=1", "chat=1,chat=2"] {
        assert!(Mix::parse(invalid).is_err(), "{invalid}");
    }
    assert!(arguments("--mix search=1 --slo p99<1s").workload().is_err());
}

#[test]
fn email_to_an_existing_cluster_needs_lmtp() {
    let workload = |more: &str| arguments(&format!("--target http://a:1 --admin http://a:2 --key k {more}")).workload();
    assert!(!workload("").unwrap().mix.produces("email"));
    assert!(workload("--lmtp 127.0.0.1:24").unwrap().mix.produces("email"));
    assert!(workload("--mix email=1").is_err());
}

#[test]
fn the_tenant_has_enough_agents() {
    let text = TestTenant::new("bench").file(9, &"0123456789abcdef".repeat(4));
    let file = TenantFile::parse("test", &text, []).unwrap();
    assert_eq!(
        file.plan(&Existing::default()).unwrap().agents.len(),
        3 + requests::SUPERVISORS
    );
}

#[test]
fn usage_excludes_other_shards_and_tenants_and_restarted_nodes() {
    let before = Scrape::parse("process_cpu_seconds_total 10");
    let after = Scrape::parse(
        "process_cpu_seconds_total 30\n\
         kaiwa_raft_apply_duration_seconds_sum{shard=\"1\"} 5\n\
         kaiwa_raft_apply_duration_seconds_sum{shard=\"11\"} 9\n\
         kaiwa_index_lag_seconds{tenant=\"bench\"} 7\n\
         kaiwa_index_lag_seconds{tenant=\"shop\"} 90",
    );
    let node = NodeUsage::new("a", &[&before, &after], 10.0, "bench", 1).unwrap();
    assert_eq!((node.cpu, node.apply_busy, node.index_lag_s.last), (2.0, 0.5, 7.0));
    assert!(NodeUsage::new("a", &[&after, &before], 10.0, "bench", 1).is_none());
}

#[test]
fn a_saturated_resource_is_named() {
    let slow = |change: fn(&mut NodeUsage)| cause(200.0, |trial| change(&mut trial.usage.nodes[0]));
    assert_eq!(slow(|node| node.cpu = 3.8), Cause::Cpu);
    assert_eq!(slow(|node| node.apply_busy = 0.9), Cause::Apply);
    assert_eq!(slow(|node| node.fsync_p99_ms = 150.0), Cause::Disk);
    assert_eq!(slow(|node| node.peer_rtt_p50_ms = 150.0), Cause::Network);
    assert_eq!(slow(|node| node.leader_changes = 1.0), Cause::LeaderChanges);
    let slow_search = |trial: &mut Trial| {
        trial.latencies.insert("search", latency(3_000.0));
        trial.usage.nodes[1].index_query_p99_ms = 2_500.0;
    };
    assert_eq!(cause(10.0, slow_search), Cause::IndexQueries);
}

#[test]
fn only_the_generators_rejections_indicate_a_rate_limit() {
    assert_eq!(
        cause(10.0, |trial| trial.add_errors("rate_limited", 50)),
        Cause::RateLimit
    );
    assert_eq!(
        cause(10.0, |trial| trial.add_errors("overloaded", 50)),
        Cause::Undetermined
    );
    assert_eq!(
        cause(200.0, |trial| trial.usage.nodes[0].rate_limited = 50.0),
        Cause::Undetermined
    );
}

#[test]
fn growing_backlogs_fail_a_fast_trial() {
    let index =
        |lowest: f64, last: f64| move |trial: &mut Trial| trial.usage.nodes[1].index_lag_s = Backlog { lowest, last };
    assert_eq!(cause(10.0, index(0.0, 12.0)), Cause::IndexLag);
    assert!(measured(10.0, index(12.0, 12.0)).passed());
    let archive = |last: f64| move |trial: &mut Trial| trial.usage.nodes[0].unsealed_conversations.last = last;
    assert_eq!(cause(10.0, archive(100_000.0)), Cause::ArchiveLag);
    assert!(measured(10.0, archive(3_000.0)).passed());
}

#[test]
fn a_full_shared_machine_is_attributed_by_cpu_share() {
    for (node_cpu, generator_cpu, expected) in [
        (1.2, 0.3, Cause::Cpu),
        (0.4, 2.7, Cause::Generator),
        (0.5, 0.3, Cause::OtherProcesses),
    ] {
        let found = cause(200.0, |trial| {
            trial.generator_lag_ms = 80.0;
            trial.usage.is_colocated = true;
            trial.usage.machine_cpu = 4.0;
            trial.usage.generator_cpu = generator_cpu;
            trial.usage.nodes.iter_mut().for_each(|node| node.cpu = node_cpu);
        });
        assert_eq!(found, expected);
    }
}

#[test]
fn missing_or_inconsistent_evidence_is_undetermined() {
    assert_eq!(cause(200.0, |trial| trial.usage.nodes.clear()), Cause::Undetermined);
    assert_eq!(
        cause(200.0, |trial| trial.usage.nodes[2].fsync_p99_ms = 150.0),
        Cause::Undetermined
    );
    let busy = measured(200.0, |trial| trial.usage.nodes[0].cpu = 4.0);
    let found = diagnose(&[&busy, &measured(200.0, |_| {})], &objective());
    assert_eq!((found.cause, found.also_observed.len()), (Cause::Undetermined, 1));
}

#[test]
fn a_report_states_the_capacity_with_its_evidence() {
    let report = searched("", 800.0, 100, |trial| trial.usage.nodes[0].cpu = 3.9);
    let json = serde_json::to_value(&report).unwrap();
    assert_eq!(json["status"], "confirmed");
    assert_eq!(json["capacity"], 800.0);
    assert_eq!(json["bottleneck"]["cause"], "cpu");
    let page = html::page(&report).unwrap();
    for expected in [
        "3 of 3 trials passed at 800/s",
        "node0 used 3.90 of 4 cores",
        "<svg",
        "<circle",
    ] {
        assert!(page.contains(expected), "{expected}");
    }
}

#[test]
fn every_other_ending_has_a_qualified_and_self_contained_page() {
    let lagging = searched("", 800.0, 100, |trial| trial.generator_lag_ms = 90.0);
    for (report, status, headline) in [
        (lagging, Status::GeneratorLimited, "At least 800"),
        (
            searched("--max-rate 300", 800.0, 100, |_| {}),
            Status::MaxRateReached,
            "At least 300",
        ),
        (searched("", 0.0, 100, |_| {}), Status::NotMet, "No load passed"),
        (
            searched("", 800.0, 1, |_| {}),
            Status::Incomplete,
            "200 operations/s, unconfirmed",
        ),
    ] {
        let page = html::page(&report).unwrap();
        assert_eq!(report.status, status);
        assert!(page.contains(headline), "{headline}");
        for unexpected in ["<script", "src=", "href=", "NaN"] {
            assert!(!page.contains(unexpected), "{unexpected}");
        }
    }
}

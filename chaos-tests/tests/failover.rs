//! Tests that no data is lost when nodes crash during 200 active conversations. The test sends SIGKILL to the leader,
//! then to another node, and then to all nodes.

use std::time::Duration;

use anyhow::Result;
use chaos_tests::clients::Clients;
use chaos_tests::oracle;
use chaos_tests::world::World;

/// The text of the metrics documentation, which lists every metric and whether a node exports it immediately at
/// startup.
const METRICS: &str = include_str!("../../docs/reference/metrics.md");

const CUSTOMERS: usize = 200;
const AGENTS: usize = 45;
const CONCURRENT: u16 = 6;
/// How long a killed node stays down. This is long enough for a failover and for offers and wrap-ups to expire.
const AWAY: Duration = Duration::from_secs(4);
/// How long traffic continues after a node has restarted.
const AFTER: Duration = Duration::from_secs(2);

#[tokio::test(flavor = "multi_thread")]
async fn nothing_is_lost_when_nodes_are_killed() -> Result<()> {
    let _alone = super::alone().await;
    let mut world = World::start(3, AGENTS, CONCURRENT).await?;
    let clients = Clients::start(&world, CUSTOMERS);
    clients.wait_until_owned(CUSTOMERS * 3 / 4).await?;

    let leader = world.leader().await?;
    let mut longest_pause = Duration::ZERO;
    let other = world.cluster.ids().into_iter().find(|id| *id != leader);
    for (round, node) in [leader].into_iter().chain(other).enumerate() {
        clients.client_log.lock().await.watch_pause();
        world.cluster.kill(node)?;
        tokio::time::sleep(AWAY).await;
        world.cluster.start_node(node)?;
        world.cluster.wait_ready(Duration::from_secs(60)).await?;
        tokio::time::sleep(AFTER).await;
        let pause = clients.client_log.lock().await.longest_pause;
        eprintln!("round {round}: node {node} killed; longest time without any acknowledgment {pause:?}");
        longest_pause = longest_pause.max(pause);
    }

    clients.client_log.lock().await.watch_pause();
    world.cluster.kill_all()?;
    for id in world.cluster.ids() {
        world.cluster.start_node(id)?;
    }
    world.cluster.wait_ready(Duration::from_secs(60)).await?;
    tokio::time::sleep(AFTER + AWAY).await;
    let pause = clients.client_log.lock().await.longest_pause;
    eprintln!("all nodes killed; longest time without any acknowledgment {pause:?}");
    longest_pause = longest_pause.max(pause);

    assert!(
        clients.fall_silent(Duration::from_secs(60)).await,
        "some commands were still pending after 60 s"
    );
    clients.wait_until_offers_ended().await?;
    world.wait_quiet(Duration::from_secs(60)).await?;
    world.wait_equal(Duration::from_secs(60)).await?;
    let verdict = oracle::check(&mut world, &clients.client_log, longest_pause).await?;
    eprintln!("{verdict:?}");
    assert!(verdict.messages > 2_000, "too few messages were sent: {verdict:?}");
    assert!(verdict.offers.1 > 0, "no offer expired: {verdict:?}");
    assert!(verdict.wrap_ups > 0, "no wrap-up ended: {verdict:?}");
    assert_documented_metrics_exported(&world).await
}

/// Prefixes of the metrics that have no value here: their features are unused, and wait estimates need more time.
const NOT_EXERCISED: &[&str] = &[
    "kaiwa_address_index_backfilled_total",
    "kaiwa_analytics_export",
    "kaiwa_article_search",
    "kaiwa_automation_",
    "kaiwa_backup_last_run_timestamp_seconds",
    "kaiwa_channel_failing",
    "kaiwa_embedded_texts_total",
    "kaiwa_embedding_",
    "kaiwa_erasures_total",
    "kaiwa_estimate_coverage_ratio",
    "kaiwa_expensive_requests_total",
    "kaiwa_external_events_total",
    "kaiwa_fallback_requests_total",
    "kaiwa_log_archive_",
    "kaiwa_mailbox_failing",
    "kaiwa_quality_",
    "kaiwa_raft_catch_up_resumptions_total",
    "kaiwa_raft_catch_up_sent_bytes_total",
    "kaiwa_raft_log_holds_abandoned_total",
    "kaiwa_retention_",
    "kaiwa_site_",
    "kaiwa_sla_results_total",
    "kaiwa_speech_request_seconds",
    "kaiwa_stream_lag_seconds",
    "kaiwa_tenant_move_pause_seconds",
    "kaiwa_tenant_throttle_limit",
    "kaiwa_voice_",
    "kaiwa_watches",
    "kaiwa_webhook_lag_seconds",
    "kaiwa_workforce_job_duration_seconds",
    "kaiwa_wrapping_key_info",
];

/// Checks that the documented metrics are exported by at least one node. An alert on a metric that is never exported
/// would never fire.
async fn assert_documented_metrics_exported(world: &World) -> Result<()> {
    let mut scrapes = Vec::new();
    for id in world.cluster.ids() {
        scrapes.push(world.cluster.metrics(id).await?);
    }
    let rows = METRICS.lines().filter(|line| line.starts_with("| `kaiwa_"));
    let names: Vec<&str> = rows
        .filter(|row| !row.contains("| at startup |"))
        .filter_map(|row| row.split('`').nth(1))
        .collect();
    anyhow::ensure!(
        names.len() > 50,
        "too few metric names were parsed from docs/reference/metrics.md"
    );
    let missing: Vec<&str> = names
        .into_iter()
        .filter(|name| !NOT_EXERCISED.iter().any(|prefix| name.starts_with(prefix)))
        .filter(|name| !scrapes.iter().any(|scrape| scrape.has(name)))
        .collect();
    anyhow::ensure!(
        missing.is_empty(),
        "documented metrics were never exported: {missing:?}"
    );
    Ok(())
}

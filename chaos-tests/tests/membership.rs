//! Tests that no data is lost when a fourth node joins the cluster and the first node is removed while clients are
//! chatting.

use std::process::Command;
use std::time::Duration;

use anyhow::{Result, ensure};
use chaos_tests::clients::Clients;
use chaos_tests::oracle;
use chaos_tests::world::{World, kaiwa};

#[tokio::test(flavor = "multi_thread")]
async fn a_fourth_node_joins_and_the_first_leaves_under_traffic() -> Result<()> {
    let _alone = super::alone().await;
    let mut world = World::start(3, 12, 5).await?;
    let clients = Clients::start(&world, 40);
    clients.wait_until_owned(30).await?;

    world.cluster.prepare(4)?;
    world.cluster.start_node(4)?;
    world.cluster.wait_live(Duration::from_secs(30)).await?;
    let address = world.cluster.cluster_address(4)?.to_string();
    cluster_command(&world, 2, &["add-node", "4", &address])?;
    world.cluster.wait_ready(Duration::from_secs(60)).await?;
    tokio::time::sleep(Duration::from_secs(2)).await;

    cluster_command(&world, 2, &["remove-node", "1"])?;
    world.cluster.stop(1).await?;
    tokio::time::sleep(Duration::from_secs(4)).await;
    let status = cluster_command(&world, 4, &["status"])?;
    eprintln!("{status}");

    assert!(
        clients.fall_silent(Duration::from_secs(60)).await,
        "some commands were still pending after 60 s"
    );
    clients.wait_until_offers_ended().await?;
    world.wait_quiet(Duration::from_secs(60)).await?;
    world.wait_equal(Duration::from_secs(60)).await?;
    for shard in world.cluster.status(4).await?.shards {
        ensure!(
            shard.voters == [2, 3, 4],
            "shard {} has the voters {:?}",
            shard.shard,
            shard.voters
        );
    }
    let verdict = oracle::check(&mut world, &clients.client_log, Duration::from_secs(5)).await?;
    eprintln!("{verdict:?}");
    assert!(verdict.messages > 200, "too few messages were sent: {verdict:?}");
    Ok(())
}

/// Runs `kaiwa cluster` with `arguments` against a node, and returns its stdout.
fn cluster_command(world: &World, node: u64, arguments: &[&str]) -> Result<String> {
    let output = Command::new(kaiwa())
        .arg("cluster")
        .args(arguments)
        .args([
            "--admin",
            &world.cluster.admin_url(node)?,
            "--key",
            world.cluster.admin_key(),
        ])
        .output()?;
    let stdout = String::from_utf8_lossy(&output.stdout).into_owned();
    ensure!(
        output.status.success(),
        "{arguments:?}: {stdout}{}",
        String::from_utf8_lossy(&output.stderr)
    );
    Ok(stdout)
}

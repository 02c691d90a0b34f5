//! Tests of how permission changes affect open connections.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};

use routing::command::Command;
use routing::ids::AgentId;
use routing::settings::{AgentSettings, Membership};
use serde_json::json;

use super::sockets::Raw;
use super::world::{SUPERVISOR, World, serve};
use crate::websocket::GatewaySettings;

/// Connects with `token`, applies `change`, and returns the resulting close code and reason.
async fn ends(token: &str, change: impl Fn(&Arc<World>)) -> (u16, String) {
    let world = World::new(2);
    let node = serve(&world, 1, GatewaySettings::default()).await;
    let mut raw = Raw::greeted(node, token, 1).await;
    change(&world);
    let changed = Instant::now();
    let ended = raw.closed().await;
    assert!(changed.elapsed() < Duration::from_secs(5), "{:?}", changed.elapsed());
    ended
}

#[tokio::test]
async fn revoked_access_closes_socket_with_1008() {
    let over = (1008, "access_ended".to_owned());
    let supervisor = format!("supervisor:{}", { SUPERVISOR.0 });
    let demoted = ends(&supervisor, |world| {
        let settings = AgentSettings {
            role: "agent".to_owned(),
            ..world.settings(SUPERVISOR)
        };
        let agent = SUPERVISOR;
        world.set(Command::PutAgent { agent, settings });
    });
    assert_eq!(demoted.await, over);
    let removed = ends("agent:2", |world| world.set(Command::RemoveAgent { agent: AgentId(2) }));
    assert_eq!(removed.await, over);
    let without_key = ends("customer:ann", |world| {
        world.no_key.store(true, Ordering::Relaxed);
        world.rights.grow();
    });
    assert_eq!(without_key.await, over);
    let name_reused = ends("agent:agent1", |world| {
        for (agent, name) in [(AgentId(1), "gone"), (AgentId(2), "agent1")] {
            let name = name.to_owned();
            let settings = AgentSettings {
                name,
                ..world.settings(agent)
            };
            world.set(Command::PutAgent { agent, settings });
        }
    });
    assert_eq!(name_reused.await, over, "agent 1's connection must not pass to agent 2");
}

#[tokio::test]
async fn blocking_a_customer_closes_their_idle_socket() {
    let world = World::new(1);
    let settings = GatewaySettings {
        idle: Duration::from_secs(4),
        ..GatewaySettings::default()
    };
    let node = serve(&world, 1, settings).await;
    let mut ann = Raw::greeted(node, "customer:ann", 1).await;
    world.blocked.store(true, Ordering::Relaxed);
    assert_eq!(ann.closed().await, (1008, "access_ended".to_owned()));
}

#[tokio::test]
async fn leaving_a_queue_ends_subscriptions_but_keeps_connection() {
    let world = World::new(2);
    let node = serve(&world, 1, GatewaySettings::default()).await;
    let mut ann = Raw::greeted(node, "customer:ann", 1).await;
    ann.send(json!({"v": 1, "id": 1, "type": "start", "number": 1, "message": {"text": "hello"}}))
        .await;
    let conversation = ann.frame("ack").await["conversation"].clone();
    let mut agent = Raw::greeted(node, "agent:2", 1).await;
    agent
        .send(json!({"v": 1, "id": 1, "type": "follow", "conversation": conversation}))
        .await;
    agent.frame("conversation").await;
    let settings = AgentSettings {
        queues: Membership::plain([]),
        ..world.settings(AgentId(2))
    };
    let agent_2 = AgentId(2);
    world.set(Command::PutAgent {
        agent: agent_2,
        settings,
    });
    assert_eq!(agent.frame("following_ended").await["conversation"], conversation);
    agent.send(json!({"v": 1, "id": 2, "type": "ping"})).await;
    agent.frame("pong").await;
}

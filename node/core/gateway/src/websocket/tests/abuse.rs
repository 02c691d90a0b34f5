//! Tests of the budgets and the block list on WebSockets.

use std::net::SocketAddr;
use std::sync::atomic::Ordering;

use runtime::budgets::Budgets;
use runtime::config::{AbuseSettings, settings};
use serde_json::{Value, json};

use super::sockets::Raw;
use super::world::{World, serve};
use crate::websocket::GatewaySettings;

/// Returns settings without any budget but those that `limit` sets.
pub(super) fn limited(limit: impl FnOnce(&mut AbuseSettings)) -> GatewaySettings {
    let mut config = settings::blank();
    limit(&mut config.abuse);
    GatewaySettings {
        budgets: Budgets::new(&config),
        ..GatewaySettings::default()
    }
}

pub(super) fn visitor(number: u8) -> String {
    format!("customer:visitor-{number:020x}")
}

pub(super) fn start() -> Value {
    json!({"v": 1, "id": 1, "type": "start", "number": 1, "message": {"text": "hello"}})
}

async fn handshake_error(node: SocketAddr, token: &str) -> Value {
    let mut raw = Raw::open(node).await;
    raw.send(json!({"v": 1, "type": "hello", "token": token, "instance": 9}))
        .await;
    raw.frame("error").await["code"].take()
}

#[tokio::test]
async fn visitors_of_one_address_share_budgets() {
    let world = World::new(1);
    let settings = limited(|abuse| {
        abuse.conversations_per_hour.address = 1;
        abuse.message_kib_per_hour.address = 1;
        abuse.connections.address = 2;
    });
    let node = serve(&world, 1, settings).await;
    let mut first = Raw::greeted(node, &visitor(1), 1).await;
    first.send(start()).await;
    let conversation = first.frame("ack").await["conversation"].take();
    let message = json!({"type": "message", "number": 2, "conversation": conversation, "body": {"text": "more"}});
    assert_eq!(first.refused(message, 2).await, "rate_limited");

    let mut second = Raw::greeted(node, &visitor(2), 1).await;
    assert_eq!(
        second.refused(json!({"type": "start", "number": 1}), 1).await,
        "rate_limited"
    );
    assert_eq!(handshake_error(node, &visitor(3)).await, "too_many_connections");

    let mut signed_in = Raw::greeted(node, "customer:ann", 1).await;
    signed_in.send(start()).await;
    signed_in.frame("ack").await;
}

#[tokio::test]
async fn a_blocked_customer_can_neither_send_commands_nor_connect() {
    let world = World::new(1);
    let node = serve(&world, 1, GatewaySettings::default()).await;
    let mut ann = Raw::greeted(node, "customer:ann", 1).await;
    world.blocked.store(true, Ordering::Relaxed);
    assert_eq!(ann.refused(start(), 1).await, "blocked");
    assert_eq!(handshake_error(node, "customer:ann").await, "blocked");
}

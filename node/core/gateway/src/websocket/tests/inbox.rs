//! Tests of inbox notifications and the activity of viewers.

use serde_json::{Value, json};

use super::sockets::Raw;
use super::world::{World, serve};
use crate::websocket::GatewaySettings;

async fn start(customer: &mut Raw) -> Value {
    customer
        .send(json!({"v": 1, "type": "start", "number": 1, "message": {"text": "hello"}}))
        .await;
    customer.frame("entry").await["conversation"].take()
}

#[tokio::test]
async fn staff_are_told_of_changes_made_through_another_node() {
    let world = World::new(2);
    let node = serve(&world, 1, GatewaySettings::default()).await;
    let mut watchers = Vec::new();
    for token in ["agent:1", "agent:2"] {
        let mut agent = Raw::greeted(node, token, 7).await;
        agent.send(json!({"v": 1, "type": "watch_inbox"})).await;
        agent.frame("ack").await;
        assert_eq!(agent.frame("inbox_changed").await["settings"], true);
        watchers.push(agent);
    }
    let mut ann = Raw::greeted(serve(&world, 2, GatewaySettings::default()).await, "customer:ann", 7).await;
    assert_eq!(ann.refused(json!({"type": "watch_inbox"}), 1).await, "forbidden");
    start(&mut ann).await;
    for agent in &mut watchers {
        let changed = agent.frame("inbox_changed").await;
        assert_eq!(
            json!([changed["conversations"], changed["settings"]]),
            json!([true, false])
        );
    }

    // The watcher that started the polling leaves.
    drop(watchers.remove(0));
    world.rights.grow();
    assert_eq!(watchers[0].frame("inbox_changed").await["settings"], true);
}

#[tokio::test]
async fn viewing_reaches_only_other_staff() {
    let world = World::new(2);
    let node = serve(&world, 1, GatewaySettings::default()).await;
    let mut ann = Raw::greeted(node, "customer:ann", 7).await;
    let conversation = start(&mut ann).await;
    let viewing = json!({"v": 1, "type": "viewing", "conversation": conversation, "activity": "noting"});
    assert_eq!(ann.refused(viewing.clone(), 1).await, "forbidden");
    let (mut sender, mut colleague) = (
        Raw::greeted(node, "agent:1", 7).await,
        Raw::greeted(node, "agent:2", 7).await,
    );
    assert_eq!(sender.refused(viewing.clone(), 1).await, "not_following");
    for agent in [&mut sender, &mut colleague] {
        agent
            .send(json!({"v": 1, "type": "follow", "conversation": conversation, "cursor": 0}))
            .await;
        agent.frame("entry").await;
    }
    sender.send(viewing).await;
    assert_eq!(colleague.frame("viewing").await["activity"], "noting");

    // Pushes arrive in order, so a leaked frame would precede this message.
    ann.send(json!({"v": 1, "type": "message", "number": 2, "conversation": conversation, "body": {"text": "bye"}}))
        .await;
    for socket in [&mut ann, &mut sender] {
        let frames = socket.until(|frame| frame["type"] == "entry").await;
        assert!(frames.iter().all(|frame| frame["type"] != "viewing"), "{frames:?}");
    }
}

//! Counts what idle and waiting connections cost, and checks that events still reach them in time.
//!
//! The connections run on pipes in paused time, so every count and delay is exact.

use std::net::Ipv4Addr;
use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::time::Duration;

use engine::service::abuse::Client;
use futures::future::Either;
use parking_lot::Mutex;
use routing::command::Command;
use routing::ids::AgentId;
use routing::settings::AgentSettings;
use runtime::shutdown::{Shutdown, ShutdownSignal};
use serde_json::{Value, json};
use tokio::time::sleep;

use super::abuse::start;
use super::world::{Node, World};
use crate::websocket::pipe::{Pipe, PipeSocket};
use crate::websocket::socket::Socket;
use crate::websocket::{Gateway, GatewaySettings};

/// Long enough for all tasks to become idle, and shorter than every timer of a connection.
const MOMENT: Duration = Duration::from_millis(1);
const SECOND: Duration = Duration::from_secs(1);

struct Scene {
    world: Arc<World>,
    gateway: Arc<Gateway>,
    shutdown: Shutdown,
}

/// A web page that answers pings.
struct Page {
    pipe: Arc<Pipe>,
    sent: tokio::sync::Mutex<u64>,
    /// How often the connection's task was polled.
    polls: AtomicU64,
    frames: Mutex<Vec<Value>>,
    close_reason: Mutex<Option<String>>,
}

impl Scene {
    fn new() -> Self {
        let world = World::new(2);
        Self {
            gateway: Gateway::new(Node::new(&world, 1), GatewaySettings::default()),
            world,
            shutdown: Shutdown::default(),
        }
    }

    async fn open(&self, token: &str) -> Arc<Page> {
        let page = Arc::new(Page {
            pipe: Pipe::new(&json!({"v": 1, "type": "hello", "token": token, "instance": 1}).to_string()),
            sent: Default::default(),
            polls: AtomicU64::new(0),
            frames: Mutex::default(),
            close_reason: Mutex::default(),
        });
        let socket = Socket::new(
            Arc::clone(&self.gateway),
            Either::Right(PipeSocket::new(Arc::clone(&page.pipe), ())),
            None,
            ShutdownSignal::new(Some(&self.shutdown)),
            Client::new(Default::default(), Ipv4Addr::LOCALHOST.into()),
        );
        let session = socket.authenticate(None, self.gateway.admission.place(None)).await;
        let (session, counted) = (session.expect("the token is valid"), Arc::clone(&page));
        runtime::task::spawn(async move {
            let mut session = pin!(session);
            let poll = std::future::poll_fn(|context| {
                counted.polls.fetch_add(1, Relaxed);
                session.as_mut().poll(context)
            });
            poll.await;
        });
        runtime::task::spawn(Arc::clone(&page).receive());
        sleep(MOMENT).await;
        page
    }

    /// Opens `count` connections of customers who each start a conversation, one after another.
    async fn queue(&self, count: usize) -> Vec<Arc<Page>> {
        let mut pages = Vec::new();
        for number in 0..count {
            let page = self.open(&format!("customer:c{number}")).await;
            page.send(start()).await;
            pages.push(page);
        }
        pages
    }
}

impl Page {
    async fn receive(self: Arc<Self>) {
        let mut cursor = 0;
        while let Ok(batch) = self.pipe.receive(0, cursor, 3_600 * SECOND).await {
            cursor = batch.cursor;
            if let Some((_, reason)) = batch.closed {
                *self.close_reason.lock() = Some(reason);
                return;
            }
            for frame in batch.frames {
                let frame: Value = serde_json::from_str(&frame).unwrap();
                let is_ping = frame["type"] == "ping";
                self.frames.lock().push(frame);
                if is_ping {
                    self.send(json!({"v": 1, "type": "pong"})).await;
                }
            }
        }
    }

    async fn send(&self, frame: Value) {
        let mut sent = self.sent.lock().await;
        self.pipe.send(*sent, vec![frame.to_string()], false).await.unwrap();
        *sent += 1;
        sleep(MOMENT).await;
    }

    /// Returns `field` of each frame of type `kind` so far.
    fn all(&self, kind: &str, field: &str) -> Vec<Value> {
        let frames = self.frames.lock();
        let wanted = frames.iter().filter(|frame| frame["type"] == kind);
        wanted.map(|frame| frame[field].clone()).collect()
    }

    async fn leave_queue(&self) {
        let conversation = self.all("ack", "conversation").remove(0);
        self.send(json!({"v": 1, "id": 2, "type": "close", "number": 2, "conversation": conversation}))
            .await;
    }

    /// Signs in, accepts the offer that follows, and returns the conversation.
    async fn accept(&self) -> Value {
        self.send(json!({"v": 1, "id": 1, "type": "sign_in", "number": 1}))
            .await;
        let [conversation, epoch] = ["conversation", "epoch"].map(|field| self.all("offered", field).remove(0));
        self.send(
            json!({"v": 1, "id": 2, "type": "accept", "number": 2, "conversation": conversation, "epoch": epoch}),
        )
        .await;
        conversation
    }

    fn close_reason(&self) -> Option<String> {
        self.close_reason.lock().clone()
    }
}

#[tokio::test(start_paused = true)]
async fn an_idle_socket_wakes_only_to_send_a_ping_and_read_its_answer() {
    let scene = Scene::new();
    let mut pages = scene.queue(1).await;
    pages.extend([scene.open("customer:bob").await, scene.open("agent:1").await]);
    pages.iter().for_each(|page| page.polls.store(0, Relaxed));
    sleep(122 * SECOND).await;
    for page in pages {
        assert_eq!(page.all("ping", "v").len(), 30, "one every 4 seconds");
        assert_eq!(page.polls.load(Relaxed), 2 * 30);
    }
}

#[tokio::test(start_paused = true)]
async fn a_change_wakes_only_the_sockets_that_it_affects() {
    let scene = Scene::new();
    let affected = scene.open("agent:1").await;
    let others = [scene.open("agent:2").await, scene.open("customer:bob").await];
    let agent = AgentId(1);
    let settings = AgentSettings {
        name: "renamed".to_owned(),
        ..scene.world.settings(agent)
    };
    others.iter().for_each(|page| page.polls.store(0, Relaxed));
    affected.polls.store(0, Relaxed);
    scene.world.set(Command::PutAgent { agent, settings });
    sleep(SECOND).await;
    assert!(affected.polls.swap(0, Relaxed) > 0);

    // Another person signs out. The renamed agent is up to date again.
    scene.world.rights.revoke();
    sleep(SECOND).await;
    assert_eq!((affected.polls.load(Relaxed), affected.close_reason()), (0, None));

    scene.world.set(Command::RemoveAgent { agent });
    sleep(SECOND).await;
    assert_eq!(affected.close_reason().as_deref(), Some("access_ended"));
    assert_eq!(others.map(|page| page.polls.load(Relaxed)), [0, 0]);
}

#[tokio::test(start_paused = true)]
async fn idle_sockets_close_within_a_second_of_a_revocation_promotion_or_shutdown() {
    for reason in ["access_ended", "site_promoted", "draining"] {
        let scene = Scene::new();
        let pages = [scene.open("agent:1").await, scene.open("customer:bob").await];
        match reason {
            "access_ended" => {
                scene.world.no_key.store(true, Relaxed);
                scene.world.rights.revoke();
            }
            "site_promoted" => scene.world.timeline.store(1, Relaxed),
            _ => {
                let shutdown = scene.shutdown.clone();
                runtime::task::spawn(async move { shutdown.close_sockets().await });
            }
        }
        sleep(SECOND).await;
        for page in pages {
            assert_eq!(page.close_reason().as_deref(), Some(reason));
        }
    }
}

#[tokio::test(start_paused = true)]
async fn waiting_customers_share_requests_and_cause_no_read_barrier() {
    let scene = Scene::new();
    let pages = scene.queue(50).await;
    for (page, position) in pages.iter().zip(1..) {
        assert_eq!(page.all("waiting", "position"), [position], "it arrives at once");
    }
    pages[24].leave_queue().await;
    scene.world.barriers.store(0, Relaxed);
    scene.world.position_batches.store(0, Relaxed);
    // This includes several checks of the block list.
    sleep(62 * SECOND).await;
    assert_eq!(scene.world.barriers.load(Relaxed), 0);
    assert_eq!(scene.world.position_batches.load(Relaxed), 12, "one every 5 seconds");
    for (page, first) in pages.iter().zip(1..) {
        let changes = if first > 25 {
            vec![first, first - 1]
        } else {
            vec![first]
        };
        assert_eq!(page.all("waiting", "position"), changes);
    }
}

#[tokio::test(start_paused = true)]
async fn positions_continue_after_a_failover_and_during_an_upgrade() {
    for is_upgrading in [false, true] {
        let scene = Scene::new();
        scene.world.is_upgrading.store(is_upgrading, Relaxed);
        let pages = scene.queue(2).await;
        pages[0].leave_queue().await;
        scene.world.leaderless.store(true, Relaxed);
        sleep(10 * SECOND + 500 * MOMENT).await;
        assert_eq!(pages[1].all("waiting", "position"), [2]);
        scene.world.leaderless.store(false, Relaxed);
        sleep(SECOND).await;
        assert_eq!(pages[1].all("waiting", "position"), [2, 1]);
        assert_eq!(scene.world.position_batches.load(Relaxed) == 0, is_upgrading);

        pages[1].leave_queue().await;
        scene.world.position_batches.store(0, Relaxed);
        sleep(10 * SECOND).await;
        assert_eq!(scene.world.position_batches.load(Relaxed), 0, "nobody is waiting");
    }
}

#[tokio::test(start_paused = true)]
async fn a_customer_is_next_in_line_during_an_offer() {
    let scene = Scene::new();
    let pages = scene.queue(3).await;
    assert_eq!(pages[2].all("waiting", "position"), [3]);
    let latest = |page: &Page| page.all("waiting", "position").pop();

    let agent = scene.open("agent:1").await;
    agent
        .send(json!({"v": 1, "id": 1, "type": "sign_in", "number": 1}))
        .await;
    sleep(SECOND).await;
    assert_eq!(agent.all("offered", "conversation").len(), 3);
    assert_eq!(latest(&pages[2]), Some(json!(1)));
    assert!(agent.all("waiting", "position").is_empty(), "staff see the offer");
    let reconnected = scene.open("customer:c1").await;
    assert_eq!(latest(&reconnected), Some(json!(1)));

    agent
        .send(json!({"v": 1, "id": 2, "type": "sign_out", "number": 2}))
        .await;
    sleep(6 * SECOND).await;
    assert_eq!(latest(&pages[2]), Some(json!(3)), "the offers were withdrawn");
}

#[tokio::test(start_paused = true)]
async fn a_lost_view_is_read_after_a_second() {
    let scene = Scene::new();
    let conversation = scene.queue(1).await[0].all("ack", "conversation").remove(0);
    let onlooker = scene.open("agent:2").await;
    onlooker
        .send(json!({"v": 1, "id": 1, "type": "follow", "conversation": conversation, "cursor": 0}))
        .await;
    scene.world.lose_views();
    scene.open("agent:1").await.accept().await;
    assert!(onlooker.all("following_ended", "conversation").is_empty());
    sleep(SECOND).await;
    assert_eq!(onlooker.all("following_ended", "conversation"), [conversation]);
}

#[tokio::test(start_paused = true)]
async fn an_ended_conversation_is_unfollowed_after_its_grace_period() {
    let scene = Scene::new();
    scene.queue(1).await;
    let agent = scene.open("agent:1").await;
    let conversation = agent.accept().await;
    for (number, kind) in [(3, "close"), (4, "finish_wrap_up")] {
        let epoch = scene.world.view(&conversation).epoch;
        agent
            .send(json!({"v": 1, "id": number, "type": kind, "number": number, "conversation": conversation, "epoch": epoch}))
            .await;
    }
    assert_eq!(agent.all("ack", "id"), [1, 2, 3, 4]);
    sleep(9 * SECOND).await;
    assert_eq!(scene.world.subscriptions(), 2);
    sleep(SECOND).await;
    assert_eq!(scene.world.subscriptions(), 1, "only the customer's is left");
}

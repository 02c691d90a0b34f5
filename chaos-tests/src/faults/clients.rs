//! Faults caused by clients: agents who repeatedly sign in and out, shift changes, mass reconnects, clients that never
//! read, and requests that never complete.

use std::time::Duration;

use anyhow::{Context, Result};
use async_trait::async_trait;
use futures::SinkExt;
use rand::Rng;
use tokio::io::AsyncWriteExt;
use tokio::net::TcpStream;
use tokio::task::JoinHandle;
use tokio_tungstenite::tungstenite::Message;
use tokio_tungstenite::{MaybeTlsStream, WebSocketStream};

use super::{Fault, FaultEffect, FaultRng, Impact, Kind};
use crate::testbed::Testbed;
use crate::world::SUPERVISOR;
use protocol::token::Role;

pub(super) const KINDS: &[Kind] = &[
    Kind {
        name: "agents-flap",
        about: "agents repeatedly sign out, sign in and drop their connections",
        holds: "CDEIL",
        takes: Impact::Nothing,
        lasts_ms: (3000, 8000),
        alone: false,
        make: || Box::new(Flap { stop: None, flaps: 0 }),
    },
    Kind {
        name: "shift-change",
        about: "all agents sign out until a queue has formed, then sign in one at a time",
        holds: "CDIJ",
        takes: Impact::Nothing,
        // Longer than a chat, so that the queue holds conversations that were never offered.
        lasts_ms: (13_000, 15_000),
        alone: false,
        make: || Box::new(ShiftChange),
    },
    Kind {
        name: "reconnect-storm",
        about: "all client connections drop at once, several times",
        holds: "CDEIL",
        takes: Impact::Nothing,
        lasts_ms: (200, 1500),
        alone: false,
        make: || Box::new(Storm(0)),
    },
    Kind {
        name: "clients-stall",
        about: "clients subscribe to many conversations and never read from their sockets",
        holds: "LI",
        takes: Impact::Nothing,
        lasts_ms: (4000, 9000),
        alone: false,
        make: || Box::new(Stalled(Vec::new())),
    },
    Kind {
        name: "slow-loris",
        about: "clients send HTTP requests slowly and never complete them",
        holds: "LI",
        takes: Impact::Nothing,
        lasts_ms: (3000, 9000),
        alone: false,
        make: || Box::new(Slowloris(Vec::new())),
    },
];

struct Flap {
    stop: Option<JoinHandle<u64>>,
    flaps: u64,
}

#[async_trait(?Send)]
impl Fault for Flap {
    async fn strike(&mut self, testbed: &mut Testbed, dice: &mut FaultRng) -> Result<Option<String>> {
        let share = dice.random_range(20..60);
        self.stop = Some(testbed.clients.let_agents_flap(share, dice.random()));
        Ok(Some(format!(
            "{share}% of the agents repeatedly sign out and disconnect"
        )))
    }

    async fn heal(&mut self, testbed: &mut Testbed, _: &mut FaultRng) -> Result<FaultEffect> {
        testbed.clients.stop_flapping();
        if let Some(task) = self.stop.take() {
            self.flaps = task.await?;
        }
        Ok(FaultEffect::new(self.flaps, "sign-outs and disconnections"))
    }
}

/// A fault that signs all agents out and then gradually signs them in again. It is the only fault that guarantees that
/// conversations queue up, which is needed to check queue order (invariant J).
struct ShiftChange;

#[async_trait(?Send)]
impl Fault for ShiftChange {
    async fn strike(&mut self, testbed: &mut Testbed, _: &mut FaultRng) -> Result<Option<String>> {
        testbed.clients.sign_agents_out();
        Ok(Some("all agents sign out".to_owned()))
    }

    async fn heal(&mut self, testbed: &mut Testbed, _: &mut FaultRng) -> Result<FaultEffect> {
        let agents = testbed
            .clients
            .sign_agents_in_gradually(Duration::from_millis(600))
            .await;
        Ok(FaultEffect::new(agents, "agents signed in again"))
    }
}

struct Storm(u64);

#[async_trait(?Send)]
impl Fault for Storm {
    async fn strike(&mut self, testbed: &mut Testbed, dice: &mut FaultRng) -> Result<Option<String>> {
        for _ in 0..dice.random_range(2..6) {
            self.0 += testbed.clients.break_all();
            tokio::time::sleep(Duration::from_millis(dice.random_range(50..800))).await;
        }
        Ok(Some(format!("dropped {} connections", self.0)))
    }

    async fn heal(&mut self, _: &mut Testbed, _: &mut FaultRng) -> Result<FaultEffect> {
        Ok(FaultEffect::new(self.0, "connections dropped"))
    }
}

type Socket = WebSocketStream<MaybeTlsStream<TcpStream>>;

/// A fault that simulates stalled clients. It connects to every node as a supervisor, subscribes to recent
/// conversations and never reads from the sockets.
struct Stalled(Vec<Socket>);

#[async_trait(?Send)]
impl Fault for Stalled {
    async fn strike(&mut self, testbed: &mut Testbed, _: &mut FaultRng) -> Result<Option<String>> {
        let conversations = testbed.clients.newest_conversations(200).await;
        let token = testbed.world.token(Role::Supervisor, SUPERVISOR);
        for node in testbed.awake() {
            let url = testbed.world.cluster.api_url(node)?.replacen("http", "ws", 1) + "/v1/ws";
            for instance in 0..4 {
                let greeting = stall(&url, &token, node * 10 + instance, &conversations);
                // The node may be unreachable because of a concurrent fault.
                if let Ok(Ok(socket)) = tokio::time::timeout(Duration::from_secs(3), greeting).await {
                    self.0.push(socket);
                }
            }
        }
        Ok((!self.0.is_empty()).then(|| format!("{} sockets are subscribed and do not read", self.0.len())))
    }

    async fn heal(&mut self, _: &mut Testbed, _: &mut FaultRng) -> Result<FaultEffect> {
        let sockets = self.0.len() as u64;
        self.0.clear();
        Ok(FaultEffect::new(sockets, "stalled sockets"))
    }
}

async fn stall(url: &str, token: &str, instance: u64, follow: &[String]) -> Result<Socket> {
    let (mut socket, _) = tokio_tungstenite::connect_async(url).await?;
    let hello = format!(r#"{{"v":1,"type":"hello","instance":{instance},"token":"{token}"}}"#);
    socket.send(Message::text(hello)).await?;
    for conversation in follow {
        let follow = format!(r#"{{"v":1,"type":"follow","conversation":"{conversation}"}}"#);
        socket.send(Message::text(follow)).await?;
    }
    Ok(socket)
}

/// A Slowloris attack: HTTP requests that send one byte every 200 ms and never complete.
struct Slowloris(Vec<JoinHandle<bool>>);

#[async_trait(?Send)]
impl Fault for Slowloris {
    async fn strike(&mut self, testbed: &mut Testbed, _: &mut FaultRng) -> Result<Option<String>> {
        for node in testbed.awake() {
            let url = testbed.world.cluster.api_url(node)?;
            let address = url
                .strip_prefix("http://")
                .context("the node's API URL is not plain HTTP")?
                .to_owned();
            for _ in 0..30 {
                self.0.push(tokio::spawn(whisper(address.clone())));
            }
        }
        Ok(Some(format!("started {} requests that never complete", self.0.len())))
    }

    async fn heal(&mut self, testbed: &mut Testbed, _: &mut FaultRng) -> Result<FaultEffect> {
        let all = self.0.len();
        for task in self.0.drain(..) {
            task.abort();
        }
        let connections = testbed.metric("kaiwa_connections").await;
        Ok(FaultEffect::new(
            all as u64,
            format!("slow requests, alongside {connections} regular connections"),
        ))
    }
}

/// Sends an endless HTTP header one byte at a time. Returns `true` when the server closes the connection, or `false` if
/// connecting fails.
async fn whisper(address: String) -> bool {
    let Ok(mut stream) = TcpStream::connect(address).await else {
        return false;
    };
    let head = b"GET /v1/ws HTTP/1.1\r\nHost: a\r\nX-Slow: "
        .iter()
        .chain(std::iter::repeat(&b'a'));
    for byte in head {
        if stream.write_all(&[*byte]).await.is_err() {
            return true;
        }
        tokio::time::sleep(Duration::from_millis(200)).await;
    }
    false
}

//! Finds the connection that a request belongs to, on this node or another.

use std::collections::HashMap;
use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use cluster::codec;
use cluster::limits::{FRAME_MAX_BYTES, LINK_CALLS_MAX};
use futures::FutureExt;
use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use tokio::sync::Semaphore;

use crate::websocket::backend::GatewayBackend;
use crate::websocket::pipe::{Batch, Pipe, Refusal};

/// The time that another node has to reply, in addition to any wait for frames.
const FORWARD_TIMEOUT: Duration = Duration::from_secs(5);
/// The most forwarded requests in flight. The rest of a peer link's capacity is left to the cluster.
const FORWARD_PERMITS: usize = LINK_CALLS_MAX / 2;
/// The size above which a request is forwarded only to a connection that is known to exist.
const SMALL_REQUEST_BYTES: usize = 2 << 10;
/// The total size of larger requests in flight. They have their own limit, so that they cannot crowd out heartbeats.
const LARGE_REQUESTS_MAX_BYTES: usize = 16 << 20;

/// The ID of a connection. It authorizes requests, so it must not be logged.
#[derive(Clone, Copy)]
pub(super) struct ConnectionId {
    node: u64,
    secret: u128,
}

impl ConnectionId {
    pub(super) fn parse(text: &str) -> Option<Self> {
        let (node, secret) = text.split_once('.')?;
        Some(Self {
            node: node.parse().ok()?,
            secret: u128::from_str_radix(secret, 16).ok()?,
        })
    }
}

impl fmt::Display for ConnectionId {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "{}.{:032x}", self.node, self.secret)
    }
}

/// A client's request to its connection. [`engine::rpc::GATEWAY`] carries it after the connection's secret.
#[derive(Debug, Serialize, Deserialize)]
pub enum PipeOperation {
    /// Passes frames to the connection.
    Send {
        /// The number of frames that the client sent before these.
        offset: u64,
        /// The frames as JSON.
        frames: Vec<String>,
        /// Whether to close the connection after the frames.
        close: bool,
    },
    /// Reads frames from the connection.
    Receive {
        /// A random number that identifies the HTTP request.
        reader: u64,
        /// The number of frames to skip.
        cursor: u64,
        /// Whether the client has confirmed `cursor`. It has not while a stream continues.
        acknowledge: bool,
        /// How long to wait if there is no frame.
        wait_ms: u64,
    },
}

/// The result of a [`PipeOperation`]. Only [`PipeOperation::Receive`] returns a batch.
pub type Outcome = Result<Option<Batch>, Refusal>;

type Pipes = Arc<Mutex<HashMap<u128, Arc<Pipe>>>>;

/// This node's HTTP connections, and the route to those of other nodes.
pub(super) struct Registry {
    backend: Arc<dyn GatewayBackend>,
    pipes: Pipes,
    forwarding: Semaphore,
    large_bytes: Semaphore,
}

/// Keeps a connection in the [`Registry`] until it is dropped.
pub(super) struct Registration {
    pub(super) id: ConnectionId,
    pipes: Pipes,
}

impl Drop for Registration {
    fn drop(&mut self) {
        self.pipes.lock().remove(&self.id.secret);
    }
}

impl Registry {
    /// Creates an empty registry that also answers the requests of other nodes.
    pub(super) fn new(backend: Arc<dyn GatewayBackend>) -> Self {
        let pipes = Pipes::default();
        let for_peers = Arc::clone(&pipes);
        backend.serve_peers(Arc::new(move |body: Bytes| {
            answer_peer(Arc::clone(&for_peers), body).boxed()
        }));
        Self {
            backend,
            pipes,
            forwarding: Semaphore::new(FORWARD_PERMITS),
            large_bytes: Semaphore::new(LARGE_REQUESTS_MAX_BYTES),
        }
    }

    pub(super) fn insert(&self, pipe: Arc<Pipe>) -> Registration {
        let id = ConnectionId {
            node: self.backend.node(),
            secret: rand::random(),
        };
        self.pipes.lock().insert(id.secret, pipe);
        let pipes = Arc::clone(&self.pipes);
        Registration { id, pipes }
    }

    pub(super) fn is_remote(&self, id: ConnectionId) -> bool {
        id.node != self.backend.node()
    }

    /// Runs `operation` on the node that holds the connection.
    pub(super) async fn run(&self, id: ConnectionId, operation: PipeOperation) -> Outcome {
        if !self.is_remote(id) {
            return run_locally(&self.pipes, id.secret, operation).await;
        }
        let timeout = match &operation {
            PipeOperation::Send { .. } => FORWARD_TIMEOUT,
            PipeOperation::Receive { wait_ms, .. } => FORWARD_TIMEOUT + Duration::from_millis(*wait_ms),
        };
        let body = codec::encode(&(id.secret, operation));
        if body.len() <= SMALL_REQUEST_BYTES {
            return self.forward(id, body, timeout).await;
        }
        // Only the other node can check the secret. An empty request also waits until the connection has room.
        let empty = PipeOperation::Send {
            offset: 0,
            frames: Vec::new(),
            close: false,
        };
        self.forward(id, codec::encode(&(id.secret, empty)), timeout).await?;
        let _bytes = self
            .large_bytes
            .try_acquire_many(body.len() as u32)
            .map_err(|_| Refusal::Busy)?;
        self.forward(id, body, timeout).await
    }

    async fn forward(&self, id: ConnectionId, body: Bytes, timeout: Duration) -> Outcome {
        let _permit = self.forwarding.try_acquire().map_err(|_| Refusal::Busy)?;
        // A 5xx status would make a load balancer avoid this node for another node's failure.
        let reply = self
            .backend
            .call_peer(id.node, body, timeout)
            .await
            .ok_or(Refusal::Gone)?;
        codec::decode::<Outcome>(&reply, FRAME_MAX_BYTES).unwrap_or(Err(Refusal::Gone))
    }
}

async fn answer_peer(pipes: Pipes, body: Bytes) -> Bytes {
    let Ok((secret, operation)) = codec::decode::<(u128, PipeOperation)>(&body, FRAME_MAX_BYTES) else {
        return Bytes::new();
    };
    codec::encode(&run_locally(&pipes, secret, operation).await)
}

async fn run_locally(pipes: &Pipes, secret: u128, operation: PipeOperation) -> Outcome {
    let pipe = pipes.lock().get(&secret).cloned().ok_or(Refusal::Gone)?;
    match operation {
        PipeOperation::Send { offset, frames, close } => pipe.send(offset, frames, close).await.map(|()| None),
        PipeOperation::Receive {
            reader,
            cursor,
            acknowledge,
            wait_ms,
        } => {
            if acknowledge {
                pipe.acknowledge(reader, cursor)?;
            }
            pipe.receive(reader, cursor, Duration::from_millis(wait_ms))
                .await
                .map(Some)
        }
    }
}

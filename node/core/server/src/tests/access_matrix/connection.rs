//! In-memory WebSocket connections, and a sample of each frame.

use std::sync::Arc;

use axum::extract::ws::Message;
use engine::executor::CommandExecutor;
use engine::query::{AnyOutput, AnyQuery};
use engine::service::backend::Authenticator;
use engine::service::commands::Start;
use engine::subscriptions::ListenAs;
use engine::subscriptions::inbox::Inbox;
use engine::subscriptions::watchers::InboxWatchers;
use futures::StreamExt;
use futures::future::BoxFuture;
use gateway::websocket::backend::{Caller, GatewayBackend, SubscriptionGuard};
use gateway::websocket::connection::Connection;
use gateway::websocket::node::authenticate_caller;
use gateway::websocket::outbound::OutboundQueue;
use protocol::frames::{ClientEnvelope, Resume};
use protocol::inbox::ViewerActivity;
use routing::command::{Command, IdempotencyKey, Reader};
use routing::event::Receipt;
use routing::ids::{AgentId, ConversationId, CustomerId, Millis, TenantId};
use routing::settings::{AgentSettings, Classification};
use runtime::error::EngineError;
use runtime::problem::Problem;
use serde_json::{Value, json};
use testing::{BERT, InMemoryBackend, QUEUE, TestNode};

/// Returns a valid frame of type `kind`. It names the conversation and the epoch if frames of that type can.
pub(super) fn frame_for(kind: &str, conversation: &str, epoch: Option<u64>) -> Value {
    let mut frame = match kind {
        "message" | "note" | "whisper" => json!({"body": {"text": "x"}}),
        "read" => json!({"seq": 1}),
        "transfer" => json!({"to": {"kind": "queue", "queue": QUEUE}}),
        "decline" => json!({"reason": "busy"}),
        "extend_wrap_up" => json!({"by_ms": 1}),
        "invite" => json!({"agent": BERT, "role": "consult"}),
        "answer_invitation" => json!({"accept": true}),
        "join" => json!({"role": "monitor"}),
        "remove" => json!({"agent": BERT}),
        "complete_transfer" => json!({"to": BERT}),
        "snooze" => json!({"schedule": {"at_ms": 90_000}}),
        "callback" => json!({"contact": "+81 3 1234 5678"}),
        "rate" => json!({"rating": 5}),
        "start" => json!({"message": {"text": "x"}}),
        "presence" => json!({"presence": {"state": "draining"}}),
        "hello" => json!({"instance": 7}),
        "typing" => json!({"typing": true}),
        "viewing" => json!({"activity": "replying"}),
        // The tests of watches check who may see each topic.
        "watch" => json!({"watch": 1, "topic": "views"}),
        "unwatch" => json!({"watch": 1}),
        "signal" => json!({"signal": "x"}),
        _ => json!({}),
    };
    frame["type"] = json!(kind);
    let unnumbered = [
        "hello",
        "ping",
        "pong",
        "follow",
        "unfollow",
        "read",
        "typing",
        "signal",
        "targets",
        "viewing",
        "watch_inbox",
        "watch",
        "unwatch",
    ];
    if !unnumbered.contains(&kind) {
        frame["number"] = json!(0);
    }
    if ![
        "hello",
        "ping",
        "pong",
        "start",
        "sign_in",
        "sign_out",
        "presence",
        "targets",
        "watch_inbox",
        "watch",
        "unwatch",
    ]
    .contains(&kind)
    {
        frame["conversation"] = json!(conversation);
    }
    let (always, never) = (
        ["accept", "decline", "finish_wrap_up", "extend_wrap_up"].contains(&kind),
        [
            "message",
            "close",
            "pause",
            "transfer",
            "invite",
            "remove",
            "complete_transfer",
            "snooze",
        ]
        .contains(&kind),
    );
    if always || (never && epoch.is_some()) {
        frame["epoch"] = json!(epoch.unwrap_or_default());
    }
    frame
}

/// A gateway backend that shares the test node's state.
struct Sockets {
    node: Arc<InMemoryBackend>,
    authority: Arc<dyn Authenticator>,
}

impl CommandExecutor for Sockets {
    fn command(
        &self,
        tenant: TenantId,
        key: Option<IdempotencyKey>,
        command: Command,
    ) -> BoxFuture<'_, Result<Receipt, EngineError>> {
        Box::pin(self.node.command(tenant, key, command))
    }

    fn query_any(&self, tenant: TenantId, query: AnyQuery) -> BoxFuture<'_, Result<AnyOutput, EngineError>> {
        Box::pin(self.node.query_any(tenant, query))
    }

    fn agent_settings(&self, tenant: TenantId, agent: AgentId) -> Option<Arc<AgentSettings>> {
        self.node.agent_settings(tenant, agent)
    }
}

impl GatewayBackend for Sockets {
    fn identify<'a>(&'a self, token: &'a str) -> BoxFuture<'a, Result<Caller, Problem>> {
        Box::pin(async move { authenticate_caller(&*self.authority, &*self.node, token).await })
    }

    fn permissions_version(&self) -> u64 {
        0
    }

    fn revocations(&self) -> u64 {
        0
    }

    fn is_authorization_current(&self, _: &Caller) -> bool {
        true
    }

    fn classify<'a>(&'a self, _: TenantId, _: &'a mut Start) -> BoxFuture<'a, Result<Classification, Problem>> {
        Box::pin(async move {
            Ok(Classification {
                queues: vec![QUEUE],
                ..Classification::default()
            })
        })
    }

    fn follow_conversation(&self, _: TenantId, _: ConversationId, _: ListenAs, _: Inbox) -> SubscriptionGuard {
        Box::new(())
    }

    fn follow_position(&self, _: TenantId, _: ConversationId, _: Inbox) -> SubscriptionGuard {
        Box::new(())
    }

    fn follow_agent(&self, _: TenantId, _: AgentId, _: Inbox) -> SubscriptionGuard {
        Box::new(())
    }

    fn follow_customer(&self, _: TenantId, _: CustomerId, _: Inbox) -> SubscriptionGuard {
        Box::new(())
    }

    fn watch_drain(&self, _: Inbox) -> SubscriptionGuard {
        Box::new(())
    }

    fn signal(&self, _: TenantId, _: ConversationId, _: Reader, _: &str) {}

    fn typing(&self, _: TenantId, _: ConversationId, _: Reader, _: bool) {}

    fn viewing(&self, _: TenantId, _: ConversationId, _: AgentId, _: ViewerActivity) {}

    fn inbox_watchers(&self) -> InboxWatchers {
        InboxWatchers::default()
    }

    fn draining(&self) -> bool {
        false
    }

    fn node(&self) -> u64 {
        1
    }

    fn nodes(&self) -> Vec<String> {
        Vec::new()
    }

    fn now_ms(&self) -> Millis {
        0
    }
}

/// What the server sent in response to a frame.
#[derive(Default)]
pub(super) struct Exchange {
    /// The reply to the frame, or `Null` if there is none.
    pub reply: Value,
    /// Whether the frame was forbidden before any work on it started, which only its requirement can cause.
    pub is_refused: bool,
    /// The text of all frames since the previous exchange.
    pub output: String,
}

/// An authenticated WebSocket connection without an underlying socket.
pub(super) struct TestConnection {
    connection: Connection,
    out: OutboundQueue,
    number: u64,
}

impl TestConnection {
    /// Opens a connection, or returns the reason why `token` is refused.
    pub(super) async fn open(rig: &TestNode, token: &str) -> Result<Self, Problem> {
        let backend: Arc<dyn GatewayBackend> = Arc::new(Sockets {
            node: Arc::clone(&rig.node),
            authority: Arc::clone(&rig.authority),
        });
        let caller = (Arc::new(backend.identify(token).await?), token.to_owned());
        let mut opened = Self {
            connection: Connection::new(backend, caller, 7, Resume::default(), Inbox::default()),
            out: OutboundQueue::new(usize::MAX),
            number: 0,
        };
        opened.settle().await;
        Ok(opened)
    }

    async fn settle(&mut self) {
        loop {
            self.connection.start_reads(&self.out);
            let Some(done) = self.connection.jobs.next().await else {
                return;
            };
            self.connection.done(done, &mut self.out);
        }
    }

    fn receive(&mut self, exchange: &mut Exchange) {
        while let Some(Message::Text(text)) = self.out.pop() {
            exchange.output.push_str(&text);
            let frame: Value = serde_json::from_str(&text).unwrap();
            if frame["id"] == self.number {
                exchange.reply = frame;
            }
        }
    }

    /// Sends a frame and waits until the server has handled it.
    pub(super) async fn send(&mut self, mut frame: Value) -> Exchange {
        self.number += 1;
        (frame["v"], frame["id"]) = (json!(1), json!(self.number));
        if !frame["number"].is_null() {
            frame["number"] = json!(self.number);
        }
        let parsed = ClientEnvelope::parse(&frame.to_string());
        let parsed = parsed.unwrap_or_else(|error| panic!("{frame}: {error}; update `frame_for`"));
        let mut exchange = Exchange::default();
        self.connection.frame(parsed, &mut self.out);
        self.receive(&mut exchange);
        exchange.is_refused = exchange.reply["code"] == "forbidden";
        self.settle().await;
        self.receive(&mut exchange);
        exchange
    }
}

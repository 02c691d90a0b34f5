//! Fixtures for the access control tests: a conversation in each lifecycle phase, a token for each role, and in-memory
//! WebSocket connections.

use std::sync::Arc;

use async_trait::async_trait;
use axum::extract::ws::Message;
use engine::executor::CommandExecutor;
use engine::query::{self, AnyOutput, AnyQuery};
use engine::service::backend::Authenticator;
use engine::service::commands::Start;
use engine::subscriptions::ListenAs;
use engine::subscriptions::inbox::Inbox;
use futures::StreamExt;
use gateway::websocket::backend::{Caller, GatewayBackend, SubscriptionGuard};
use gateway::websocket::connection::Connection;
use gateway::websocket::node::authenticate_caller;
use gateway::websocket::outbound::OutboundQueue;
use protocol::frames::{ClientEnvelope, Resume};
use protocol::token::Role;
use routing::command::{Command, IdempotencyKey, PresenceChange, Reader};
use routing::event::Receipt;
use routing::ids::{AgentId, ConversationId, Epoch, Millis, TenantId};
use routing::settings::{AgentSettings, Classification, Membership, QueueSettings, WrapUp};
use runtime::error::EngineError;
use runtime::problem::Problem;
use serde_json::{Value, json};
use testing::{AIKO, BERT, InMemoryBackend, OTHER_TENANT, OWN_TENANT, QUEUE, SUE, TestNode, agent, customer, token};

/// The conversation phases under test. In `asked`, a second agent has been invited to an assigned conversation. In
/// `company`, that agent has joined as a consultant.
pub(super) const PHASES: [&str; 9] = [
    "waiting",
    "scheduled",
    "offered",
    "assigned",
    "asked",
    "company",
    "paused",
    "wrap_up",
    "closed",
];

/// Returns each role under test with its token and the phases in which it can see the test conversation.
pub(super) fn people() -> [(&'static str, String, &'static [&'static str]); 5] {
    let with_aiko = &[
        "waiting",
        "scheduled",
        "offered",
        "assigned",
        "asked",
        "company",
        "paused",
        "wrap_up",
    ];
    [
        ("customer", customer("ann"), &PHASES),
        ("owner", agent("aiko"), with_aiko),
        ("colleague", agent("cleo"), &["waiting", "scheduled"]),
        ("guest", agent("bert"), &["asked", "company"]),
        ("supervisor", testing::supervisor(), &PHASES),
    ]
}

/// Returns a label and a token for each caller who must never have access to the test conversation.
pub(super) fn unauthorized_callers() -> [(&'static str, String); 5] {
    [
        ("another customer", customer("bob")),
        ("another agent", agent("dan")),
        ("another tenant's customer", token(OTHER_TENANT, Role::Customer, "ann")),
        ("another tenant's agent", token(OTHER_TENANT, Role::Agent, "aiko")),
        (
            "another tenant's supervisor",
            token(OTHER_TENANT, Role::Supervisor, "sue"),
        ),
    ]
}

/// Creates a test node with one conversation in `phase`. Returns the node, the conversation's ID and its assignment
/// epoch.
pub(super) async fn scene(phase: &str) -> (TestNode, String, u64) {
    let rig = crate::tests::rig().await;
    let wrap_up = WrapUp::Timed {
        length_ms: 60_000,
        extension_max_ms: 60_000,
    };
    let settings = QueueSettings {
        wrap_up,
        ..QueueSettings::named("support")
    };
    rig.run(OWN_TENANT, Command::PutQueue { queue: QUEUE, settings });
    for (number, name, queues) in [(14, "cleo", Some(QUEUE)), (15, "dan", None)] {
        let core: &dyn CommandExecutor = &*rig.node;
        let Ok(Some(aiko)) = core.query(OWN_TENANT, query::Agent(AIKO)).await else {
            panic!("agent aiko does not exist");
        };
        let settings = AgentSettings {
            name: name.to_owned(),
            queues: Membership::plain(queues),
            can_self_assign: true,
            ..AgentSettings::clone(&aiko.settings)
        };
        let agent = AgentId(number);
        rig.run(OWN_TENANT, Command::PutAgent { agent, settings });
        rig.run(OWN_TENANT, sign_in(agent));
    }
    [BERT, SUE]
        .into_iter()
        .for_each(|agent| _ = rig.run(OWN_TENANT, sign_in(agent)));
    let (id, epoch) = lead_to(&rig, phase).await;
    (rig, id, epoch)
}

fn sign_in(agent: AgentId) -> Command {
    let presence = PresenceChange::Available;
    Command::SignIn { agent, presence }
}

async fn lead_to(rig: &TestNode, phase: &str) -> (String, u64) {
    match phase {
        "waiting" => return (rig.waiting_conversation().await, 0),
        "scheduled" => {
            let body = json!({"channel": "web_chat", "schedule": {"at_ms": 90_000}});
            let started = rig.post("/v1/conversations", &customer("ann"), body).await.ok();
            return (started["receipt"]["conversation"].as_str().unwrap().to_owned(), 0);
        }
        "offered" => {
            rig.run(OWN_TENANT, sign_in(AIKO));
            let id = rig.waiting_conversation().await;
            let Epoch(epoch) = rig.offer(&id, AIKO);
            return (id, epoch);
        }
        _ => {}
    }
    let (id, epoch) = rig.assigned_conversation().await;
    let aiko = async |act: &str, body: Value| {
        let path = format!("/v1/conversations/{id}/{act}");
        rig.post(&path, &agent("aiko"), body).await.ok();
    };
    aiko("messages", json!({"epoch": epoch, "body": {"text": "Hello, Ann"}})).await;
    if ["asked", "company"].contains(&phase) {
        aiko("invitations", json!({"epoch": epoch, "agent": BERT, "role": "consult"})).await;
    }
    match phase {
        "company" => {
            let path = format!("/v1/conversations/{id}/invitation/accept");
            rig.post(&path, &agent("bert"), json!({})).await.ok();
        }
        "paused" => aiko("pause", json!({"epoch": epoch})).await,
        "wrap_up" => aiko("close", json!({"epoch": epoch})).await,
        "closed" => {
            aiko("close", json!({"epoch": epoch})).await;
            aiko("wrap-up/finish", json!({"epoch": epoch})).await;
        }
        _ => {}
    }
    (id, epoch)
}

/// A gateway backend that shares the test node's state.
pub(super) struct Sockets {
    pub node: Arc<InMemoryBackend>,
    pub authority: Arc<dyn Authenticator>,
}

#[async_trait]
impl CommandExecutor for Sockets {
    async fn command(
        &self,
        tenant: TenantId,
        key: Option<IdempotencyKey>,
        command: Command,
    ) -> Result<Receipt, EngineError> {
        self.node.command(tenant, key, command).await
    }

    async fn query_any(&self, tenant: TenantId, query: AnyQuery) -> Result<AnyOutput, EngineError> {
        self.node.query_any(tenant, query).await
    }

    fn agent_settings(&self, tenant: TenantId, agent: AgentId) -> Option<Arc<AgentSettings>> {
        self.node.agent_settings(tenant, agent)
    }
}

#[async_trait]
impl GatewayBackend for Sockets {
    async fn identify(&self, token: &str) -> Result<Caller, Problem> {
        authenticate_caller(&*self.authority, &*self.node, token).await
    }

    fn permissions_version(&self) -> u64 {
        0
    }

    fn is_authorization_current(&self, _: &Caller) -> bool {
        true
    }

    async fn classify(&self, _: TenantId, _: &mut Start) -> Result<Classification, Problem> {
        Ok(Classification {
            queues: vec![QUEUE],
            ..Classification::default()
        })
    }

    fn follow_conversation(&self, _: TenantId, _: ConversationId, _: ListenAs, _: Inbox) -> SubscriptionGuard {
        Box::new(())
    }

    fn follow_agent(&self, _: TenantId, _: AgentId, _: Inbox) -> SubscriptionGuard {
        Box::new(())
    }

    fn watch_drain(&self, _: Inbox) -> SubscriptionGuard {
        Box::new(())
    }

    fn signal(&self, _: TenantId, _: ConversationId, _: Reader, _: &str) {}

    fn typing(&self, _: TenantId, _: ConversationId, _: Reader, _: bool) {}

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

/// An authenticated WebSocket connection without an underlying socket.
pub(super) struct Line {
    connection: Connection,
    out: OutboundQueue,
    number: u64,
}

impl Line {
    pub(super) async fn open(rig: &TestNode, token: &str) -> Self {
        let backend: Arc<dyn GatewayBackend> = Arc::new(Sockets {
            node: Arc::clone(&rig.node),
            authority: Arc::clone(&rig.authority),
        });
        let caller = backend.identify(token).await.expect("the token is valid");
        let to = Inbox::default();
        let greeted = (Arc::new(caller), token.to_owned());
        let mut line = Self {
            connection: Connection::new(backend, greeted, 7, Resume::default(), to),
            out: OutboundQueue::new(usize::MAX),
            number: 0,
        };
        line.settle().await;
        line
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

    /// Sends a frame and returns the server's reply to it, or `Null` if there is none.
    pub(super) async fn say(&mut self, mut frame: Value) -> Value {
        self.number += 1;
        (frame["v"], frame["id"]) = (json!(1), json!(self.number));
        if !frame["number"].is_null() {
            frame["number"] = json!(self.number);
        }
        let read = ClientEnvelope::parse(&frame.to_string()).unwrap_or_else(|bad| panic!("{frame}: {bad}"));
        self.connection.frame(read, &mut self.out);
        self.settle().await;
        let mut answer = Value::Null;
        while let Some(Message::Text(text)) = self.out.pop() {
            let said: Value = serde_json::from_str(&text).unwrap();
            if said["id"] == self.number {
                answer = said;
            }
        }
        answer
    }
}

//! Tests that a customer's existing open conversation is reused when they try to start another one.

use std::collections::BTreeMap;

use crate::command::{
    Author, Body, COMMAND_SCHEMA, Command, Envelope, IdempotencyKey, Principal, Schedule, ScheduleUntil,
};
use crate::event::{EntryKind, Event, Phase, Receipt, TenantEvent};
use crate::ids::{Channel, ConversationId, CustomerId, Millis, QueueId, TenantId};
use crate::settings::{Classification, QueueSettings, RoutingSettings};
use crate::state::State;

struct World {
    state: State,
    number: u64,
    messages: Vec<(ConversationId, String)>,
}

impl World {
    fn new() -> Self {
        let mut world = Self {
            state: State::new(),
            number: 0,
            messages: Vec::new(),
        };
        world.apply(None, Command::PutTenant { name: "t".to_owned() });
        let settings = QueueSettings::named("q");
        world.apply(
            None,
            Command::PutQueue {
                queue: QueueId(1),
                settings,
            },
        );
        world
    }

    fn apply(&mut self, by: Option<Principal>, command: Command) -> Receipt {
        self.number += 1;
        let key = by.map(|principal| IdempotencyKey {
            principal,
            instance: self.number, // each command comes from a new client instance
            number: 1,
        });
        let envelope = Envelope {
            schema: COMMAND_SCHEMA,
            tenant: TenantId(1),
            key,
            command,
        };
        let mut events = Vec::new();
        let receipt = self
            .state
            .apply(self.number, self.number, &envelope, &mut events)
            .expect("the command succeeds");
        for TenantEvent { event, .. } in events {
            if let Event::Entry(entry) = event
                && let EntryKind::Message { body, .. } = entry.kind
            {
                self.messages.push((entry.conversation, body.text));
            }
        }
        receipt
    }

    /// Starts a conversation and returns the ID of the conversation that received the message.
    fn start(&mut self, by: Principal, channel: &str, text: &str) -> ConversationId {
        self.start_at(by, channel, text, None)
    }

    fn start_at(&mut self, by: Principal, channel: &str, text: &str, at_ms: Option<Millis>) -> ConversationId {
        let command = Command::StartConversation {
            conversation: ConversationId(u128::from(self.number) + 100),
            channel: Channel(channel.to_owned()),
            customer: CustomerId("ann".to_owned()),
            attributes: BTreeMap::new(),
            tags: Default::default(),
            classification: Classification {
                queues: vec![QueueId(1)],
                ..Classification::default()
            },
            message: Some(Body {
                media_type: "text/plain".to_owned(),
                text: text.to_owned(),
            }),
            schedule: at_ms.map(|at_ms| Schedule {
                until: ScheduleUntil::At { at_ms },
                keep_age: false,
            }),
            callback: None,
        };
        let receipt = self.apply(Some(by), command);
        let conversation = receipt.conversation.expect("the receipt has a conversation ID");
        assert_eq!(
            self.messages.last(),
            Some(&(conversation, text.to_owned())),
            "the message is added to the returned conversation"
        );
        conversation
    }
}

fn ann() -> Principal {
    Principal::Customer(CustomerId("ann".to_owned()))
}

#[test]
fn second_start_continues_the_open_conversation() {
    let mut world = World::new();
    let first = world.start(ann(), "web_chat", "hello");
    assert_eq!(world.start(ann(), "web_chat", "hello?"), first);
    assert_ne!(world.start(ann(), "email", "hello by mail"), first, "another channel");
    let staff = Principal::Admin("shop".to_owned());
    assert_ne!(
        world.start(staff, "web_chat", "for ann"),
        first,
        "staff always start a new conversation"
    );
    let close = |conversation| Command::Close {
        conversation,
        by: Author::Customer,
        disposition: None,
        resolved: None,
    };
    let second = world.start(ann(), "web_chat", "and now?");
    assert_ne!(second, first, "the newest open conversation is continued");
    for conversation in [first, second] {
        world.apply(Some(ann()), close(conversation));
    }
    let third = world.start(ann(), "web_chat", "me again");
    assert!(
        ![first, second].contains(&third),
        "a closed conversation is not continued"
    );
}

/// Checks that a customer's new chat starts a separate conversation when their existing one is scheduled for later.
#[test]
fn scheduled_conversation_is_not_continued() {
    let mut world = World::new();
    let later = world.start_at(ann(), "web_chat", "tomorrow", Some(1_000_000));
    let now = world.start(ann(), "web_chat", "something else");
    assert_ne!(now, later);
    assert_eq!(world.start(ann(), "web_chat", "hello?"), now);
    let tenant = world.state.tenant(TenantId(1)).expect("the tenant");
    assert_eq!(
        tenant
            .conversation(later)
            .expect("the scheduled conversation exists")
            .phase,
        Phase::Scheduled
    );
}

#[test]
fn open_per_channel_allows_several_conversations() {
    let mut world = World::new();
    let settings = RoutingSettings {
        open_per_channel: 2,
        ..RoutingSettings::default()
    };
    world.apply(None, Command::PutRouting { settings });
    let [first, second, third] = ["a", "b", "c"].map(|text| world.start(ann(), "web_chat", text));
    assert!(first != second && second == third);
}

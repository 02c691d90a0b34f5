//! Tests that tags, mentions, external participants, bot state and push subscriptions are independent of a
//! conversation's attributes.

use std::collections::{BTreeMap, BTreeSet};

use routing::command::{Author, Body, COMMAND_SCHEMA, Command, Envelope, PresenceChange, Principal, Value};
use routing::conversation::channels::ChannelAddress;
use routing::conversation::features::{
    BotState, FeatureState, FlowState, PushChange, PushSubscription, PushTransport, RunningFlow,
};
use routing::conversation::turn::{BotActions, BotOutcome, Turn};
use routing::event::ConversationView;
use routing::ids::{AgentId, Channel, ConversationId, CustomerId, QueueId, TenantId};
use routing::limits;
use routing::rejection::Rejection;
use routing::settings::{AgentSettings, ChannelCapacity, Classification, Membership, QueueSettings};
use routing::state::State;

const TENANT: TenantId = TenantId(1);
const CHAT: ConversationId = ConversationId(1);
const QUEUE: QueueId = QueueId(1);
const OWNER: AgentId = AgentId(1);

struct Fixture {
    state: State,
    index: u64,
}

impl Fixture {
    /// Returns a state with one conversation that has these attributes and is assigned to [`OWNER`].
    fn new(attributes: BTreeMap<String, Value>) -> Self {
        let mut fixture = Self {
            state: State::new(),
            index: 0,
        };
        let (conversation, agent) = (CHAT, OWNER);
        fixture.run(Command::PutTenant {
            name: "acme".to_owned(),
        });
        fixture.run(Command::InitializeKeys { seed: [7; 16] });
        fixture.run(Command::PutQueue {
            queue: QUEUE,
            settings: QueueSettings::named("support"),
        });
        fixture.add_agent(agent);
        fixture.run(Command::SignIn {
            agent,
            presence: PresenceChange::Available,
        });
        fixture.run(Command::StartConversation {
            conversation,
            channel: Channel("chat".to_owned()),
            customer: CustomerId("ann".to_owned()),
            attributes,
            tags: BTreeSet::new(),
            classification: Classification {
                queues: vec![QUEUE],
                ..Classification::default()
            },
            message: None,
            schedule: None,
            callback: None,
        });
        fixture.run(Command::Offer {
            conversation,
            agent,
            explanation: Default::default(),
        });
        let epoch = fixture.view().epoch;
        fixture.run(Command::AcceptOffer {
            conversation,
            agent,
            epoch,
        });
        fixture
    }

    fn add_agent(&mut self, agent: AgentId) {
        let mut settings = AgentSettings {
            name: agent.to_string(),
            queues: Membership::plain([QUEUE]),
            ..AgentSettings::default()
        };
        let one = ChannelCapacity {
            concurrent_max: 1,
            cost: 1,
            exclusive: false,
            interruptible: false,
        };
        settings.capacity.total = 1;
        settings.capacity.channels = [(Channel("chat".to_owned()), one)].into();
        self.run(Command::PutAgent { agent, settings });
    }

    fn apply(&mut self, command: Command) -> Result<(), Rejection> {
        let envelope = Envelope {
            schema: COMMAND_SCHEMA,
            tenant: TENANT,
            key: None,
            command,
        };
        self.index += 1;
        self.state
            .apply(self.index, self.index, &envelope, &mut Vec::new())
            .map(drop)
    }

    fn run(&mut self, command: Command) {
        self.apply(command).unwrap();
    }

    /// Asserts that the command is rejected as too large and changes nothing. `what` is the quantity that the rejection
    /// must name.
    fn exceeds(&mut self, command: Command, what: &str) {
        let before = self.state.rows_hash();
        let rejection = self.apply(command).unwrap_err();
        assert_eq!(rejection.code(), "too_large");
        assert!(rejection.to_string().starts_with(what), "{rejection}");
        assert_eq!(self.state.rows_hash(), before);
    }

    fn view(&self) -> ConversationView {
        self.state.tenant(TENANT).unwrap().conversation(CHAT).unwrap()
    }

    fn turn(&self, step: usize, then: BotOutcome) -> Command {
        let moves = BotActions {
            then,
            state: Some(bot_state(step)),
            ..BotActions::default()
        };
        Command::ApplyTurn(Box::new(Turn {
            conversation: CHAT,
            after: None,
            attributes: BTreeMap::new(),
            tags: BTreeSet::new(),
            priority: None,
            owner: Some((OWNER, self.view().epoch, moves)),
        }))
    }

    fn use_every_feature(&mut self) {
        self.run(tag("tag-press"));
        self.run(mention(OWNER));
        self.run(add_external("driver"));
        self.run(subscribe("https://push.example/1"));
        self.run(self.turn(1, BotOutcome::Wait));
    }

    /// Returns whether a snapshot would contain `text`.
    fn stores(&self, text: &str) -> bool {
        let mut bytes = Vec::new();
        self.state.capture().write(&mut bytes).unwrap();
        bytes.windows(text.len()).any(|window| window == text.as_bytes())
    }
}

fn bot_state(step: usize) -> BotState {
    BotState {
        bot: OWNER,
        read: 0,
        language: "en".to_owned(),
        flow: Some(RunningFlow {
            name: "flow-welcome".to_owned(),
            version: 1,
            state: FlowState {
                step,
                ..FlowState::default()
            },
        }),
    }
}

fn tag(name: &str) -> Command {
    Command::ChangeTags {
        conversation: CHAT,
        add: [name.to_owned()].into(),
        remove: BTreeSet::new(),
    }
}

fn mention(whom: AgentId) -> Command {
    Command::Mention {
        conversation: CHAT,
        agent: OWNER,
        body: Body {
            media_type: "text/plain".to_owned(),
            text: "please look".to_owned(),
        },
        recipients: vec![whom],
    }
}

fn add_external(name: &str) -> Command {
    let reach = ChannelAddress {
        account: "email".into(),
        address: format!("{name}@example.org").into(),
    };
    Command::SetExternalParticipant {
        conversation: CHAT,
        name: name.to_owned(),
        contact: Some((reach, CustomerId(name.to_owned()))),
    }
}

fn subscribe(endpoint: &str) -> Command {
    Command::SetPushSubscription {
        conversation: CHAT,
        change: PushChange::Add(PushSubscription {
            account: "push".to_owned(),
            address: endpoint.to_owned(),
            transport: PushTransport::Web {
                p256dh: "public-key".to_owned(),
                auth: "auth-secret".to_owned(),
            },
        }),
    }
}

#[test]
fn every_feature_works_when_the_attributes_are_full() {
    let full = (0..limits::ATTRIBUTES_MAX).map(|n| (format!("a{n}"), Value::Bool(true)));
    let mut fixture = Fixture::new(full.collect());
    fixture.use_every_feature();
    fixture.run(fixture.turn(2, BotOutcome::Wait));

    let features = fixture.view().features;
    assert!(features.tags.contains("tag-press") && features.mentioned.contains(&OWNER));
    assert_eq!(features.external_participants[0].name, "driver");
    let transport = &features.push_subscriptions[0].transport;
    assert!(matches!(transport, PushTransport::Web { auth, .. } if auth == "auth-secret"));
    assert_eq!(features.bot, Some(bot_state(2)));

    fixture.run(fixture.turn(3, BotOutcome::Close { resolved: true }));
    assert_eq!(
        fixture.view().features.bot,
        None,
        "a bot that has finished keeps no state"
    );
}

#[test]
fn customer_attributes_cannot_use_reserved_space() {
    let longest = || Value::Text("x".repeat(limits::ATTRIBUTE_VALUE_MAX_BYTES));
    let key = |n: usize| format!("{n:0>width$}", width = limits::ATTRIBUTE_KEY_MAX_BYTES);
    let set = |key: &str, value: Option<Value>| Command::SetAttributes {
        conversation: CHAT,
        attributes: [(key.to_owned(), value)].into(),
    };
    let mut fixture = Fixture::new((0..limits::ATTRIBUTES_MAX).map(|n| (key(n), longest())).collect());
    fixture.exceeds(set("more", Some(Value::Bool(true))), "number of attributes");

    fixture.run(set("staff.note", Some(longest())));
    let mut turn = fixture.turn(1, BotOutcome::Wait);
    if let Command::ApplyTurn(turn) = &mut turn {
        turn.attributes.insert("answer".to_owned(), Some(Value::Bool(true)));
    }
    fixture.run(turn);
    fixture.run(Command::RequestHuman { conversation: CHAT });
    let attributes = fixture.view().attributes;
    for key in ["staff.note", "answer", "wants_person"] {
        assert!(attributes.contains_key(key), "{key}");
    }

    // The customer can still edit the bot's attribute, but cannot use its space to exceed the customer's own limits.
    fixture.exceeds(set("answer", Some(longest())), "size of the customer's attributes");
    fixture.run(set("answer", Some(Value::Bool(false))));
    fixture.run(set("answer", None));
    fixture.exceeds(set("answer", Some(Value::Bool(true))), "number of attributes");

    let too_much = Command::SetAttributes {
        conversation: CHAT,
        attributes: (0..32).map(|n| (format!("staff.{n}"), Some(longest()))).collect(),
    };
    fixture.exceeds(too_much, "size of all attributes");
}

#[test]
fn attributes_do_not_create_feature_state() {
    let mentioned = format!("staff.mentioned.{OWNER}");
    let names = [
        "staff.tag.press",
        mentioned.as_str(),
        "staff.outsider.driver",
        "staff.bot_place",
        "push",
    ];
    let forged = names.map(|name| (name.to_owned(), Value::Text("1\nemail\nken\nken".to_owned())));
    let mut fixture = Fixture::new(forged.into());
    assert_eq!(*fixture.view().features, FeatureState::default());
    let message = Command::PostMessage {
        conversation: CHAT,
        author: Author::External {
            name: "driver".to_owned(),
        },
        body: Body {
            media_type: "text/plain".to_owned(),
            text: "at the door".to_owned(),
        },
    };
    assert_eq!(fixture.apply(message).unwrap_err().code(), "not_permitted");
}

#[test]
fn each_feature_has_its_own_limit() {
    let mut fixture = Fixture::new(BTreeMap::new());
    fixture.exceeds(tag(&"x".repeat(limits::NAME_MAX_BYTES + 1)), "tag");
    for n in 0..limits::TAGS_MAX {
        fixture.run(tag(&format!("t{n}")));
    }
    fixture.exceeds(tag("another"), "number of tags");

    for n in 0..limits::EXTERNAL_PARTICIPANTS_MAX {
        fixture.run(add_external(&format!("p{n}")));
    }
    fixture.exceeds(add_external("another"), "number of external participants");

    for agent in (2..).map(AgentId).take(limits::MENTIONED_AGENTS_MAX) {
        fixture.add_agent(agent);
        fixture.run(mention(agent));
    }
    fixture.exceeds(mention(OWNER), "number of mentioned agents");

    fixture.exceeds(
        subscribe(&"x".repeat(limits::PUSH_ENDPOINT_MAX_BYTES + 1)),
        "push endpoint",
    );
}

#[test]
fn erasure_removes_feature_state() {
    let mut fixture = Fixture::new(BTreeMap::new());
    fixture.use_every_feature();
    let texts = ["tag-press", "driver@example.org", "auth-secret", "flow-welcome"];
    assert!(texts.iter().all(|text| fixture.stores(text)));

    fixture.run(Command::Close {
        conversation: CHAT,
        by: Author::Customer,
        disposition: None,
        resolved: None,
    });
    fixture.run(tag("tag-late"));
    assert!(fixture.stores("tag-late"), "a closed conversation can be tagged");
    fixture.run(Command::Erase {
        conversations: vec![CHAT],
        customers: Vec::new(),
        by: Principal::Admin("root".to_owned()),
    });
    // Reports keep the names of tags, and hold their most recent intervals in memory.
    fixture.index += (limits::RETAINED_REPORT_INTERVALS + 2) * 15 * 60_000;
    fixture.run(Command::Fire {
        timer: routing::command::Timer::QuarterHour,
    });
    for text in texts.into_iter().chain(["tag-late"]) {
        assert!(!fixture.stores(text), "{text}");
    }
}

#[test]
fn a_conversation_keeps_its_latest_devices() {
    let mut fixture = Fixture::new(Default::default());
    for address in ["a", "b", "c", "d", "e", "a", "f"] {
        fixture.run(subscribe(address));
    }
    fixture.run(Command::SetPushSubscription {
        conversation: CHAT,
        change: PushChange::Remove("d".to_owned()),
    });
    let features = fixture.view().features;
    let addresses = features.push_subscriptions.iter().map(|device| device.address.as_str());
    assert_eq!(addresses.collect::<Vec<_>>(), ["c", "e", "a", "f"]);
}

//! Measures how the cost of individual routing commands grows with the number of waiting conversations.
//!
//! A command's cost should grow no faster than the number of conversations that it affects. Run with
//! `cargo bench -p kaiwa-bench --bench command_costs`.

#![allow(clippy::print_stdout)] // The benchmark prints its results.

use std::time::{Duration, Instant};

use routing::command::{COMMAND_SCHEMA, Command, Envelope, Explanation, PresenceChange, Timer};
use routing::ids::{AgentId, CalendarId, Channel, ConversationId, CustomerId, Epoch, Millis, QueueId, TenantId};
use routing::settings::{
    AgentSettings, AtClosing, Calendar, ChannelCapacity, Classification, ClosingAction, Membership, OpenHours,
    Preference, QueueSettings,
};
use routing::state::State;

const Q: QueueId = QueueId(1);
const BOT: AgentId = AgentId(1);
const OFFICE: CalendarId = CalendarId(1);
const CLOSES_MS: Millis = 1_000_000;

struct World {
    state: State,
    index: u64,
}

impl World {
    /// Creates a state with `many` conversations waiting in a queue that has a closing message. All of them prefer one
    /// agent, whose capacity is effectively unlimited.
    fn waiting(many: u128) -> Self {
        let mut world = Self {
            state: State::new(),
            index: 0,
        };
        let mut queue = QueueSettings::named("support");
        queue.calendar = Some(OFFICE);
        queue.at_closing = AtClosing {
            then: ClosingAction::Snooze,
            text: "We write to you tomorrow.".to_owned(),
        };
        let mut office = Calendar {
            hours: vec![OpenHours {
                from_ms: 0,
                to_ms: CLOSES_MS,
            }],
            covered_until_ms: 10 * CLOSES_MS,
            ..Calendar::default()
        };
        (office.settings.name, office.settings.time_zone) = ("office".to_owned(), "UTC".to_owned());
        let mut bot = AgentSettings {
            name: "bot".to_owned(),
            queues: [(Q, Membership::default())].into(),
            ..AgentSettings::default()
        };
        bot.capacity.total = u32::MAX;
        let room = ChannelCapacity {
            concurrent_max: u16::MAX,
            cost: 1,
            exclusive: false,
            interruptible: false,
        };
        bot.capacity.channels = [(chat(), room)].into();
        let settings = [
            Command::PutTenant {
                name: "acme".to_owned(),
            },
            Command::PutCalendar {
                calendar: OFFICE,
                given: office,
            },
            Command::PutQueue {
                queue: Q,
                settings: queue,
            },
            Command::PutAgent {
                agent: BOT,
                settings: bot,
            },
            Command::SignIn {
                agent: BOT,
                presence: PresenceChange::Available,
            },
        ];
        for command in settings {
            world.apply(1, command);
        }
        for id in 1..=many {
            world.apply(1, start(id));
        }
        world
    }

    fn apply(&mut self, at_ms: Millis, command: Command) -> Duration {
        self.index += 1;
        let envelope = Envelope {
            schema: COMMAND_SCHEMA,
            tenant: TenantId(1),
            key: None,
            command,
        };
        let mut events = Vec::new();
        let began = Instant::now();
        let done = self.state.apply(self.index, at_ms, &envelope, &mut events);
        let took = began.elapsed();
        done.unwrap_or_else(|refusal| panic!("{:?}: {refusal}", envelope.command));
        took
    }
}

fn chat() -> Channel {
    Channel("chat".to_owned())
}

fn start(id: u128) -> Command {
    Command::StartConversation {
        conversation: ConversationId(id),
        channel: chat(),
        customer: CustomerId(format!("customer {id}")),
        attributes: [].into(),
        tags: Default::default(),
        classification: Classification {
            queues: vec![Q],
            preferred_agent: Some(Preference {
                agent: BOT,
                wait_ms: CLOSES_MS,
            }),
            ..Classification::default()
        },
        message: None,
        schedule: None,
        callback: None,
    }
}

/// Measures how long the state machine takes to snooze `many` waiting conversations when their queue's business hours
/// end. Returns the best of three runs.
fn closing(many: u128) -> Duration {
    let once = |_| {
        let timer = Timer::CalendarEdge { calendar: OFFICE };
        World::waiting(many).apply(CLOSES_MS, Command::Fire { timer })
    };
    (0..3).map(once).min().unwrap_or_default()
}

/// Measures how long it takes to offer one conversation to an agent and apply the acceptance, while `many`
/// conversations are waiting. Returns the best of 100 attempts.
fn offer(many: u128) -> Duration {
    let mut world = World::waiting(many);
    let mut once = |id| {
        let (conversation, agent) = (ConversationId(id), BOT);
        let explanation = Explanation::default();
        let offered = world.apply(
            2,
            Command::Offer {
                conversation,
                agent,
                explanation,
            },
        );
        let epoch = Epoch(1);
        let accepted = world.apply(
            2,
            Command::AcceptOffer {
                conversation,
                agent,
                epoch,
            },
        );
        offered + accepted
    };
    (1..=100).map(&mut once).min().unwrap_or_default()
}

fn main() {
    println!("| command | 2,000 waiting | 32,000 waiting | ratio (16x the backlog) |\n|---|---|---|---|");
    for (what, few, many) in [
        ("closing time", closing(2_000), closing(32_000)),
        ("offer and accept", offer(2_000), offer(32_000)),
    ] {
        let times = many.as_secs_f64() / few.as_secs_f64();
        println!("| {what} | {few:.1?} | {many:.1?} | {times:.1}x |");
    }
}

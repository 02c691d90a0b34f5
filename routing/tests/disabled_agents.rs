//! Tests that no conversation reaches an agent who was disabled while they were still connected.

use routing::command::{Author, COMMAND_SCHEMA, Command, Envelope, PresenceChange, Principal, TransferTarget, VERSION};
use routing::event::{ConversationView, Phase};
use routing::helpdesk::{Editor, StatusChange, Update};
use routing::ids::{AgentId, Channel, ConversationId, CustomerId, QueueId, TenantId};
use routing::settings::{AgentSettings, Capacity, Classification, Membership, QueueSettings};
use routing::state::State;

pub(crate) const TENANT: TenantId = TenantId(1);
const QUEUE: QueueId = QueueId(1);
pub(crate) const ANA: AgentId = AgentId(1);
const BOB: AgentId = AgentId(2);
pub(crate) const CONVERSATION: ConversationId = ConversationId(1);
const CHANNELS: [&str; 2] = ["chat", "email"];

/// Applies a command, and returns the code of its rejection.
pub(crate) fn apply(state: &mut State, command: Command) -> Result<(), &'static str> {
    let envelope = Envelope {
        schema: COMMAND_SCHEMA,
        tenant: TENANT,
        key: None,
        command,
    };
    let index = state.index() + 1;
    let result = state.apply(index, index, &envelope, &mut Vec::new());
    routing::invariants::check(state).unwrap();
    result.map(drop).map_err(|rejection| rejection.code())
}

/// Returns a state in which both agents are available and one conversation waits.
pub(crate) fn desk(version: u16, channel: &str) -> State {
    let mut state = State::new();
    state.enter(version);
    let (name, queue, settings) = ("acme".to_owned(), QUEUE, QueueSettings::named("support"));
    apply(&mut state, Command::PutTenant { name }).unwrap();
    apply(&mut state, Command::PutQueue { queue, settings }).unwrap();
    for agent in [ANA, BOB] {
        let settings = AgentSettings {
            name: agent.to_string(),
            queues: Membership::plain([QUEUE]),
            capacity: Capacity::every_channel(3),
            ..AgentSettings::default()
        };
        apply(&mut state, Command::PutAgent { agent, settings }).unwrap();
        apply(&mut state, sign_in(agent)).unwrap();
    }
    let start = Command::StartConversation {
        conversation: CONVERSATION,
        channel: Channel(channel.to_owned()),
        customer: CustomerId("eve".to_owned()),
        attributes: Default::default(),
        tags: Default::default(),
        classification: Classification {
            queues: vec![QUEUE],
            ..Classification::default()
        },
        message: None,
        schedule: None,
        callback: None,
    };
    apply(&mut state, start).unwrap();
    state
}

pub(crate) fn view(state: &State) -> ConversationView {
    state.tenant(TENANT).unwrap().conversation(CONVERSATION).unwrap()
}

fn set_disabled(state: &mut State, disabled: bool) {
    apply(state, Command::SetAgentDisabled { agent: ANA, disabled }).unwrap();
}

pub(crate) fn sign_in(agent: AgentId) -> Command {
    let presence = PresenceChange::Available;
    Command::SignIn { agent, presence }
}

fn offer() -> Command {
    Command::Offer {
        conversation: CONVERSATION,
        agent: ANA,
        explanation: Default::default(),
    }
}

pub(crate) fn update(assignee: Option<AgentId>, status: Option<StatusChange>) -> Command {
    Command::UpdateConversation {
        conversation: CONVERSATION,
        editor: Editor {
            by: Principal::Admin("sue".to_owned()),
            supervising: true,
        },
        update: Box::new(Update {
            assignee: assignee.map(Some),
            status,
            ..Update::default()
        }),
    }
}

#[test]
fn no_command_assigns_to_a_disabled_agent() {
    for channel in CHANNELS {
        let mut state = desk(VERSION, channel);
        set_disabled(&mut state, true);
        assert_eq!(apply(&mut state, offer()), Err("wrong_presence"));
        assert_eq!(apply(&mut state, sign_in(ANA)), Err("not_eligible"));
        assert_eq!(apply(&mut state, update(Some(ANA), None)), Err("not_eligible"));

        apply(&mut state, update(Some(BOB), None)).unwrap();
        let transfer = Command::Transfer {
            conversation: CONVERSATION,
            by: BOB,
            epoch: view(&state).epoch,
            target: TransferTarget::Agent {
                agent: ANA,
                wait_ms: 1_000,
            },
            supervising: false,
        };
        assert_eq!(apply(&mut state, transfer), Err("not_eligible"));
        apply(&mut state, update(None, Some(StatusChange::Resolved))).unwrap();
        for status in [None, Some(StatusChange::Open)] {
            assert_eq!(apply(&mut state, update(Some(ANA), status)), Err("not_eligible"));
        }

        set_disabled(&mut state, false);
        apply(&mut state, sign_in(ANA)).unwrap();
        apply(&mut state, update(Some(ANA), Some(StatusChange::Open))).unwrap();
    }
}

#[test]
fn offers_and_assignments_return_to_the_queue() {
    for channel in CHANNELS {
        for command in [offer(), update(Some(ANA), None)] {
            let mut state = desk(VERSION, channel);
            apply(&mut state, command).unwrap();
            set_disabled(&mut state, true);
            assert_eq!(view(&state).phase, Phase::Waiting, "{channel}");
        }
    }
}

#[test]
fn reopened_and_woken_conversations_do_not_return_to_a_disabled_agent() {
    let reopen = Command::Reopen {
        conversation: CONVERSATION,
        by: Author::Customer,
    };
    let open = update(None, Some(StatusChange::Open));
    for channel in CHANNELS {
        for (status, command) in [
            (StatusChange::Resolved, &reopen),
            (StatusChange::Resolved, &open),
            (StatusChange::SnoozedUntil(60_000), &open),
        ] {
            let mut state = desk(VERSION, channel);
            apply(&mut state, update(Some(ANA), None)).unwrap();
            apply(&mut state, update(None, Some(status))).unwrap();
            set_disabled(&mut state, true);
            apply(&mut state, command.clone()).unwrap();
            assert_eq!(view(&state).phase, Phase::Waiting, "{channel}: {command:?}");
            assert_eq!(apply(&mut state, offer()), Err("wrong_presence"));
        }
    }
}

#[test]
fn log_version_1_leaves_a_disabled_agent_signed_in() {
    let mut state = desk(1, "chat");
    set_disabled(&mut state, true);
    apply(&mut state, offer()).unwrap();
}

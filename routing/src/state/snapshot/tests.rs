//! Tests of writing and reading snapshots.

use std::collections::BTreeMap;

use crate::command::{Body, COMMAND_SCHEMA, Command, Envelope, IdempotencyKey, Principal, VERSION};
use crate::ids::{AgentId, Channel, ConversationId, CustomerId, QueueId, TenantId, ViewId};
use crate::settings::resources::{BLOCKLIST_KIND, ResourceChange, ResourceContent, ResourceId};
use crate::settings::saved_views::SavedView;
use crate::settings::{AgentSettings, Classification, QueueSettings};
use crate::state::State;

/// Returns a state with three tenants. Each has a queue, a signed-in agent, conversations and cached results of
/// idempotent commands.
fn state() -> State {
    let mut state = State::new();
    for tenant in (1..4).map(TenantId) {
        let queue = QueueId(1);
        let classification = Classification {
            queues: vec![queue],
            ..Classification::default()
        };
        let mut commands = vec![
            Command::PutTenant {
                name: "acme".to_owned(),
            },
            Command::PutQueue {
                queue,
                settings: QueueSettings::named("support"),
            },
            Command::PutAgent {
                agent: AgentId(1),
                settings: AgentSettings {
                    name: "mia".to_owned(),
                    ..AgentSettings::default()
                },
            },
            Command::SignIn {
                agent: AgentId(1),
                presence: crate::command::PresenceChange::Available,
            },
            Command::PutRules {
                rules: Vec::new(),
                fallback: Some(classification.clone()),
            },
        ];
        commands.extend((1..100).map(|n| Command::StartConversation {
            conversation: ConversationId(n),
            channel: Channel("chat".to_owned()),
            customer: CustomerId(format!("customer {n}")),
            attributes: BTreeMap::new(),
            tags: Default::default(),
            classification: classification.clone(),
            message: Some(Body {
                media_type: "text/plain".to_owned(),
                text: "hello".to_owned(),
            }),
            schedule: None,
            callback: None,
        }));
        for (number, command) in commands.into_iter().enumerate() {
            let number = number as u64 + 1;
            let key = Some(IdempotencyKey {
                principal: Principal::Admin("root".to_owned()),
                instance: 1,
                number,
            });
            let envelope = Envelope {
                schema: COMMAND_SCHEMA,
                tenant,
                key,
                command,
            };
            state
                .apply(number, 1_000 + number, &envelope, &mut Vec::new())
                .expect("applied");
        }
    }
    state
}

fn bytes(state: &State) -> Vec<u8> {
    let mut bytes = Vec::new();
    state.capture().write(&mut bytes).expect("written to memory");
    bytes
}

#[test]
fn snapshot_round_trips() {
    let state = state();
    let back = State::read(&mut bytes(&state).as_slice()).expect("read");
    assert_eq!(back.full_hash(), state.full_hash());
    assert_eq!(
        (back.digest(), back.at_ms(), back.index()),
        (state.digest(), state.at_ms(), state.index())
    );
    crate::invariants::check(&back).expect("invariants");
    assert_eq!(bytes(&back), bytes(&state));
}

#[test]
fn optional_settings_round_trip() {
    let mut state = state();
    let greets = QueueSettings {
        greeting: "Good day.".to_owned(),
        ..QueueSettings::named("support")
    };
    let envelope = Envelope {
        schema: COMMAND_SCHEMA,
        tenant: TenantId(2),
        key: None,
        command: Command::PutQueue {
            queue: QueueId(1),
            settings: greets.clone(),
        },
    };
    state.enter(VERSION);
    state.apply(999, 9_999, &envelope, &mut Vec::new()).expect("applied");
    let back = State::read(&mut bytes(&state).as_slice()).expect("read");
    let queue = |state: &State| state.tenant(TenantId(2)).and_then(|tenant| tenant.queue(QueueId(1)));
    assert_eq!(queue(&back).map(|view| view.settings), Some(greets.into()));
    assert_eq!((back.version(), back.full_hash()), (VERSION, state.full_hash()));
    let policies = |state: &State| state.tenant(TenantId(2)).map(|tenant| tenant.policies().to_vec());
    assert_eq!(policies(&back), policies(&state));
}

#[test]
fn capture_is_unaffected_by_later_commands() {
    let mut state = state();
    let (captured, before) = (state.capture(), bytes(&state));
    let left = Command::CustomerLeft {
        conversation: ConversationId(5),
    };
    let envelope = Envelope {
        schema: COMMAND_SCHEMA,
        tenant: TenantId(2),
        key: None,
        command: left,
    };
    state.apply(999, 9_999, &envelope, &mut Vec::new()).expect("applied");
    let mut written = Vec::new();
    captured.write(&mut written).expect("written");
    assert_eq!(written, before);
    assert_ne!(bytes(&state), before);
}

#[test]
#[ignore = "slow unless optimized: cargo xtask suite simulation"]
fn truncated_snapshot_is_rejected() {
    let whole = bytes(&state());
    for length in (0..whole.len()).step_by(17).chain(whole.len() - 9..whole.len()) {
        assert!(
            State::read(&mut &whole[..length]).is_err(),
            "truncated at {length} of {}",
            whole.len()
        );
    }
}

#[test]
#[ignore = "slow unless optimized: cargo xtask suite simulation"]
fn snapshot_with_flipped_bit_is_rejected() {
    let mut whole = bytes(&state());
    for at in (0..whole.len()).step_by(13) {
        let bit = 1 << (at % 8);
        whole[at] ^= bit;
        assert!(State::read(&mut whole.as_slice()).is_err(), "flipped at {at}");
        whole[at] ^= bit;
    }
    assert!(State::read(&mut whole.as_slice()).is_ok());
}

#[test]
fn unsupported_version_is_named_in_the_error() {
    let mut whole = bytes(&state());
    whole[6] = 9;
    let error = State::read(&mut whole.as_slice()).expect_err("refused");
    assert!(error.to_string().contains("version 9"), "{error}");
}

#[test]
fn holds_may_exceed_the_size_of_one_frame() {
    use crate::platform::holds::{Hold, HoldTarget};

    let hold = Hold {
        // Stands in for a long list of conversations, which is slow to build.
        reason: "x".repeat(super::FRAME_MAX_BYTES as usize / 2),
        by: crate::command::Principal::Admin("root".to_owned()),
        at_ms: 1,
        customers: std::collections::BTreeSet::new(),
        conversations: std::collections::BTreeSet::new(),
    };
    let holds = [1, 2].map(|id| (HoldTarget::Conversation(crate::ids::ConversationId(id)), hold.clone()));
    let stored = super::TenantRows {
        holds: super::Arc::new(holds.into()),
        ..super::TenantRows::default()
    };
    let mut captured = crate::state::State::new().capture();
    captured.tenants.push((super::TenantId(1), stored));
    let mut bytes = Vec::new();
    captured.write(&mut bytes).unwrap();
    let restored = super::read(&mut &bytes[..]).unwrap();
    let is_same = restored.tenants[0].1.holds == captured.tenants[0].1.holds;
    assert!(is_same);
}

/// Applies `command` to the second tenant, always at the same time.
fn change(state: &mut State, command: Command) {
    let envelope = Envelope {
        schema: COMMAND_SCHEMA,
        tenant: TenantId(2),
        key: None,
        command,
    };
    let applied = state.apply(state.index() + 1, 5_000, &envelope, &mut Vec::new());
    applied.expect("applied");
}

fn resource(kind: &str, exists: bool) -> Command {
    let change = ResourceChange {
        resource: ResourceId {
            kind: kind.to_owned(),
            name: "vip".to_owned(),
        },
        expected: None,
        content: exists.then(|| ResourceContent {
            body: "{}".into(),
            needs: Vec::new(),
        }),
    };
    let (changes, by, note) = (vec![change], Principal::Admin("root".to_owned()), String::new());
    Command::ChangeResources { changes, by, note }
}

#[test]
fn settings_version_never_repeats_and_is_equal_on_replicas() {
    let version = |state: &State| state.tenant(TenantId(2)).expect("tenant").settings_version();
    let copy = |state: &State| State::read(&mut bytes(state).as_slice()).expect("read");
    let agent = |name: &str| Command::PutAgent {
        agent: AgentId(1),
        settings: AgentSettings {
            name: name.to_owned(),
            ..AgentSettings::default()
        },
    };
    let tenant = |name: &str| Command::PutTenant { name: name.to_owned() };
    let view = |shared: Option<bool>| Command::PutView {
        agent: AgentId(1),
        view: ViewId(1),
        saved: shared.map(|shared| SavedView {
            name: "urgent".to_owned(),
            filter: BTreeMap::new(),
            shared,
        }),
    };
    let mut state = state();
    // Snapshots of version 1 do not store it.
    let mut restarted = copy(&state);
    state.enter(VERSION);
    restarted.enter(VERSION);
    let mut seen = vec![version(&state)];
    let undone = [
        [resource("tag", true), resource("tag", false)],
        [agent("kim"), agent("mia")],
        [tenant("apex"), tenant("acme")],
        [view(Some(true)), view(None)],
    ];
    for command in undone.into_iter().flatten() {
        assert_eq!(version(&restarted), version(&state));
        change(&mut state, command.clone());
        assert!(!seen.contains(&version(&state)), "{command:?}");
        seen.push(version(&state));
        restarted = copy(&state);
    }
    for command in [
        resource(BLOCKLIST_KIND, true),
        agent("mia"),
        tenant("acme"),
        view(Some(false)),
    ] {
        change(&mut state, command.clone());
        assert_eq!(version(&state), version(&restarted), "{command:?}");
    }
}

//! Checks that the fast path for chat messages behaves exactly like the general path. Random chat histories are applied
//! once with the fast path and once without it, and the results are compared.

use std::cell::Cell;
use std::collections::BTreeMap;

use proptest::prelude::*;
use proptest::test_runner::{Config, TestRunner};

use crate::command::{
    Author, Body, COMMAND_SCHEMA, Command, Envelope, IdempotencyKey, PresenceChange, Principal, Timer, TransferTarget,
    VERSION,
};
use crate::conversation::channels::ChannelAddress;
use crate::event::{Entry, EntryKind, Event, Receipt, TenantEvent};
use crate::ids::{AgentId, Channel, ConversationId, CustomerId, Epoch, Millis, QueueId, TenantId};
use crate::rejection::Rejection;
use crate::settings::{AgentSettings, ChannelCapacity, Classification, Membership, NoReply, QueueSettings, SlaPolicy};
use crate::state::{MessageEnvelope, State, decide};

const TENANT: TenantId = TenantId(1);
const CHAT: ConversationId = ConversationId(1);

fn envelope(command: Command) -> Envelope {
    Envelope {
        schema: COMMAND_SCHEMA,
        tenant: TENANT,
        key: None,
        command,
    }
}

fn channel() -> Channel {
    Channel("chat".to_owned())
}

fn customer() -> CustomerId {
    CustomerId("hana".to_owned())
}

fn classification() -> Classification {
    Classification {
        queues: vec![QueueId(0)],
        ..Classification::default()
    }
}

/// Builds a `PutQueue` command from the random byte `bits`. Bit 0 is the queue ID. Bits 1, 2 and 3 enable the no-reply,
/// idle pause and silent abandonment timeouts.
fn queue(bits: u8) -> Command {
    let if_set = |bit: u8, ms| u64::from(bits >> bit & 1) * ms;
    let settings = QueueSettings {
        no_reply: (bits & 2 > 0).then_some(NoReply {
            after_ms: 9_000,
            exclude_ms: 0,
        }),
        idle_pause_ms: if_set(2, 20_000),
        silent_abandon_ms: if_set(3, 15_000),
        ..QueueSettings::named(&format!("q{}", bits & 1))
    };
    let queue = QueueId((bits & 1).into());
    Command::PutQueue { queue, settings }
}

fn begun(version: u16) -> State {
    let mut log = vec![Command::PutTenant { name: "t".into() }, queue(14), queue(1)];
    for agent in [AgentId(0), AgentId(1)] {
        let mut settings = AgentSettings {
            name: agent.to_string(),
            queues: Membership::plain([QueueId(0), QueueId(1)]),
            ..AgentSettings::default()
        };
        let one = ChannelCapacity {
            concurrent_max: 1,
            cost: 1,
            exclusive: false,
            interruptible: false,
        };
        (settings.capacity.total, settings.capacity.channels) = (1, [(channel(), one)].into());
        let presence = PresenceChange::Available;
        log.extend([
            Command::PutAgent { agent, settings },
            Command::SignIn { agent, presence },
        ]);
    }
    log.push(Command::StartConversation {
        conversation: CHAT,
        channel: channel(),
        customer: customer(),
        attributes: BTreeMap::new(),
        tags: Default::default(),
        classification: classification(),
        message: None,
        schedule: None,
        callback: None,
    });
    let mut state = State::new();
    state.enter(version);
    for command in log {
        state
            .apply(1, 1, &envelope(command), &mut Vec::new())
            .expect("the setup command succeeds");
    }
    state
}

/// Generates a command: usually a message, and sometimes one that affects eligibility for the fast path.
fn command(state: &State, kind: u8, bits: u8) -> Option<Command> {
    let row = state.tenant(TENANT)?.stored.conversations.get(&CHAT)?;
    let (conversation, epoch, any) = (CHAT, row.epoch, AgentId((bits & 1).into()));
    let review = state.tenant(TENANT)?.stored.slas.timer();
    let sla = row
        .timers()
        .find(|due| due.timer == Timer::Sla { conversation } && due.at_ms <= state.at_ms);
    if let Some(due) = review.or(sla).filter(|_| bits > 64) {
        return Some(Command::Fire { timer: due.timer });
    }
    let agent = row.stage.agent().unwrap_or(any);
    let body = |media_type: &str| Body {
        media_type: media_type.to_owned(),
        text: bits.to_string(),
    };
    let post = |author| Command::PostMessage {
        conversation,
        author,
        body: body(if bits == 0 { "" } else { "text/plain" }),
    };
    let reach = |address: &str| ChannelAddress {
        account: "mail".into(),
        address: address.into(),
    };
    Some(match kind {
        0 => queue(bits),
        1 => Command::CustomerLeft { conversation },
        2 => Command::Pause {
            conversation,
            agent,
            epoch,
        },
        3 => Command::Transfer {
            conversation,
            by: agent,
            epoch,
            target: TransferTarget::Queue(QueueId(any.0)),
            supervising: false,
        },
        4 => Command::Close {
            conversation,
            by: Author::Customer,
            disposition: None,
            resolved: None,
        },
        5 => Command::Reopen {
            conversation,
            by: Author::Customer,
        },
        6 => Command::Fire {
            timer: row.timers().next()?.timer,
        },
        7 => Command::SetExternalParticipant {
            conversation,
            name: "courier".to_owned(),
            contact: (bits < 64).then(|| (reach("taro"), CustomerId("taro".into()))),
        },
        8 => Command::ReceiveMessage {
            chat: None,
            from: reach("hana"),
            claim: None,
            provider: bits.into(),
            thread: Some(conversation),
            continues_recent: true,
            is_opt_out: false,
            conversation: ConversationId(2),
            channel: channel(),
            customer: customer(),
            attributes: BTreeMap::new(),
            classification: classification(),
            body: body("text/plain"),
        },
        9 => post(Author::System),
        10 => post(Author::Agent {
            agent: any,
            epoch: Epoch(epoch.0 ^ u64::from(bits >> 7)),
        }),
        11..16 => Command::AssignManually {
            conversation,
            agent,
            by: crate::command::Principal::Admin("key".into()),
        },
        44 => {
            let mut policy = state.tenant(TENANT)?.policy();
            policy.slas = Vec::from_iter((bits > 32).then(|| SlaPolicy {
                next_response_ms: Some(u64::from(bits) * 100),
                resolution_ms: Some(60_000),
                periodic_update_ms: (state.version() > 1 && bits > 200).then_some(10_000),
                ..SlaPolicy::named("standard")
            }));
            Command::ActivatePolicy {
                policy: Box::new(policy),
                expected: None,
                by: crate::command::Principal::Admin("key".into()),
                note: String::new(),
            }
        }
        16..30 => post(Author::Customer),
        _ => post(Author::Agent { agent, epoch }),
    })
}

fn long_way(state: &mut State, command: &Command, at_ms: Millis) -> Result<(Receipt, Vec<Event>), Rejection> {
    state.at_ms = at_ms;
    let moment = state.moment();
    let tenant = state.tenant_mut(TENANT).expect("the tenant exists");
    let (receipt, changes) = decide(tenant, moment, &envelope(command.clone()), Vec::new())?;
    Ok((receipt, tenant.commit(changes)))
}

#[test]
fn fast_path_matches_the_general_path() {
    let steps = prop::collection::vec((0..45u8, any::<u8>(), 0..4u64), 100);
    let taken = Cell::new(0);
    let tried = TestRunner::new(Config::with_cases(300)).run(&(steps, 1..=VERSION), |(steps, version)| {
        let (mut short, mut long, mut at_ms) = (begun(version), begun(version), 1);
        for (kind, bits, seconds) in steps {
            at_ms += seconds * 1_000;
            let Some(command) = command(&long, kind, bits) else {
                continue;
            };
            let mut events = Vec::new();
            let outcome =
                match short
                    .tenant_mut(TENANT)
                    .unwrap()
                    .apply_fast_path(&command, (at_ms, version), &mut events)
                {
                    Some(receipt) => {
                        taken.update(|taken| taken + 1);
                        Ok((receipt, events))
                    }
                    None => long_way(&mut short, &command, at_ms),
                };
            prop_assert_eq!(outcome, long_way(&mut long, &command, at_ms), "{:?}", command);
            let [a, b] = [&short, &long].map(|state| state.tenant(TENANT).unwrap());
            prop_assert_eq!(a.stored.conversations.get(&CHAT), b.stored.conversations.get(&CHAT));
            prop_assert_eq!(&a.index, &b.index);
        }
        prop_assert_eq!(short.rows_hash(), long.rows_hash());
        Ok(())
    });
    tried.unwrap();
    assert!(
        taken.get() > 3_000,
        "the fast path was taken only {} times",
        taken.get()
    );
}

/// Returns the idempotency key of step `step`: usually a new number, and otherwise none, an opaque one, one that
/// arrives out of order, or that of an earlier step.
fn key(step: u64, kind: u8) -> Option<IdempotencyKey> {
    let newest = 100 + 2 * step;
    let (instance, number) = match kind {
        0 => return None,
        1 => (step / 16, IdempotencyKey::opaque_number(1)),
        2 => (0, newest - 7),
        3 => (0, newest - 2),
        4 => (0, step),
        _ => (0, newest),
    };
    Some(IdempotencyKey {
        principal: Principal::Customer(customer()),
        instance,
        number,
    })
}

/// Returns whether one of the events has a message whose text is at `address`.
fn has_text_at(events: &[TenantEvent], address: *const u8) -> bool {
    events.iter().any(|one| match &one.event {
        Event::Entry(Entry {
            kind: EntryKind::Message { body, .. },
            ..
        }) => body.text.as_ptr() == address,
        _ => false,
    })
}

#[test]
fn apply_message_matches_apply() {
    let steps = prop::collection::vec((0..45u8, any::<u8>(), 0..4u64, 0..16u8), 100);
    let (moved, repeated) = (Cell::new(0), Cell::new(0));
    let tried = TestRunner::new(Config::with_cases(100)).run(&steps, |steps| {
        let (mut short, mut long, mut at_ms) = (begun(VERSION), begun(VERSION), 1);
        for (index, (kind, bits, seconds, key_kind)) in (2_u64..).zip(steps) {
            at_ms += seconds * 1_000;
            let Some(command) = command(&long, kind, bits) else {
                continue;
            };
            let envelope = Envelope {
                key: key(index, key_kind),
                ..envelope(command)
            };
            // Some commands are retried.
            for _ in 0..=u8::from(bits.is_multiple_of(8)) {
                let (mut events, mut expected) = (Vec::new(), Vec::new());
                let result = match envelope.command.clone() {
                    Command::PostMessage {
                        conversation,
                        author,
                        body,
                    } => {
                        let address = body.text.as_ptr();
                        let mut message = MessageEnvelope {
                            tenant: TENANT,
                            key: envelope.key.clone(),
                            conversation,
                            author,
                            body,
                        };
                        let result = short.apply_message(index, at_ms, &mut message, &mut events);
                        moved.set(moved.get() + u32::from(has_text_at(&events, address)));
                        let is_repeated = result.as_ref().is_ok_and(|receipt| receipt.repeated);
                        repeated.set(repeated.get() + u32::from(is_repeated));
                        result
                    }
                    _ => short.apply(index, at_ms, &envelope, &mut events),
                };
                let expected_result = long.apply(index, at_ms, &envelope, &mut expected);
                prop_assert_eq!(result, expected_result, "{:?}", envelope);
                prop_assert_eq!(events, expected);
            }
        }
        prop_assert_eq!(short.digest(), long.digest());
        prop_assert_eq!(short.rows_hash(), long.rows_hash());
        Ok(())
    });
    tried.unwrap();
    assert!(moved.get() > 400 && repeated.get() > 40, "{moved:?} {repeated:?}");
}

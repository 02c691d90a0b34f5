//! Tests that deliberately break each state invariant and verify that the invariant checks report it.

use std::collections::BTreeMap;
use std::sync::Arc;

use super::*;
use crate::command::{Body, COMMAND_SCHEMA, Command, Envelope, Explanation, PresenceChange};
use crate::event::{AgentItem, AgentItemKind, Entry, OfferOutcome, UnassignReason};
use crate::ids::Channel;
use crate::ids::CustomerId;
use crate::report::{Credit, ResultKind, Results};
use crate::settings::{AgentSettings, Capacity, Classification, Membership, QueueSettings};
use crate::view::Presence;

const TENANT: TenantId = TenantId(1);
const MIA: AgentId = AgentId(1);
const SUPPORT: QueueId = QueueId(1);
const C: ConversationId = ConversationId(1);

fn chat() -> Channel {
    Channel("chat".to_owned())
}

fn agent_settings(concurrent_max: u16) -> AgentSettings {
    let limits = ChannelCapacity {
        concurrent_max,
        cost: 1,
        exclusive: false,
        interruptible: false,
    };
    let capacity = Capacity {
        total: 9,
        channels: BTreeMap::from([(chat(), limits)]),
        interruptible: 0,
        other_channels: false,
    };
    AgentSettings {
        name: "mia".to_owned(),
        queues: Membership::plain([SUPPORT]),
        capacity,
        ..AgentSettings::default()
    }
}

/// Returns a state in which one conversation is offered to one agent, and the history of its events.
fn offered() -> (State, History) {
    offered_in_version(1)
}

fn offered_in_version(version: u16) -> (State, History) {
    let (mut state, mut history) = (State::new(), History::default());
    state.enter(version);
    let commands = [
        Command::PutTenant {
            name: "acme".to_owned(),
        },
        Command::PutQueue {
            queue: SUPPORT,
            settings: QueueSettings::named("support"),
        },
        Command::PutAgent {
            agent: MIA,
            settings: agent_settings(1),
        },
        Command::SignIn {
            agent: MIA,
            presence: PresenceChange::Available,
        },
        Command::StartConversation {
            conversation: C,
            channel: chat(),
            customer: CustomerId("bob".to_owned()),
            attributes: BTreeMap::new(),
            tags: Default::default(),
            classification: Classification {
                queues: vec![SUPPORT],
                ..Classification::default()
            },
            message: Some(Body {
                media_type: "text/plain".to_owned(),
                text: "hello".to_owned(),
            }),
            schedule: None,
            callback: None,
        },
        Command::Offer {
            conversation: C,
            agent: MIA,
            explanation: Explanation::default(),
        },
    ];
    for (index, command) in commands.into_iter().enumerate() {
        let mut events = Vec::new();
        let envelope = Envelope {
            schema: COMMAND_SCHEMA,
            tenant: TENANT,
            key: None,
            command,
        };
        state
            .apply(index as u64, 1_000, &envelope, &mut events)
            .expect("applied");
        events
            .iter()
            .for_each(|emitted| history.observe(&emitted.event).expect("in order"));
    }
    check(&state).expect("invariants hold");
    history
        .check(state.tenant(TENANT).expect("the tenant"))
        .expect("history matches");
    (state, history)
}

#[track_caller]
fn broken(letter: char, breaks: impl FnOnce(&mut Tenant)) {
    let (mut state, _) = offered();
    breaks(state.tenant_mut(TENANT).expect("the tenant"));
    let violation = check(&state).expect_err("a violation");
    assert_eq!(violation.letter, letter, "{violation}");
}

#[test]
fn c_detects_offer_to_unavailable_agent() {
    broken('C', |tenant| {
        tenant.stored.agents.get_mut(&MIA).expect("mia").presence = Presence::Draining
    });
    broken('C', |tenant| _ = tenant.stored.agents.remove(&MIA));
    broken('C', |tenant| {
        tenant.stored.conversations.get_mut(&C).expect("c").epoch = Epoch(0)
    });
}

#[test]
fn c_detects_parallel_offer_to_unknown_or_duplicate_agent() {
    for beside in [vec![AgentId(7)], vec![MIA]] {
        broken('C', |tenant| {
            tenant.stored.conversations.get_mut(&C).expect("c").offers.also_offered = beside.into();
        });
    }
}

#[test]
fn c_detects_offer_that_ends_twice_or_outlasts_assignment() {
    let (state, history) = offered();
    let item = |agent_seq, kind| {
        Event::Agent(AgentItem {
            agent: MIA,
            agent_seq,
            at_ms: 0,
            kind,
        })
    };
    let ended = || AgentItemKind::OfferEnded {
        conversation: C,
        epoch: Epoch(1),
        outcome: OfferOutcome::Expired,
    };
    let mut ends = history.clone();
    ends.observe(&item(3, ended())).expect("it was offered");
    let tenant = state.tenant(TENANT).expect("the tenant");
    assert_eq!(ends.check(tenant).expect_err("still outstanding").letter, 'C');
    refused('C', &mut ends, item(4, ended()));
    let assigned = AgentItemKind::Assigned {
        conversation: C,
        epoch: Epoch(1),
        queue: SUPPORT,
        channel: chat(),
        customer: CustomerId("bob".to_owned()),
    };
    refused('C', &mut history.clone(), item(3, assigned));
}

#[test]
fn d_detects_incorrect_or_excessive_load() {
    broken('D', |tenant| {
        tenant.stored.agents.get_mut(&MIA).expect("mia").load.clear()
    });
    broken('D', |tenant| {
        tenant.stored.agents.get_mut(&MIA).expect("mia").settings = Arc::new(agent_settings(0))
    });
}

#[test]
fn e_detects_stream_gap_and_cursor_past_end() {
    broken('E', |tenant| {
        tenant.stored.agents.get_mut(&MIA).expect("mia").agent_seq += 1
    });
    broken('E', |tenant| _ = tenant.stored.streams.remove(&MIA));
    broken('E', |tenant| {
        tenant
            .stored
            .conversations
            .get_mut(&C)
            .expect("c")
            .last_seq_for_customer = 9
    });
}

#[test]
fn h_detects_index_that_differs_from_rows() {
    broken('H', |tenant| tenant.index.owners.clear());
    broken('H', |tenant| {
        tenant.stored.conversations.get_mut(&C).expect("c").arrival = 9
    });
}

#[test]
fn i_detects_missing_timer() {
    broken('I', |tenant| {
        tenant.stored.conversations.get_mut(&C).expect("c").alarms.clear()
    });
    broken('I', |tenant| {
        tenant.stored.conversations.get_mut(&C).expect("c").offers.only = Some(MIA)
    });
}

#[test]
fn sampled_check_finds_violation_and_wraps_around() {
    let (mut state, _) = offered();
    let tenant = state.tenant_mut(TENANT).expect("the tenant");
    tenant.stored.conversations.get_mut(&C).expect("c").alarms.clear();
    let (first, next) = check_some(&state, ConversationId(0), 1);
    assert!(first.is_err());
    assert_eq!(next, C, "the next sample starts after the last checked row");
    assert_eq!(
        check_some(&state, next, 1),
        (Ok(()), ConversationId(0)),
        "sampling restarts after the last row"
    );
}

#[track_caller]
fn refused(letter: char, history: &mut History, event: Event) {
    let violation = history.observe(&event).expect_err("a violation");
    assert_eq!(violation.letter, letter, "{violation}");
}

#[test]
fn history_rejects_inconsistent_events() {
    let (state, history) = offered();
    let entry = |seq, prev_for_customer| {
        let kind = EntryKind::Paused;
        Event::Entry(Entry {
            conversation: C,
            seq,
            prev_for_customer,
            at_ms: 0,
            kind,
            by: None,
        })
    };
    let observe = |event: Event, letter| refused(letter, &mut history.clone(), event);
    observe(entry(1, 0), 'E');
    observe(entry(3, 1), 'E');
    observe(entry(2, 0), 'E');
    let kind = AgentItemKind::Presence {
        presence: Presence::Available,
    };
    observe(
        Event::Agent(AgentItem {
            agent: MIA,
            agent_seq: 9,
            at_ms: 0,
            kind,
        }),
        'E',
    );
    observe(Event::DemandEnded { conversation: C }, 'I');
    let assigned = |epoch| Event::Assigned {
        conversation: C,
        queue: SUPPORT,
        agent: MIA,
        epoch: Epoch(epoch),
        waited_ms: 0,
        first: true,
    };
    let mut owned = history.clone();
    owned.observe(&assigned(4)).expect("the first owner");
    refused('C', &mut owned.clone(), assigned(5));
    let left = |epoch| Event::Unassigned {
        conversation: C,
        queue: SUPPORT,
        agent: MIA,
        epoch: Epoch(epoch),
        reason: UnassignReason::Closed,
    };
    refused('C', &mut owned.clone(), left(3));
    owned.observe(&left(4)).expect("the owner leaves");
    refused('C', &mut owned, assigned(4));
    let mut supply = state.tenant(TENANT).expect("the tenant").views().supplies.remove(0);
    *supply.load.get_mut(&chat()).expect("an offer") += 1;
    supply.used += 1;
    observe(Event::Supply(supply), 'D');
}

#[test]
fn j_detects_changed_age() {
    let (_, mut history) = offered();
    let demand = Demand {
        conversation: C,
        queue: SUPPORT,
        channel: chat(),
        priority: 5,
        expedited: false,
        since_ms: 2_000,
        arrival: 1,
        required: Arc::from([]),
        preferred: Arc::from([]),
        only: None,
        excluded: Vec::new(),
        held: false,
        rings: 0,
        selectors: Arc::from([]),
        awaits_opening: false,
        awaits_pick: false,
        awaits_rules: false,
        skipped_agent: None,
        sla_due_ms: None,
        offers: 0,
    };
    refused('J', &mut history, Event::Demand(demand));
}

#[test]
fn history_check_detects_missing_event() {
    let (state, mut history) = offered();
    history.timers.clear();
    let violation = history
        .check(state.tenant(TENANT).expect("the tenant"))
        .expect_err("a violation");
    assert_eq!(violation.letter, 'I');
}

#[test]
fn r_detects_a_wrong_stopwatch_or_owed_response() {
    let accept = Envelope {
        schema: COMMAND_SCHEMA,
        tenant: TENANT,
        key: None,
        command: Command::AcceptOffer {
            conversation: C,
            agent: MIA,
            epoch: Epoch(1),
        },
    };
    for fault in 0..3 {
        let (mut state, _) = offered_in_version(crate::command::VERSION);
        state.apply(9, 2_000, &accept, &mut Vec::new()).expect("applied");
        check(&state).expect("invariants hold");
        let tenant = state.tenant_mut(TENANT).expect("the tenant");
        let row = tenant.stored.conversations.get_mut(&C).expect("c");
        match fault {
            0 => row.extension_mut().responses = None,
            1 => row.responses_mut().expect("a stopwatch").owed = None,
            _ => row.responses_mut().expect("a stopwatch").stopwatch.calendar = Some(crate::ids::CalendarId(1)),
        }
        assert_eq!(check(&state).expect_err("a violation").letter, 'R', "fault {fault}");
    }
}

#[test]
fn r_detects_a_rewritten_result() {
    let of = |agent, kinds: &[ResultKind]| {
        let (mut results, queue) = (Results::default(), Some(SUPPORT));
        for kind in kinds {
            results.record(1_000, Credit { agent, queue }, None, kind.clone());
        }
        results
    };
    let next = ResultKind::NextResponses { count: 1, total_ms: 5 };
    let kinds = [next.clone(), ResultKind::Rating(1), next, ResultKind::Return];
    let before = of(Some(MIA), &kinds[..2]);
    assert!(results::extends(&of(Some(MIA), &kinds), &before));
    assert!(!results::extends(&of(None, &kinds), &before));
    assert!(!results::extends(&of(Some(MIA), &kinds[..1]), &before));
    assert!(!results::extends(&before, &of(Some(MIA), &kinds[..3])));
}

use crate::command::{COMMAND_SCHEMA, Command, Envelope, Principal};
use crate::ids::{Channel, ConversationId, CustomerId, QueueId, TenantId};
use crate::limits::SLA_REVIEW_BATCH;
use crate::settings::{Classification, QueueSettings, SlaPolicy};
use crate::state::State;

const TENANT: TenantId = TenantId(1);

fn apply(state: &mut State, command: Command) {
    let envelope = Envelope {
        schema: COMMAND_SCHEMA,
        tenant: TENANT,
        key: None,
        command,
    };
    state
        .apply(state.index() + 1, 1_000, &envelope, &mut Vec::new())
        .unwrap();
}

#[test]
fn a_new_policy_reaches_open_conversations_in_batches_that_survive_restarts() {
    let (mut state, queue, total) = (State::new(), QueueId(1), 2 * SLA_REVIEW_BATCH + 1);
    apply(
        &mut state,
        Command::PutTenant {
            name: "acme".to_owned(),
        },
    );
    let settings = QueueSettings::named("support");
    apply(&mut state, Command::PutQueue { queue, settings });
    for number in 1..=total {
        let start = Command::StartConversation {
            conversation: ConversationId(number as u128),
            channel: Channel("email".to_owned()),
            customer: CustomerId(number.to_string()),
            attributes: Default::default(),
            tags: Default::default(),
            classification: Classification {
                queues: vec![queue],
                ..Classification::default()
            },
            message: None,
            schedule: None,
            callback: None,
        };
        apply(&mut state, start);
    }
    let mut policy = Box::new(state.tenant(TENANT).unwrap().policy());
    policy.slas = vec![SlaPolicy {
        resolution_ms: Some(60_000),
        ..SlaPolicy::named("standard")
    }];
    let (by, note) = (Principal::Admin("root".to_owned()), String::new());
    apply(
        &mut state,
        Command::ActivatePolicy {
            policy,
            expected: None,
            by,
            note,
        },
    );

    let mut progress = Vec::new();
    while let Some(due) = state.tenant(TENANT).unwrap().stored.slas.timer() {
        apply(&mut state, Command::Fire { timer: due.timer });
        let mut snapshot = Vec::new();
        state.capture().write(&mut snapshot).unwrap();
        state = State::read(&mut snapshot.as_slice()).unwrap();
        let demands = state.tenant(TENANT).unwrap().views().demands;
        progress.push(
            demands
                .iter()
                .filter(|demand| demand.sla_due_ms == Some(61_000))
                .count(),
        );
    }
    assert_eq!(progress, [SLA_REVIEW_BATCH, 2 * SLA_REVIEW_BATCH, total]);
}

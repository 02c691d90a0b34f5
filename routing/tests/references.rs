//! Tests that the state has the last word on references, whatever the service layer saw before it proposed a command.

use routing::command::{COMMAND_SCHEMA, Command, Envelope, Principal};
use routing::conditions::{Condition, Conditions, Field, Operator};
use routing::ids::{AgentId, QueueId, TenantId, ViewId};
use routing::settings::references::TYPED_REFERENCES_SINCE;
use routing::settings::resources::{Needed, ResourceChange, ResourceContent, ResourceId};
use routing::settings::saved_views::SavedView;
use routing::settings::{AgentSettings, QueueSettings, SlaPolicy};
use routing::state::State;

const TENANT: TenantId = TenantId(1);
const QUEUE: QueueId = QueueId(1);
const AGENT: AgentId = AgentId(1);

/// Returns the code of the command's rejection, or `ok`.
fn apply(state: &mut State, command: Command) -> &'static str {
    let envelope = Envelope {
        schema: COMMAND_SCHEMA,
        tenant: TENANT,
        key: None,
        command,
    };
    let index = state.index() + 1;
    let result = state.apply(index, index, &envelope, &mut Vec::new());
    result.map_or_else(|rejection| rejection.code(), |_| "ok")
}

/// Saves a resource with these dependencies, or deletes it.
fn change(kind: &str, needs: Option<Vec<Needed>>) -> Command {
    let change = ResourceChange {
        resource: ResourceId {
            kind: kind.to_owned(),
            name: "x".to_owned(),
        },
        expected: None,
        content: needs.map(|needs| ResourceContent {
            body: "{}".into(),
            needs,
        }),
    };
    let (changes, by, note) = (vec![change], Principal::Admin("root".to_owned()), String::new());
    Command::ChangeResources { changes, by, note }
}

fn view_of_queue(shared: bool) -> Command {
    Command::PutView {
        agent: AGENT,
        view: ViewId(1),
        saved: Some(SavedView {
            name: "Support".to_owned(),
            filter: [("queue".to_owned(), QUEUE.to_string())].into(),
            shared,
        }),
    }
}

fn tenant(version: u16) -> State {
    let mut state = State::new();
    state.enter(version);
    let name = "acme".to_owned();
    assert_eq!(apply(&mut state, Command::PutTenant { name }), "ok");
    let (queue, settings) = (QUEUE, QueueSettings::named("support"));
    assert_eq!(apply(&mut state, Command::PutQueue { queue, settings }), "ok");
    let settings = AgentSettings {
        name: "ann".to_owned(),
        ..AgentSettings::default()
    };
    assert_eq!(apply(&mut state, Command::PutAgent { agent: AGENT, settings }), "ok");
    state
}

#[test]
fn a_tag_that_an_sla_tests_is_kept_from_version_2() {
    for (version, expected) in [(1, "ok"), (TYPED_REFERENCES_SINCE, "in_use")] {
        let state = &mut tenant(version);
        assert_eq!(apply(state, change("tag", Some(Vec::new()))), "ok");
        let mut policy = Box::new(state.tenant(TENANT).unwrap().policy());
        policy.slas.push(SlaPolicy {
            conditions: Conditions::all([Condition::new(Field::Tag, Operator::Is, ["x"])]),
            first_response_ms: Some(60_000),
            ..SlaPolicy::named("Gold")
        });
        let activate = Command::ActivatePolicy {
            policy,
            expected: None,
            by: Principal::Admin("root".to_owned()),
            note: String::new(),
        };
        assert_eq!(apply(state, activate), "ok");
        assert_eq!(apply(state, change("tag", None)), expected);
    }
}

#[test]
fn a_shared_view_and_the_deletion_of_its_queue_exclude_each_other() {
    let state = &mut tenant(TYPED_REFERENCES_SINCE);
    let remove = || Command::RemoveQueue { queue: QUEUE };
    assert_eq!(apply(state, view_of_queue(true)), "ok");
    assert_eq!(apply(state, remove()), "in_use");
    assert_eq!(apply(state, view_of_queue(false)), "ok");
    assert_eq!(apply(state, remove()), "ok");
    assert_eq!(apply(state, view_of_queue(true)), "unknown_queue");
}

#[test]
fn an_agent_whom_a_resource_needs_is_kept_until_disabled() {
    let (state, agent, disabled) = (&mut tenant(TYPED_REFERENCES_SINCE), AGENT, true);
    let save = || change("macro", Some(vec![Needed::Agent(agent)]));
    assert_eq!(save().since(), TYPED_REFERENCES_SINCE);
    assert_eq!(apply(state, save()), "ok");
    assert_eq!(apply(state, Command::RemoveAgent { agent }), "in_use");
    assert_eq!(apply(state, Command::SetAgentDisabled { agent, disabled }), "ok");
    assert_eq!(apply(state, Command::RemoveAgent { agent }), "ok");
    assert_eq!(apply(state, save()), "unknown_agent");
}

//! Tests of what happens to a conversation whose assignee is away, offline or out of office.

use routing::command::{Author, Body, Command, PresenceChange, Principal, Timer, VERSION};
use routing::conversation::files::Blob;
use routing::event::{AgentItemKind, UnassignReason};
use routing::helpdesk::StatusChange;
use routing::ids::Millis;
use routing::platform::automation::ACTOR;
use routing::platform::out_of_office::{COLLECTION, key};
use routing::platform::records::{RecordId, RecordPart, RecordValue, RecordWrite};
use routing::state::State;

use crate::disabled_agents::{ANA, CONVERSATION, TENANT, apply, desk, sign_in, update, view};

const SIGN_OUT: Command = Command::SignOut { agent: ANA };

fn assigned(version: u16, channel: &str, status: Option<StatusChange>) -> State {
    let mut state = desk(version, channel);
    apply(&mut state, update(Some(ANA), status)).unwrap();
    state
}

fn away(reason: &str) -> Command {
    let presence = PresenceChange::Away(reason.to_owned());
    Command::SignIn { agent: ANA, presence }
}

fn reply() -> Command {
    let (media_type, text) = ("text/plain".to_owned(), "Hello?".to_owned());
    Command::PostMessage {
        conversation: CONVERSATION,
        author: Author::Customer,
        body: Body { media_type, text },
    }
}

fn go_out_of_office(state: &mut State, until_ms: Millis) {
    let value = RecordValue {
        id: 1,
        bytes: 1,
        conversation: None,
    };
    let (collection, key) = (COLLECTION.to_owned(), key(ANA, until_ms));
    let write = RecordWrite {
        parts: vec![RecordPart {
            value,
            offset: 0,
            content: Blob(vec![0].into()),
        }],
        changes: vec![(RecordId { collection, key }, Some(value.id))],
        ..RecordWrite::default()
    };
    apply(state, Command::WriteRecords(Box::new(write))).unwrap();
    apply(state, SIGN_OUT).unwrap();
}

/// Returns why Ana lost the conversation, or `None` if she still has it.
fn loss(state: &State) -> Option<UnassignReason> {
    let items = state.tenant(TENANT).unwrap().agent_stream(ANA, 0).unwrap();
    let reason = items.into_iter().find_map(|item| match item.kind {
        AgentItemKind::Unassigned { reason, .. } => Some(reason),
        _ => None,
    });
    assert_eq!(view(state).assignee, reason.is_none().then_some(ANA));
    reason
}

#[test]
fn a_chat_returns_to_an_assignee_who_is_there_or_records_why_not() {
    let snoozed = StatusChange::SnoozedUntil(60_000);
    for (status, change, expected) in [
        (snoozed, away("lunch"), None),
        (snoozed, SIGN_OUT, Some(UnassignReason::SignedOut)),
        (StatusChange::Pending, away("busy"), None),
        (StatusChange::Pending, away("lunch"), Some(UnassignReason::Away)),
    ] {
        for (version, expected) in [(1, Some(UnassignReason::Reassigned)), (VERSION, expected)] {
            let mut state = assigned(version, "chat", Some(status));
            apply(&mut state, change.clone()).unwrap();
            apply(&mut state, reply()).unwrap();
            assert_eq!(loss(&state), expected, "version {version}: {status:?}, {change:?}");
        }
    }
}

#[test]
fn a_reply_leaves_an_assignee_who_is_out_of_office() {
    let lost = Some(UnassignReason::OutOfOffice);
    for (version, until_ms, meanwhile, expected) in [
        (VERSION, Millis::MAX, vec![], lost.clone()),
        (VERSION, Millis::MAX, vec![away("busy"), SIGN_OUT], lost),
        (VERSION, Millis::MAX, vec![away("busy")], None),
        (VERSION, Millis::MAX, vec![sign_in(ANA), SIGN_OUT], None),
        (VERSION, 1, vec![], None),
        (1, Millis::MAX, vec![], None),
    ] {
        for status in [None, Some(StatusChange::Pending)] {
            let mut state = assigned(version, "email", status);
            go_out_of_office(&mut state, until_ms);
            for command in &meanwhile {
                apply(&mut state, command.clone()).unwrap();
            }
            assert_eq!(loss(&state), None);
            apply(&mut state, reply()).unwrap();
            assert_eq!(loss(&state), expected, "version {version}: {until_ms}, {meanwhile:?}");
        }
    }
}

#[test]
fn a_snooze_that_ends_leaves_an_assignee_who_is_out_of_office() {
    let mut state = assigned(VERSION, "email", None);
    // Each command takes a millisecond, so the snooze is due when its timer fires below.
    let snoozed = StatusChange::SnoozedUntil(state.index() + 3);
    apply(&mut state, update(None, Some(snoozed))).unwrap();
    go_out_of_office(&mut state, Millis::MAX);
    let timer = Timer::Scheduled {
        conversation: CONVERSATION,
    };
    apply(&mut state, Command::Fire { timer }).unwrap();
    assert_eq!(loss(&state), Some(UnassignReason::OutOfOffice));
}

#[test]
fn only_a_person_assigns_to_an_agent_who_is_out_of_office() {
    let mut state = desk(VERSION, "email");
    go_out_of_office(&mut state, Millis::MAX);
    let mut by_rule = update(Some(ANA), None);
    if let Command::UpdateConversation { editor, .. } = &mut by_rule {
        editor.by = Principal::Admin(ACTOR.to_owned());
    }
    assert_eq!(apply(&mut state, by_rule), Err("not_eligible"));
    apply(&mut state, update(Some(ANA), None)).unwrap();
}

#[test]
fn disabling_an_assignee_records_why() {
    let mut state = assigned(VERSION, "email", None);
    let (agent, disabled) = (ANA, true);
    apply(&mut state, Command::SetAgentDisabled { agent, disabled }).unwrap();
    assert_eq!(loss(&state), Some(UnassignReason::Deactivated));
}

//! Tests of the record of which customers are present because of a connection.

use routing::command::{Author, Body, COMMAND_SCHEMA, Command, Envelope};
use routing::event::{Event, TenantEvent};
use routing::ids::{Channel, ConversationId, CustomerId, QueueId, TenantId};
use routing::settings::{Classification, QueueSettings};
use routing::state::State;

const TENANT: TenantId = TenantId(1);
const CHAT: ConversationId = ConversationId(1);

fn apply(state: &mut State, command: Command) -> Vec<TenantEvent> {
    let envelope = Envelope {
        schema: COMMAND_SCHEMA,
        tenant: TENANT,
        key: None,
        command,
    };
    let (index, mut events) = (state.index() + 1, Vec::new());
    state.apply(index, index, &envelope, &mut events).unwrap();
    events
}

fn with_waiting_chat() -> State {
    let mut state = State::new();
    let (name, queue, settings) = ("acme".to_owned(), QueueId(1), QueueSettings::named("support"));
    let start = Command::StartConversation {
        conversation: CHAT,
        channel: Channel("chat".to_owned()),
        customer: CustomerId("bob".to_owned()),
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
    apply(&mut state, Command::PutTenant { name });
    apply(&mut state, Command::PutQueue { queue, settings });
    apply(&mut state, start);
    state
}

/// Returns whether the customer is present, and whether that depends on a connection.
fn presence(state: &State) -> (bool, bool) {
    let tenant = state.tenant(TENANT).unwrap();
    let is_connected = tenant.is_customer_connected(CHAT);
    let listed = Vec::from_iter(tenant.conversations_with_connected_customer());
    assert_eq!(listed, Vec::from_iter(is_connected.then_some(CHAT)));
    (tenant.conversation(CHAT).unwrap().customer_present, is_connected)
}

#[test]
fn a_connection_is_recorded_silently_until_the_customer_leaves() {
    let (mut state, conversation) = (with_waiting_chat(), CHAT);
    assert_eq!(presence(&state), (true, false));
    let events = apply(&mut state, Command::CustomerConnected { conversation });
    assert!(!events.iter().any(|it| matches!(it.event, Event::Conversation(_))));
    assert_eq!(presence(&state), (true, true));

    let message = Command::PostMessage {
        conversation,
        author: Author::Customer,
        body: Body {
            media_type: "text/plain".to_owned(),
            text: "hello".to_owned(),
        },
    };
    for (command, expected) in [
        (message, (true, true)),
        (Command::CustomerLeft { conversation }, (false, false)),
        (Command::CustomerConnected { conversation }, (true, true)),
        (Command::CustomerLeft { conversation }, (false, false)),
        (Command::CustomerReturned { conversation }, (true, false)),
    ] {
        apply(&mut state, command.clone());
        assert_eq!(presence(&state), expected, "{command:?}");
    }
}

#[test]
fn a_reopened_conversation_does_not_count_on_an_earlier_connection() {
    let (mut state, conversation) = (with_waiting_chat(), CHAT);
    let close = Command::Close {
        conversation,
        by: Author::Customer,
        disposition: None,
        resolved: None,
    };
    let by = Author::System;
    for (command, expected) in [
        (Command::CustomerConnected { conversation }, (true, true)),
        (close, (true, false)),
        (Command::CustomerConnected { conversation }, (true, false)),
        (Command::Reopen { conversation, by }, (true, false)),
        (Command::CustomerConnected { conversation }, (true, true)),
    ] {
        apply(&mut state, command.clone());
        assert_eq!(presence(&state), expected, "{command:?}");
    }
}

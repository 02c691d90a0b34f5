//! Tests of the notice that a waiting customer gets at closing time.

use routing::command::{COMMAND_SCHEMA, Command, Envelope, Explanation, PresenceChange, Timer, VERSION, Value};
use routing::event::{EntryKind, Event};
use routing::ids::{AgentId, CalendarId, Channel, ConversationId, CustomerId, QueueId, TenantId};
use routing::settings::{
    AgentSettings, Calendar, Capacity, Classification, ClosingAction, Membership, OpenHours, QueueSettings, WhenClosed,
};
use routing::state::State;

const QUEUE: QueueId = QueueId(1);
const OTHER: QueueId = QueueId(2);
const OFFICE: CalendarId = CalendarId(1);
const CLOSES_MS: u64 = 60_000;

/// Applies a command, and returns the texts of the messages that it posts.
fn apply(state: &mut State, at_ms: u64, command: Command) -> Vec<String> {
    let envelope = Envelope {
        schema: COMMAND_SCHEMA,
        tenant: TenantId(1),
        key: None,
        command,
    };
    let (index, mut events, mut texts) = (state.index() + 1, Vec::new(), Vec::new());
    state.apply(index, at_ms, &envelope, &mut events).unwrap();
    for emitted in &events {
        if let Event::Entry(entry) = &emitted.event
            && let EntryKind::Message { body, .. } = &entry.kind
        {
            texts.push(body.text.clone());
        }
    }
    texts
}

/// Returns a state in which one conversation waits in an open queue.
fn waiting(version: u16, channel: &str, language: &str, mut settings: QueueSettings) -> State {
    let mut given = Calendar {
        hours: vec![OpenHours {
            from_ms: 0,
            to_ms: CLOSES_MS,
        }],
        covered_until_ms: 10 * CLOSES_MS,
        ..Calendar::default()
    };
    (given.settings.name, given.settings.time_zone) = ("office".to_owned(), "UTC".to_owned());
    let (name, calendar, queue) = ("acme".to_owned(), OFFICE, QUEUE);
    settings.calendar = Some(calendar);
    let mut state = State::new();
    state.enter(version);
    for command in [
        Command::PutTenant { name },
        Command::PutCalendar { calendar, given },
        Command::PutQueue {
            queue: OTHER,
            settings: QueueSettings::named("other"),
        },
        Command::PutQueue { queue, settings },
        Command::StartConversation {
            conversation: ConversationId(1),
            channel: Channel(channel.to_owned()),
            customer: CustomerId("eve".to_owned()),
            attributes: [("language".to_owned(), Value::Text(language.to_owned()))].into(),
            tags: Default::default(),
            classification: Classification {
                queues: vec![queue],
                ..Classification::default()
            },
            message: None,
            schedule: None,
            callback: None,
        },
    ] {
        apply(&mut state, 1, command);
    }
    state
}

/// Returns the messages that the conversation gets when its queue closes, one per line.
fn close(mut state: State) -> String {
    let timer = Timer::CalendarEdge { calendar: OFFICE };
    apply(&mut state, CLOSES_MS, Command::Fire { timer }).join("\n")
}

fn told(version: u16, channel: &str, language: &str, settings: QueueSettings) -> String {
    close(waiting(version, channel, language, settings))
}

fn told_during_offer(version: u16, then: ClosingAction, text: &str) -> String {
    let mut settings = queue(then);
    settings.at_closing.text = text.to_owned();
    let mut state = waiting(version, "chat", "en", settings);
    let (agent, presence) = (AgentId(1), PresenceChange::Available);
    let settings = AgentSettings {
        name: "ana".to_owned(),
        queues: Membership::plain([QUEUE]),
        capacity: Capacity::every_channel(3),
        ..AgentSettings::default()
    };
    for command in [
        Command::PutAgent { agent, settings },
        Command::SignIn { agent, presence },
        Command::Offer {
            conversation: ConversationId(1),
            agent,
            explanation: Explanation::default(),
        },
    ] {
        apply(&mut state, CLOSES_MS - 1_000, command);
    }
    close(state)
}

fn queue(then: ClosingAction) -> QueueSettings {
    let mut settings = QueueSettings::named("support");
    settings.at_closing.then = then;
    settings
}

#[test]
fn a_waiting_chat_is_told_what_happens_next() {
    for (then, english, japanese) in [
        (ClosingAction::Serve, "You keep your place", "順番"),
        (ClosingAction::Snooze, "you do not need to wait", "必要はありません"),
        (ClosingAction::MoveQueue(OTHER), "another team", "別の窓口"),
    ] {
        for (language, expected) in [("en", english), ("de", english), ("ja-JP", japanese)] {
            let text = told(VERSION, "chat", language, queue(then));
            assert!(text.contains(expected), "{then:?} in {language}: {text}");
        }
    }
}

#[test]
fn the_texts_of_the_queue_come_first() {
    let mut settings = queue(ClosingAction::Serve);
    let text = "We are closed.".to_owned();
    settings.when_closed = WhenClosed::Offline { text };
    assert_eq!(told(VERSION, "chat", "en", settings.clone()), "We are closed.");
    settings.at_closing.text = "Good night.".to_owned();
    for channel in ["chat", "email"] {
        assert_eq!(told(VERSION, channel, "en", settings.clone()), "Good night.");
    }
}

#[test]
fn there_is_no_default_for_email_or_in_log_version_1() {
    assert_eq!(told(VERSION, "email", "en", queue(ClosingAction::Serve)), "");
    assert_eq!(told(1, "chat", "en", queue(ClosingAction::Serve)), "");
}

#[test]
fn a_chat_that_is_being_offered_gets_the_default_only_if_the_queue_has_no_text() {
    let text = "Good night.";
    assert_eq!(told_during_offer(VERSION, ClosingAction::Serve, text), text);
    assert_eq!(told_during_offer(1, ClosingAction::Serve, text), "");
    for then in [ClosingAction::Snooze, ClosingAction::MoveQueue(OTHER)] {
        assert_eq!(told_during_offer(VERSION, then, text), "");
        assert!(told_during_offer(VERSION, then, "").contains("You keep your place"));
    }
}

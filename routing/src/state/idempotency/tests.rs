//! Tests of the idempotency window.

use super::*;
use crate::command::{NewTicket, PresenceChange, TransferTarget, Value};
use crate::conversation::email::Email;
use crate::ids::{AgentId, CalendarId, Channel, CustomerId, FileId, QueueId};
use crate::settings::{AgentSettings, QueueSettings};

fn receipt(number: u64) -> Receipt {
    Receipt {
        at_ms: number,
        seq: Some(number),
        ..Receipt::default()
    }
}

#[test]
fn number_is_stored_evicted_or_new() {
    let mut window = Window::default();
    let count = limits::IDEMPOTENCY_WINDOW as u64;
    for number in 0..count + 3 {
        assert_eq!(window.answer(number, || CommandFingerprint(1)), Ok(None), "new");
        window.remember(number, &receipt(number), CommandFingerprint(1));
    }
    assert_eq!(
        window.answer(2, || CommandFingerprint(1)),
        Err(Rejection::TooOld { number: 2 }),
        "the first three results were evicted"
    );
    for number in 3..count + 3 {
        assert_eq!(
            window.answer(number, || CommandFingerprint(1)),
            Ok(Some(Receipt {
                repeated: true,
                ..receipt(number)
            }))
        );
    }
    assert_eq!(window.len(), limits::IDEMPOTENCY_WINDOW);
}

#[test]
fn a_full_window_keeps_the_highest_numbers_in_bounded_memory() {
    let (mut window, planned) = (Window::default(), CommandFingerprint(1));
    let (mut kept, mut floor) = (std::collections::BTreeSet::new(), None);
    // Each run of eight numbers arrives in reverse.
    for number in (0..2_000_u64).map(|number| number ^ 7) {
        assert_eq!(window.answer(number, || planned), Ok(None));
        window.remember(number, &receipt(number), planned);
        kept.insert(number);
        if kept.len() > limits::IDEMPOTENCY_WINDOW {
            floor = kept.pop_first();
        }
        let expected = Vec::from_iter(kept.iter().map(|number| (*number, receipt(*number), planned)));
        let unpacked = window.unpack();
        assert_eq!((unpacked.answers, unpacked.floor), (expected, floor));
        if let Some(number) = floor {
            assert_eq!(window.answer(number, || planned), Err(Rejection::TooOld { number }));
        }
    }
    assert!(window.packed.capacity() <= 20 * limits::IDEMPOTENCY_WINDOW + EVICTED_MAX_BYTES);
}

#[test]
fn out_of_order_numbers_are_accepted() {
    let mut window = Window::default();
    for number in [5, 3, 4] {
        window.remember(number, &receipt(number), CommandFingerprint(1));
    }
    assert_eq!(
        window.answer(4, || CommandFingerprint(1)).unwrap().unwrap().seq,
        Some(4)
    );
    assert_eq!(
        window.answer(1, || CommandFingerprint(1)),
        Ok(None),
        "nothing was evicted, so command 1 cannot have been applied"
    );
}

/// Checks that the command results kept for retries take at most 20 bytes each and decode correctly. The size matters
/// because results are kept for up to a million customers a day.
#[test]
fn packed_results_are_compact_and_round_trip() {
    let mut window = Window::default();
    let given = |number: u64| Receipt {
        at_ms: 1_800_000_000_000 + number * 20_000,
        conversation: Some(ConversationId(u128::MAX - u128::from(number / 50))),
        seq: Some(2 * number),
        epoch: number.is_multiple_of(3).then_some(Epoch(4)),
        repeated: false,
    };
    for number in 1..=20 {
        window.remember(number, &given(number), CommandFingerprint(u32::MAX));
    }
    assert!(window.packed.capacity() <= 20 * 20, "{}", window.packed.capacity());
    for number in [60, 40, 41, 21, 90, 61, 62] {
        window.remember(number, &given(number), CommandFingerprint(u32::MAX));
    }
    let all: Vec<u64> = (1..=21).chain([40, 41, 60, 61, 62, 90]).collect();
    let expected: Vec<_> = all
        .iter()
        .map(|n| (*n, given(*n), CommandFingerprint(u32::MAX)))
        .collect();
    for window in [&window, &Window::pack(&window.unpack())] {
        assert_eq!(window.unpack().answers, expected);
    }
}

#[test]
fn unused_window_expires_after_ttl() {
    let mut window = Window::default();
    window.remember(1, &receipt(1_000), CommandFingerprint(1));
    assert!(!window.unused_at(1_000 + limits::IDEMPOTENCY_TTL_MS - 1));
    assert!(window.unused_at(1_000 + limits::IDEMPOTENCY_TTL_MS));
}

fn body(text: &str) -> Body {
    Body {
        media_type: "text/plain".to_owned(),
        text: text.to_owned(),
    }
}

const C: ConversationId = ConversationId(1);
const MIA: AgentId = AgentId(1);
const OWNER: Author = Author::Agent {
    agent: MIA,
    epoch: Epoch(1),
};

fn start(id: u128, customer: &str, attributes: [(&str, i64); 1], priority: u8) -> Command {
    let attributes = attributes.map(|(name, value)| (name.to_owned(), Value::Number(value)));
    Command::StartConversation {
        conversation: ConversationId(id),
        channel: Channel("chat".to_owned()),
        customer: CustomerId(customer.to_owned()),
        attributes: attributes.into(),
        tags: Default::default(),
        classification: Classification {
            priority,
            ..Classification::default()
        },
        message: Some(body("hello")),
        schedule: None,
        callback: None,
    }
}

fn post(conversation: ConversationId, author: Author, text: &str) -> Command {
    Command::PostMessage {
        conversation,
        author,
        body: body(text),
    }
}

fn transfer(epoch: u64, to: u128) -> Command {
    Command::Transfer {
        conversation: C,
        by: MIA,
        epoch: Epoch(epoch),
        target: TransferTarget::Queue(QueueId(to)),
        supervising: false,
    }
}

fn close(by: Author, resolved: bool) -> Command {
    Command::Close {
        conversation: C,
        by,
        disposition: None,
        resolved: Some(resolved),
    }
}

fn calendar(zone: &str, open_ms: Millis) -> Command {
    let mut given = Calendar {
        covered_until_ms: open_ms,
        ..Calendar::default()
    };
    given.settings.time_zone = zone.to_owned();
    Command::PutCalendar {
        calendar: CalendarId(1),
        given,
    }
}

#[test]
fn reusing_a_number_for_another_command_is_rejected() {
    let agent = |can_self_assign| {
        let settings = AgentSettings {
            can_self_assign,
            ..AgentSettings::default()
        };
        Command::PutAgent { agent: MIA, settings }
    };
    let queue = |at_closing: &str| {
        let mut settings = QueueSettings::named("support");
        settings.at_closing.text = at_closing.to_owned();
        let queue = QueueId(1);
        Command::PutQueue { queue, settings }
    };
    let set = |value| Command::SetAttributes {
        conversation: C,
        attributes: [("topic".to_owned(), Some(Value::Number(value)))].into(),
    };
    let presence = |presence| Command::SetPresence { agent: MIA, presence };
    let rate = |rating| Command::Rate {
        conversation: C,
        rating,
        comment: None,
    };
    let others = [
        (post(C, OWNER, "yes"), post(C, OWNER, "no")),
        (post(C, OWNER, "yes"), post(ConversationId(2), OWNER, "yes")),
        (start(5, "ann", [("topic", 1)], 5), start(5, "bob", [("topic", 1)], 5)),
        (start(5, "ann", [("topic", 1)], 5), start(5, "ann", [("topic", 2)], 5)),
        (transfer(1, 1), transfer(1, 2)),
        (close(OWNER, true), close(OWNER, false)),
        (calendar("Asia/Tokyo", 1), calendar("Europe/Paris", 1)),
        (agent(true), agent(false)),
        (queue(""), queue("We close.")),
        (set(1), set(2)),
        (
            presence(PresenceChange::Available),
            presence(PresenceChange::Away("lunch".to_owned())),
        ),
        (rate(5), rate(1)),
        (rate(5), close(OWNER, true)),
    ];
    for (number, (first, other)) in (1..).zip(others) {
        let mut window = Window::default();
        window.remember(number, &receipt(number), CommandFingerprint::of(&first));
        assert!(
            window
                .answer(number, || CommandFingerprint::of(&first))
                .unwrap()
                .is_some()
        );
        assert_eq!(
            window.answer(number, || CommandFingerprint::of(&other)),
            Err(Rejection::KeyReused { number }),
            "{first:?} and {other:?}"
        );
    }
}

/// Checks that a retry through another node is recognized as the same command. That node may apply different rules,
/// generate a new ID, see a different assignee or compute different opening hours.
#[test]
fn retry_through_another_node_has_the_same_fingerprint() {
    let participant = Author::Participant { agent: MIA };
    let retries = [
        (start(5, "ann", [("topic", 1)], 5), start(6, "ann", [("topic", 1)], 9)),
        (
            start(5, "ann", [("token.basket", 1)], 5),
            start(5, "ann", [("token.basket", 2)], 5),
        ),
        (post(C, OWNER, "yes"), post(C, participant.clone(), "yes")),
        (close(OWNER, true), close(participant, true)),
        (transfer(1, 1), transfer(2, 1)),
        (calendar("Asia/Tokyo", 1), calendar("Asia/Tokyo", 2)),
    ];
    for (first, again) in retries {
        assert_eq!(
            CommandFingerprint::of(&first),
            CommandFingerprint::of(&again),
            "{first:?} and {again:?}"
        );
    }
}

#[test]
fn largest_result_round_trips() {
    let mut window = Window::default();
    window.remember(1, &receipt(1), CommandFingerprint(1));
    let longest = Receipt {
        at_ms: 0,
        conversation: Some(ConversationId(u128::MAX)),
        seq: Some(u64::MAX),
        epoch: Some(Epoch(u64::MAX)),
        repeated: true,
    };
    window.remember(u64::MAX, &longest, CommandFingerprint(u32::MAX));
    assert_eq!(
        window.answer(u64::MAX, || CommandFingerprint(u32::MAX)),
        Ok(Some(longest))
    );
}

#[test]
fn a_retry_may_find_another_company() {
    let start = |name: &str, value: &str| {
        without_node_fields(Command::StartConversation {
            conversation: ConversationId(1),
            channel: Channel("email".to_owned()),
            customer: CustomerId("ann".to_owned()),
            attributes: [(name.to_owned(), Value::Text(value.to_owned()))].into(),
            tags: Default::default(),
            classification: Default::default(),
            message: None,
            schedule: None,
            callback: None,
        })
    };
    let company = crate::conditions::COMPANY;
    assert_eq!(start(company, "a"), start(company, "b"));
    assert_ne!(start("plan", "a"), start("plan", "b"));
}

#[test]
fn a_retried_split_may_propose_other_files_and_inherit_other_attributes() {
    let split = |id: u128, subject: &str, cc: &str| {
        let attributes = [(SUBJECT, subject), ("cc", cc)];
        let attributes = attributes.map(|(name, text)| (name.to_owned(), Value::Text(text.to_owned())));
        let email = Email {
            content: Some(FileId(id)),
            ..Email::default()
        };
        let ticket = NewTicket {
            conversation: ConversationId(id),
            channel: Channel("email".to_owned()),
            customer: CustomerId("ann".to_owned()),
            to: None,
            attributes: attributes.into(),
            tags: Default::default(),
            classification: Classification::default(),
            by: Principal::Agent(MIA),
            assignee: None,
            origin: TicketOrigin::Split {
                source: C,
                message: Some(body("Also, my invoice is wrong")),
                email: Some(Box::new(email)),
            },
        };
        CommandFingerprint::of(&Command::Ticket(TicketCommand::Open(Box::new(ticket))))
    };
    assert_eq!(split(7, "Invoice", ""), split(8, "Invoice", "boss@example.org"));
    assert_ne!(split(7, "Invoice", ""), split(7, "Refund", ""));
}

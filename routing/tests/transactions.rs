//! Tests of the rules of transactions that a feature cannot reach through the engine.

use routing::command::{Body, COMMAND_SCHEMA, Command, Envelope, IdempotencyKey, Principal, Transaction, Value};
use routing::conversation::channels::ChannelAddress;
use routing::conversation::files::Blob;
use routing::conversation::turn::INTENT;
use routing::event::{Event, Receipt};
use routing::helpdesk::{Editor, IN_TRASH, Update};
use routing::ids::{Channel, ConversationId, CustomerId, QueueId, TenantId};
use routing::limits::CONVERSATION_RECORD_MAX_BYTES;
use routing::platform::feature_history::FeatureEvent;
use routing::platform::records::{RecordId, RecordPart, RecordValue, RecordWrite};
use routing::rejection::Rejection;
use routing::settings::{Classification, QueueSettings};
use routing::state::State;
use routing::trust::{TRUST_SINCE, Trust};

const EMAIL: ConversationId = ConversationId(1);
const QUEUE: QueueId = QueueId(1);

struct Fixture(State);

impl Fixture {
    fn new() -> Self {
        let mut fixture = Self(State::new());
        let (name, queue, settings) = ("acme".to_owned(), QUEUE, QueueSettings::named("support"));
        for command in [
            Command::PutTenant { name },
            Command::InitializeKeys { seed: [7; 16] },
            Command::PutQueue { queue, settings },
        ] {
            fixture.apply(None, command).unwrap();
        }
        fixture
    }

    /// Returns the receipt and the number of features' events.
    fn apply(&mut self, number: Option<u64>, command: Command) -> Result<(Receipt, usize), Rejection> {
        let envelope = Envelope {
            schema: COMMAND_SCHEMA,
            tenant: TenantId(1),
            key: number.map(|number| IdempotencyKey {
                principal: Principal::Admin("root".to_owned()),
                instance: 1,
                number,
            }),
            command,
        };
        let (index, mut events) = (self.0.index() + 1, Vec::new());
        let receipt = self.0.apply(index, index, &envelope, &mut events)?;
        let published = events.iter().filter(|it| matches!(it.event, Event::Feature(_)));
        Ok((receipt, published.count()))
    }
}

fn receive() -> Command {
    Command::ReceiveMessage {
        from: ChannelAddress {
            account: "mail".into(),
            address: "ann@example.com".into(),
        },
        claim: None,
        provider: 1,
        thread: None,
        continues_recent: false,
        is_opt_out: false,
        conversation: EMAIL,
        channel: Channel("email".to_owned()),
        customer: CustomerId("ann".to_owned()),
        attributes: [].into(),
        classification: Classification {
            queues: vec![QUEUE],
            ..Classification::default()
        },
        body: Body {
            media_type: "text/plain".to_owned(),
            text: "Hello".to_owned(),
        },
        chat: None,
    }
}

/// Returns a write of `bytes` bytes under the key of `key`, encrypted with the key of `owner`.
fn put(key: ConversationId, owner: Option<ConversationId>, bytes: u64) -> RecordWrite {
    let (id, conversation) = (u128::from(bytes), owner);
    RecordWrite {
        parts: vec![RecordPart {
            value: RecordValue {
                id,
                bytes,
                conversation,
            },
            offset: 0,
            content: Blob(vec![0; bytes as usize].into()),
        }],
        changes: vec![(RecordId::of_conversation("conversation/test".to_owned(), key), Some(id))],
        ..RecordWrite::default()
    }
}

fn transaction(command: Option<Command>, records: RecordWrite) -> Command {
    let event = FeatureEvent {
        kind: "test.happened".to_owned(),
        conversation: None,
        json: "{}".to_owned(),
    };
    Command::Transaction(Box::new(Transaction {
        command,
        records,
        events: vec![event],
        ..Transaction::default()
    }))
}

#[test]
fn a_copy_of_an_erased_source_is_not_created() {
    let (mut fixture, source) = (Fixture::new(), ConversationId(2));
    let erase = Command::Erase {
        conversations: vec![source],
        customers: Vec::new(),
        by: Principal::Admin("root".to_owned()),
    };
    fixture.apply(None, erase).unwrap();
    let copy_of = |source| {
        Command::Transaction(Box::new(Transaction {
            command: Some(receive()),
            sources: vec![source],
            ..Transaction::default()
        }))
    };
    let refused = fixture.apply(None, copy_of(source)).unwrap_err();
    assert_eq!(refused, Rejection::UnknownConversation(source));
    assert!(!fixture.apply(None, copy_of(ConversationId(3))).unwrap().0.repeated);
}

#[test]
fn deleting_and_restoring_both_need_log_version_2() {
    let since = |name: &str, value: Option<Value>| {
        let command = Command::UpdateConversation {
            conversation: EMAIL,
            editor: Editor {
                by: Principal::Admin("root".to_owned()),
                supervising: true,
            },
            update: Box::new(Update {
                attributes: [(name.to_owned(), value)].into(),
                ..Update::default()
            }),
        };
        command.since()
    };
    assert_eq!(since(IN_TRASH, Some(Value::Bool(true))), 2);
    assert_eq!(since(IN_TRASH, None), 2);
    assert_eq!(since("staff.field.plan", None), 1);
}

#[test]
fn a_duplicate_command_skips_the_other_parts() {
    let mut fixture = Fixture::new();
    let command = transaction(Some(receive()), put(EMAIL, Some(EMAIL), 1));
    assert_eq!(fixture.apply(None, command.clone()).unwrap().1, 1);
    let (receipt, events) = fixture.apply(None, command).unwrap();
    assert_eq!((receipt.repeated, events), (true, 0));
}

#[test]
fn a_message_that_continues_a_conversation_skips_the_parts_about_the_new_one() {
    let mut fixture = Fixture::new();
    fixture.apply(None, receive()).unwrap();
    let (mut reply, unused) = (receive(), ConversationId(2));
    if let Command::ReceiveMessage {
        conversation,
        provider,
        thread,
        ..
    } = &mut reply
    {
        (*conversation, *provider, *thread) = (unused, 2, Some(EMAIL));
    }
    let command = transaction(Some(reply), put(unused, Some(unused), 1));
    let (receipt, events) = fixture.apply(None, command).unwrap();
    assert_eq!((receipt.conversation, events), (Some(EMAIL), 1));
    assert_eq!(
        fixture
            .0
            .tenant(TenantId(1))
            .unwrap()
            .record_revision("conversation/test"),
        0
    );
}

#[test]
fn a_later_message_does_not_verify_a_label() {
    let mut fixture = Fixture::new();
    fixture.0.enter(TRUST_SINCE);
    for (number, intent) in (1..).zip(["billing", "billing", "refund"]) {
        let (mut message, intent) = (receive(), Value::Text(intent.to_owned()));
        if let Command::ReceiveMessage {
            conversation,
            provider,
            thread,
            attributes,
            ..
        } = &mut message
        {
            (*conversation, *provider) = (ConversationId(u128::from(number)), number);
            *thread = (number > 1).then_some(EMAIL);
            attributes.insert(INTENT.to_owned(), intent.clone());
        }
        fixture.apply(None, message).unwrap();
        let view = fixture.0.tenant(TenantId(1)).unwrap().conversation(EMAIL).unwrap();
        let trust = view.features.automated_attributes.of(INTENT);
        assert_eq!((&view.attributes[INTENT], trust), (&intent, Trust::Unverified));
    }
}

#[test]
fn a_full_record_store_still_takes_the_records_of_conversations_sign_ins_and_retention() {
    let mut fixture = Fixture::new();
    fixture.apply(None, receive()).unwrap();
    let mut filling = put(EMAIL, None, routing::limits::FILE_PART_MAX_BYTES as u64);
    filling.parts[0].value.bytes = routing::platform::records::TOTAL_MAX_BYTES;
    filling.changes.clear();
    fixture.apply(None, transaction(None, filling)).unwrap();
    let mut other = put(EMAIL, None, 2);
    other.changes[0].0.collection = "test".to_owned();
    assert_eq!(
        fixture.apply(None, transaction(None, other)).unwrap_err().code(),
        "too_large"
    );
    fixture
        .apply(None, transaction(None, put(EMAIL, Some(EMAIL), 1)))
        .unwrap();
    for (version, bytes) in [(1, 3), (2, 5)] {
        fixture.0.enter(version);
        for (collection, bytes) in [("sso.saml_attempts", bytes), ("retention.expiring", bytes + 1)] {
            let mut write = put(EMAIL, None, bytes);
            write.changes[0].0.collection = collection.to_owned();
            let result = fixture.apply(None, Command::WriteRecords(Box::new(write)));
            assert_eq!(result.is_ok(), version == 2, "{collection}: {result:?}");
        }
    }
}

#[test]
fn a_retry_is_recognized_although_its_records_differ_or_the_first_attempt_preceded_the_upgrade() {
    let mut fixture = Fixture::new();
    fixture.apply(Some(1), receive()).unwrap();
    fixture
        .apply(Some(2), transaction(None, put(EMAIL, Some(EMAIL), 1)))
        .unwrap();
    for (number, command) in [(1, Some(receive())), (2, None)] {
        let retry = transaction(command, put(EMAIL, Some(EMAIL), 2));
        let (receipt, events) = fixture.apply(Some(number), retry).unwrap();
        assert_eq!((receipt.repeated, events), (true, 0));
    }
    let other = fixture.apply(Some(2), transaction(None, RecordWrite::default()));
    assert_eq!(other.unwrap_err().code(), "key_reused");
}

#[test]
fn malformed_transactions_are_rejected() {
    let mut fixture = Fixture::new();
    fixture.apply(None, receive()).unwrap();
    let (other, empty) = (ConversationId(2), RecordWrite::default);
    for (command, records, code) in [
        (Some(transaction(None, empty())), empty(), "invalid"),
        (Some(Command::DeleteTenant), empty(), "invalid"),
        (None, put(EMAIL, None, 1), "invalid"),
        (None, put(other, Some(EMAIL), 1), "invalid"),
        (
            None,
            put(EMAIL, Some(EMAIL), CONVERSATION_RECORD_MAX_BYTES + 1),
            "too_large",
        ),
    ] {
        assert_eq!(
            fixture.apply(None, transaction(command, records)).unwrap_err().code(),
            code
        );
    }
    let absent = fixture.apply(None, transaction(None, put(other, Some(other), 1)));
    assert!(matches!(absent, Err(Rejection::Evicted { .. })), "{absent:?}");
}

#[test]
fn a_plain_write_of_a_conversations_record_needs_version_2() {
    assert_eq!(Command::WriteRecords(Box::new(put(EMAIL, Some(EMAIL), 1))).since(), 2);
}

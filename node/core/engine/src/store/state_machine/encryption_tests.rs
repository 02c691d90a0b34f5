//! Tests of how the state machine applies encrypted commands.

use routing::command::{Author, Body, IdempotencyKey, Principal, VERSION};
use routing::ids::{ConversationId, CustomerId, QueueId};
use routing::settings::QueueSettings;

use super::*;
use crate::samples::start_chat;
use crate::store::log_codec;
use crate::store::tables::{Cipher, Decryptor, TAG_BYTES};

const TENANT: TenantId = TenantId(1);
const CHAT: ConversationId = ConversationId(2 << 80);
const TEXT: &str = "the parcel is behind the shed";
const CUSTOMER: &str = "hana-the-customer";

fn contains(bytes: &[u8], wanted: &[u8]) -> bool {
    bytes.windows(wanted.len()).any(|window| window == wanted)
}

fn message() -> Command {
    Command::PostMessage {
        conversation: CHAT,
        author: Author::Customer,
        body: Body {
            media_type: "text/plain".to_owned(),
            text: TEXT.to_owned(),
        },
    }
}

fn machine() -> ShardStateMachine {
    ShardStateMachine::new(SharedState::default(), EventFeed::default(), RightsVersion::default())
}

fn apply(machine: &mut ShardStateMachine, index: u64, command: &Bytes) -> (Result<Receipt, Rejection>, Vec<Row>) {
    let batch = Batch {
        index,
        term: 1,
        at_ms: index,
        version: VERSION,
        commands: std::slice::from_ref(command),
    };
    let applied = machine.apply(batch).unwrap();
    (codec::decode(&applied.replies[0], 1 << 20).unwrap(), applied.rows)
}

/// A replica with one open conversation, and its log.
struct Fixture {
    machine: ShardStateMachine,
    log: Vec<Bytes>,
}

impl Fixture {
    fn new() -> Self {
        let (machine, log, queue) = (machine(), Vec::new(), QueueId(3));
        let mut fixture = Self { machine, log };
        fixture.run(Command::PutTenant { name: "t".to_owned() });
        fixture.run(Command::InitializeKeys { seed: [7; 16] });
        let settings = QueueSettings::named("q");
        fixture.run(Command::PutQueue { queue, settings });
        fixture.run(start_chat(CHAT, CUSTOMER, queue, Default::default()));
        fixture
    }

    fn decryptor(&self) -> Decryptor {
        Decryptor::new(self.machine.state.read().tenant(TENANT).unwrap().keys().clone())
    }

    fn encrypt(&self, key: Option<IdempotencyKey>, command: Command) -> Bytes {
        let cipher = Cipher::new(&self.decryptor().keys().log_key().unwrap());
        log_encryption::encode(&cipher, TENANT, key, command)
    }

    fn append(&mut self, command: &Bytes) -> (Result<Receipt, Rejection>, Vec<Row>) {
        self.log.push(command.clone());
        apply(&mut self.machine, self.log.len() as u64, command)
    }

    fn run(&mut self, command: Command) {
        let bytes = match log_encryption::is_confidential(&command) {
            true => self.encrypt(None, command),
            false => log_codec::encode(TENANT, None, command).unwrap(),
        };
        self.append(&bytes).0.unwrap();
    }

    fn erase(&mut self) {
        self.run(Command::Close {
            conversation: CHAT,
            by: Author::Customer,
            disposition: None,
            resolved: None,
        });
        self.run(Command::Erase {
            conversations: vec![CHAT],
            customers: Vec::new(),
            by: Principal::Admin("root".to_owned()),
        });
    }

    /// Asserts that the log has no plaintext, and that another replica reaches the same state from it.
    fn assert_replays(&self) {
        let mut other = machine();
        for (index, command) in (1..).zip(&self.log) {
            assert!(!contains(command, TEXT.as_bytes()) && !contains(command, CUSTOMER.as_bytes()));
            let _ = apply(&mut other, index, command);
        }
        assert_eq!(other.digest(), self.machine.digest());
    }
}

#[test]
fn a_transaction_is_encrypted_and_its_message_reuses_the_ciphertext() {
    let mut fixture = Fixture::new();
    let entry = routing::platform::feature_history::FeatureEntry {
        kind: "test".to_owned(),
        audience: crate::feature::Audience::Staff,
        json: format!(r#"{{"text":"{TEXT}"}}"#),
    };
    let transaction = Command::Transaction(Box::new(routing::command::Transaction {
        command: Some(message()),
        entries: vec![(CHAT, entry)],
        ..Default::default()
    }));
    assert!(log_encryption::is_confidential(&transaction));
    let command = fixture.encrypt(None, transaction);
    let (_, rows) = fixture.append(&command);
    let entries = rows.into_iter().filter(|row| row.table == ENTRIES);
    let entries = Vec::from_iter(entries.filter_map(|row| row.value));
    assert!(entries[0].ends_with(&command[command.len() - TEXT.len() - TAG_BYTES..]));
    assert!(!contains(&entries[1], TEXT.as_bytes()));
    fixture.erase();
    assert_eq!(fixture.decryptor().open::<Entry>(&entries[1]).unwrap(), None);
    fixture.assert_replays();
}

#[test]
fn a_row_reuses_the_ciphertext_of_the_log_and_is_destroyed_by_erasure() {
    let mut fixture = Fixture::new();
    let command = fixture.encrypt(None, message());
    let (_, rows) = fixture.append(&command);
    let row = rows
        .into_iter()
        .find(|row| row.table == ENTRIES)
        .unwrap()
        .value
        .unwrap();
    assert!(row.ends_with(&command[command.len() - TEXT.len() - TAG_BYTES..]));
    let entry: Entry = fixture.decryptor().open(&row).unwrap().unwrap();
    assert!(matches!(entry.kind, EntryKind::Message { body, .. } if body.text == TEXT));
    for length in 0..row.len() {
        assert!(fixture.decryptor().open::<Entry>(&row[..length]).is_err(), "{length}");
    }
    fixture.erase();
    assert_eq!(fixture.decryptor().open::<Entry>(&row).unwrap(), None);
    fixture.assert_replays();
}

#[test]
fn a_retry_is_recognized_although_its_ciphertext_differs() {
    let mut fixture = Fixture::new();
    let key = IdempotencyKey {
        principal: Principal::Customer(CustomerId(CUSTOMER.to_owned())),
        instance: 1,
        number: 1,
    };
    let [first, retry] = [(); 2].map(|()| fixture.encrypt(Some(key.clone()), message()));
    assert_ne!(first, retry);
    let receipt = fixture.append(&first).0.unwrap();
    let (repeated, rows) = fixture.append(&retry);
    assert_eq!(repeated.unwrap().seq, receipt.seq);
    assert!(rows.is_empty());
    fixture.assert_replays();
}

#[test]
fn a_command_that_follows_an_erasure_or_the_deletion_of_its_tenant_is_rejected() {
    let mut fixture = Fixture::new();
    let late = fixture.encrypt(None, message());
    fixture.erase();
    assert_eq!(fixture.append(&late).0.unwrap_err().code(), "unknown_conversation");
    fixture.run(Command::DeleteTenant);
    assert_eq!(fixture.append(&late).0, Err(Rejection::UnknownTenant));
    fixture.assert_replays();
}

#[test]
fn a_damaged_command_is_refused_by_the_leader_or_rejected_by_every_replica() {
    let mut fixture = Fixture::new();
    let (command, validator) = (fixture.encrypt(None, message()), fixture.machine.validator());
    assert_eq!(validator(&command), Ok(1));
    for position in 1..command.len() {
        assert!(validator(&command[..position]).is_err(), "cut at {position}");
        let mut damaged = command.to_vec();
        damaged[position] ^= 1;
        if validator(&damaged).is_ok() {
            assert!(fixture.append(&damaged.into()).0.is_err(), "{position}");
        }
    }
    fixture.assert_replays();
}

//! Tests of how the state machine applies encrypted commands.

use proptest::prelude::{any, proptest};
use routing::command::{Author, Body, IdempotencyKey, PresenceChange, Principal, Reader, VERSION};
use routing::ids::{AgentId, Channel, ConversationId, CustomerId, Epoch, QueueId};
use routing::settings::{AgentSettings, ChannelCapacity, Membership, QueueSettings};

use super::*;
use crate::samples::start_chat;
use crate::store::log_codec;
use crate::store::log_encryption::{COMPACT_SINCE, LogCipher};
use crate::store::tables::{Cipher, Decryptor, TAG_BYTES};

const TENANT: TenantId = TenantId(1);
const CHAT: ConversationId = ConversationId(2 << 80);
const AGENT: AgentId = AgentId(4);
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

    fn encrypt_compactly(&self, key: Option<IdempotencyKey>, command: Command) -> Bytes {
        let cipher = LogCipher::new(TENANT, &self.decryptor().keys().log_key().unwrap());
        cipher.enable_compact();
        cipher.encode(key, command)
    }

    /// Assigns the conversation to [`AGENT`], with epoch 1.
    fn assign(&mut self) {
        let mut settings = AgentSettings {
            name: "aiko".to_owned(),
            queues: Membership::plain([QueueId(3)]),
            ..AgentSettings::default()
        };
        let one = ChannelCapacity {
            concurrent_max: 1,
            cost: 1,
            exclusive: false,
            interruptible: false,
        };
        settings.capacity.total = 1;
        settings.capacity.channels = [(Channel("web_chat".to_owned()), one)].into();
        let (conversation, agent, presence) = (CHAT, AGENT, PresenceChange::Available);
        self.run(Command::PutAgent { agent, settings });
        self.run(Command::SignIn { agent, presence });
        self.run(Command::Offer {
            conversation,
            agent,
            explanation: Default::default(),
        });
        self.run(Command::AcceptOffer {
            conversation,
            agent,
            epoch: Epoch(1),
        });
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

#[test]
fn a_compact_message_is_destroyed_by_erasure_and_rejected_once_its_tenant_is_deleted() {
    let mut fixture = Fixture::new();
    let command = fixture.encrypt_compactly(None, message());
    let (_, rows) = fixture.append(&command);
    assert!(
        !rows
            .iter()
            .filter_map(|row| row.value.as_ref())
            .any(|value| contains(value, TEXT.as_bytes()))
    );
    let row = rows.into_iter().find(|row| row.table == ENTRIES);
    let row = row.unwrap().value.unwrap();
    assert!(fixture.decryptor().open::<Entry>(&row).unwrap().is_some());
    fixture.erase();
    assert_eq!(fixture.decryptor().open::<Entry>(&row).unwrap(), None);
    assert_eq!(fixture.append(&command).0.unwrap_err().code(), "unknown_conversation");
    fixture.run(Command::DeleteTenant);
    // A replica that has just restarted cannot derive the subkey, so a cached one must not let the command reach the state.
    let digest = fixture.machine.digest();
    assert_eq!(fixture.append(&command).0, Err(Rejection::UnknownTenant));
    assert_eq!(fixture.machine.digest(), digest);
    fixture.assert_replays();
}

#[test]
fn a_damaged_compact_command_is_refused_by_the_leader_or_rejected_by_every_replica() {
    let mut fixture = Fixture::new();
    let (command, validator) = (fixture.encrypt_compactly(None, message()), fixture.machine.validator());
    assert_eq!(validator(&command), Ok(COMPACT_SINCE));
    let digest = fixture.machine.digest();
    for position in 1..command.len() {
        let mut flipped = command.to_vec();
        flipped[position] ^= 1;
        for damaged in [command.slice(..position), Bytes::from(flipped)] {
            if validator(&damaged).is_ok() {
                assert!(fixture.append(&damaged).0.is_err(), "{position}");
            }
        }
    }
    assert_eq!(fixture.machine.digest(), digest);
    assert!(fixture.append(&command).0.is_ok());
    fixture.assert_replays();
}

/// Returns a message or receipt of the customer or the agent, and its key. Some of them are invalid.
fn chat_command(kind: u8, by_agent: bool, number: u64) -> (IdempotencyKey, Command) {
    let (agent, epoch) = (AGENT, Epoch(1 + u64::from(kind == 0)));
    let customer = Principal::Customer(CustomerId(CUSTOMER.to_owned()));
    let (principal, author, reader) = match by_agent {
        true => (
            Principal::Agent(agent),
            Author::Agent { agent, epoch },
            Reader::Agent(agent),
        ),
        false => (customer, Author::Customer, Reader::Customer),
    };
    let media_type = if kind == 1 { "" } else { "text/plain" };
    let command = match kind {
        2 => Command::MarkRead {
            conversation: CHAT,
            reader,
            seq: number,
        },
        _ => Command::PostMessage {
            conversation: CHAT,
            author,
            body: Body {
                media_type: media_type.to_owned(),
                text: format!("{TEXT} {}", kind % 2),
            },
        },
    };
    let instance = 1;
    (
        IdempotencyKey {
            principal,
            instance,
            number,
        },
        command,
    )
}

proptest! {
    /// One replica gets only the general schema. The other mostly gets the compact one, so some retries change schemas.
    #[test]
    fn both_schemas_have_the_same_effects(
        steps in proptest::collection::vec((0..8_u8, any::<bool>(), 0..30_u64, 0..4_u8), 40),
    ) {
        let (mut general, mut mixed) = (Fixture::new(), Fixture::new());
        general.assign();
        mixed.assign();
        for (kind, by_agent, number, schema) in steps {
            let (key, command) = chat_command(kind, by_agent, number);
            let old = general.encrypt(Some(key.clone()), command.clone());
            let new = mixed.encrypt_compactly(Some(key), command);
            assert_ne!(old[0], new[0]);
            let (expected, expected_rows) = general.append(&old);
            let (result, rows) = mixed.append(if schema == 0 { &old } else { &new });
            assert_eq!(result, expected);
            // The digest covers the events.
            assert_eq!(mixed.machine.digest(), general.machine.digest());
            assert_eq!(rows.len(), expected_rows.len());
            for (row, expected) in rows.iter().zip(&expected_rows) {
                assert_eq!((row.table, &row.key), (expected.table, &expected.key));
                if row.table == ENTRIES {
                    let open = |row: &Row| general.decryptor().open::<Entry>(row.value.as_ref().unwrap()).unwrap();
                    assert_eq!(open(row).unwrap(), open(expected).unwrap());
                } else {
                    assert_eq!(row.value, expected.value);
                }
            }
        }
        let hash = |fixture: &Fixture| fixture.machine.state.read().full_hash();
        assert_eq!(hash(&mixed), hash(&general));
        mixed.assert_replays();
    }
}

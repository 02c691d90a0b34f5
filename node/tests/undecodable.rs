//! Checks that the tenant and metadata state machines reject commands and snapshots that they cannot decode, and leave
//! their state unchanged.

use bytes::Bytes;
use cluster::codec::{self, CodecError};
use cluster::state_machine::{Applied, Batch, ShardId, StateMachine};
use engine::metadata::SharedMetadata;
use engine::metadata::{METADATA_SHARD, MetadataCommand};
use engine::replicas::Replicas;
use engine::store::log_codec;
use routing::command::{COMMAND_SCHEMA, Command, IdempotencyKey, VERSION};
use routing::ids::{QueueId, TenantId};
use routing::settings::QueueSettings;
use serde_json::{Value, json};
use xxhash_rust::xxh3::xxh3_64;

const TENANT: TenantId = TenantId(1);
const NO_KEY: Option<IdempotencyKey> = None;

fn machine(shard: ShardId) -> Box<dyn StateMachine> {
    Replicas::new(SharedMetadata::default()).0.factory()(shard)
}

fn apply(machine: &mut dyn StateMachine, commands: &[Bytes]) -> Result<Applied, CodecError> {
    machine.apply(Batch {
        index: 1,
        term: 1,
        at_ms: 1,
        version: VERSION,
        commands,
    })
}

fn snapshot(machine: &mut dyn StateMachine) -> Vec<u8> {
    let mut bytes = Vec::new();
    machine.snapshot()(&mut bytes).unwrap();
    bytes
}

fn encode(command: Command) -> Bytes {
    log_codec::encode(TENANT, None, command).unwrap()
}

fn put_tenant() -> Bytes {
    encode(Command::PutTenant { name: "t".to_owned() })
}

fn put_queue() -> Command {
    let mut settings = QueueSettings::named("q");
    settings.greeting = "Hello".to_owned();
    let queue = QueueId(2);
    Command::PutQueue { queue, settings }
}

/// Returns an encoded `PutQueue` log command after `change` has modified its JSON. Tests use it to build malformed
/// commands.
fn json_command(change: impl FnOnce(&mut Value)) -> Bytes {
    let mut json = serde_json::to_value(put_queue()).unwrap();
    change(&mut json);
    codec::encode(&(3u16, TENANT, NO_KEY, log_codec::pack(&json, 1 << 20).unwrap()))
}

/// Asserts that each command in `bad` fails validation. Also asserts that a batch of the valid command `good` followed
/// by a bad command leaves the state unchanged.
fn assert_refused(shard: ShardId, good: &Bytes, mut bad: Vec<(&str, Bytes)>) {
    bad.extend([
        ("empty", Bytes::new()),
        ("truncated", good.slice(..good.len() - 1)),
        ("trailing bytes", [&good[..], &[0]].concat().into()),
    ]);
    let mut machine = machine(shard);
    let before = (machine.digest(), snapshot(&mut *machine));
    for (what, bad) in bad {
        assert!(machine.validator()(&bad).is_err(), "{what}");
        assert!(apply(&mut *machine, &[good.clone(), bad]).is_err(), "{what}");
        assert_eq!((machine.digest(), snapshot(&mut *machine)), before, "{what}");
    }
    assert_eq!(machine.validator()(good), Ok(1));
    apply(&mut *machine, std::slice::from_ref(good)).unwrap();
    assert_ne!(machine.digest(), before.0);
}

#[test]
fn a_conversation_shard_applies_nothing_of_an_entry_with_an_undecodable_command() {
    assert!(log_codec::decode(&json_command(|_| {})).is_ok());
    let setting = |name: &'static str, value: Value| json_command(|json| json["PutQueue"]["settings"][name] = value);
    let not_deflated = Bytes::from_static(&[0xff; 8]);
    let bad = vec![
        (
            "unknown variant",
            codec::encode(&(COMMAND_SCHEMA, TENANT, NO_KEY, 9_999u32)),
        ),
        ("unknown schema", [&[9], &put_tenant()[1..]].concat().into()),
        ("not deflated", codec::encode(&(3u16, TENANT, NO_KEY, not_deflated))),
        ("unknown command", json_command(|json| *json = json!({"PutPlanet": {}}))),
        (
            "unknown field",
            json_command(|json| json["PutQueue"]["color"] = json!(1)),
        ),
        ("unknown nested field", setting("color", json!("red"))),
        ("unknown nested variant", setting("order", json!("by_color"))),
    ];
    assert_refused(ShardId(1), &put_tenant(), bad);
}

#[test]
fn the_metadata_shard_applies_nothing_of_an_entry_with_an_undecodable_command() {
    let good = codec::encode(&MetadataCommand::SetDraining {
        node: 1,
        draining: true,
    });
    assert_refused(
        METADATA_SHARD,
        &good,
        vec![("unknown variant", codec::encode(&9_999u32))],
    );
}

#[test]
fn a_snapshot_with_an_unknown_setting_is_not_restored() {
    let mut source = machine(ShardId(1));
    apply(&mut *source, &[put_tenant(), encode(put_queue())]).unwrap();
    let mut bytes = snapshot(&mut *source);
    let field = bytes.windows(8).position(|window| window == b"greeting").unwrap();
    bytes[field] = b'G';
    let end = bytes.len() - 8;
    let hash = xxh3_64(&bytes[..end]);
    bytes[end..].copy_from_slice(&hash.to_le_bytes());

    let mut target = machine(ShardId(1));
    let before = snapshot(&mut *target);
    let error = target.restore(&mut &bytes[..]).unwrap_err();
    assert!(error.to_string().contains("unknown field `Greeting`"), "{error}");
    assert_eq!(snapshot(&mut *target), before);
}

//! Tests of rollups against plain sums, and of the reports that the state feeds.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use bytes::Bytes;
use jiff::Timestamp;
use jiff::tz::TimeZoneDatabase;
use proptest::prelude::*;
use protocol::access::QueueScope;
use routing::command::{COMMAND_SCHEMA, Command, Envelope};
use routing::ids::{AgentId, Channel, ConversationId, Millis, QueueId, TenantId};
use routing::platform::archive::{ArchiveObject, Catalog, ObjectId};
use routing::platform::keys::Keys;
use routing::report::{Metrics, QUARTER_HOUR_MS, RowKey, Subject};
use routing::settings::AgentSettings;
use routing::state::State;
use routing::view::Presence;
use runtime::error::EngineError;

use super::intraday::IntradayBuilder;
use super::sealing::{self, Sealed};
use super::source::{Source, block_cipher, decrypt_block, encode_block, encrypt_block};
use super::{Directory, Grouping, Intervals, ReportBuilder, ReportLine, ReportQuery, presence};
use crate::samples::tenant_with_closed_chat;
use crate::store::report_rows::{DAY_MS, ReportBatches};
use crate::store::tables::{PRESENCES, REPORTS, plain, presence_key, report_position};

const TENANT: TenantId = TenantId(1);
/// 2024-02-25, shortly before daylight saving time changes in many zones.
const START_MS: Millis = 19_778 * DAY_MS;
const QUARTERS: u64 = 70 * 96;
const ZONES: [&str; 5] = [
    "UTC",
    "America/New_York",
    "Europe/Berlin",
    "Asia/Kathmandu",
    "Pacific/Chatham",
];

#[derive(Default)]
struct Storage {
    index: u64,
    rows: BTreeMap<(u8, Vec<u8>), Bytes>,
    objects: Vec<ArchiveObject>,
    blocks: BTreeMap<ObjectId, BTreeMap<u128, Vec<u8>>>,
}

impl Source for Storage {
    fn tenant(&self) -> TenantId {
        TENANT
    }

    fn current_catalog(&self) -> Result<Arc<Catalog>, EngineError> {
        Ok(Arc::new(self.objects.iter().cloned().collect()))
    }

    fn rows(&self, table: u8, from: &[u8], until: &[u8], limit: usize) -> Result<Vec<(Vec<u8>, Bytes)>, EngineError> {
        let rows = self.rows.range((table, from.to_vec())..);
        let rows = rows.take_while(|(key, _)| key.0 == table && key.1.as_slice() < until);
        Ok(rows
            .take(limit)
            .map(|(key, row)| (key.1.clone(), row.clone()))
            .collect())
    }

    fn block_keys(&self, object: &ArchiveObject) -> Result<Vec<u128>, EngineError> {
        Ok(self.blocks[&object.id].keys().copied().collect())
    }

    fn object_block(&self, object: &ArchiveObject, key: u128) -> Result<Option<Bytes>, EngineError> {
        Ok(self.blocks[&object.id].get(&key).cloned().map(Bytes::from))
    }
}

impl Storage {
    fn write(&mut self, rows: &[(RowKey, Metrics)]) {
        self.index += 1;
        let mut batches = ReportBatches::default();
        rows.iter().for_each(|(key, metrics)| batches.add(key, metrics));
        for (key, batch) in batches.finish(TENANT, self.index) {
            self.rows.insert((REPORTS, key), batch);
        }
    }

    fn publish(&mut self, sealed: Sealed) {
        let id = ObjectId(self.blocks.len() as u128);
        self.blocks.insert(id, sealed.blocks.into_iter().collect());
        self.objects.retain(|object| !sealed.replaces.contains(&object.id));
        self.objects.push(ArchiveObject {
            id,
            kind: sealed.kind,
            bytes: 0,
            sha256: [0; 32],
            index: sealed.index,
            items: sealed.items as u32,
            sealed_at_ms: 0,
        });
    }

    fn seal(&mut self, now_ms: Millis) {
        for day_ms in sealing::due_days(&*self, self.index, now_ms).unwrap() {
            let sealed = sealing::day(&*self, day_ms, self.index).unwrap().unwrap();
            self.publish(sealed);
        }
    }

    fn summarize(&mut self) {
        while let Some(sealed) = sealing::next_summary(&*self).unwrap() {
            self.publish(sealed);
        }
    }

    fn evict(&mut self) {
        for (_, rows) in sealing::replaced_rows(&*self).unwrap() {
            self.rows.retain(|(table, key), _| {
                let is_newer = *table == REPORTS && report_position(key).is_some_and(|at| at.1 > rows.up_to_index);
                *table != rows.table || !key.starts_with(&rows.prefix) || is_newer
            });
        }
    }
}

#[derive(Clone, Debug)]
enum Step {
    Write(Vec<(RowKey, Metrics)>),
    Seal { days: u64 },
    Summarize,
    Evict,
}

fn any_row() -> impl Strategy<Value = (RowKey, Metrics)> {
    // Half of the rows fall on three days, so that late rows meet sealed ones.
    let quarter = prop_oneof![0..QUARTERS, 1_300..1_600_u64];
    (quarter, 0..6_u8, 1..4_u128, 1..100_000_u64).prop_map(|(quarter, kind, id, waited_ms)| {
        let (queue, agent) = (Some(QueueId(id)), AgentId(id));
        let channel = Arc::new(Channel("chat".to_owned()));
        let subject = match kind {
            0 => Subject::Queue { queue, channel },
            1 => Subject::Visits { queue, channel },
            2 => Subject::Customers { channel },
            3 => Subject::Agent { agent, channel },
            4 => Subject::Time { agent },
            _ => Subject::Tag {
                tag: format!("tag-{id}"),
                queue,
                channel,
                retracted: false,
            },
        };
        let mut metrics = Metrics::default();
        metrics.waits.record(waited_ms);
        metrics.visits.answered_wait_ms = waited_ms;
        metrics.wait_max_ms = waited_ms;
        let quarter_ms = START_MS + quarter * QUARTER_HOUR_MS;
        (RowKey { quarter_ms, subject }, metrics)
    })
}

fn any_step() -> impl Strategy<Value = Step> {
    prop_oneof![
        prop::collection::vec(any_row(), 1..40).prop_map(Step::Write),
        (0..80_u64).prop_map(|days| Step::Seal { days }),
        Just(Step::Summarize),
        Just(Step::Evict),
    ]
}

fn midnights(zone: &str, step_days: usize) -> Vec<Millis> {
    let zone = TimeZoneDatabase::bundled().get(zone).unwrap();
    let before = Timestamp::from_millisecond((START_MS - DAY_MS) as i64).unwrap();
    let dates = std::iter::successors(Some(zone.to_datetime(before).date()), |date| date.tomorrow().ok());
    let starts = dates
        .take(150)
        .step_by(step_days)
        .map(|date| date.to_zoned(zone.clone()).unwrap());
    starts.map(|at| at.timestamp().as_millisecond() as u64).collect()
}

fn any_query() -> impl Strategy<Value = ReportQuery> {
    let calendar = (
        0..ZONES.len(),
        prop_oneof![Just(1_usize), Just(7_usize), Just(31_usize)],
    );
    let intervals = prop_oneof![
        (1..4_000_u16).prop_map(Intervals::Fixed),
        calendar.prop_map(|(zone, days)| Intervals::StartingAt(midnights(ZONES[zone], days))),
    ];
    (0..20 * DAY_MS, 1..90 * DAY_MS, intervals, any::<bool>(), 0..4_u8).prop_map(
        |(after_ms, length_ms, intervals, interval, by)| ReportQuery {
            from_ms: START_MS + after_ms,
            until_ms: START_MS + after_ms + length_ms,
            by: Grouping {
                interval,
                queue: by == 1,
                agent: by == 2,
                tag: by == 3,
                ..Grouping::default()
            },
            intervals,
            ..ReportQuery::default()
        },
    )
}

fn plain_sum(query: &ReportQuery, directory: &Directory, rows: &[(RowKey, Metrics)]) -> Vec<ReportLine> {
    let mut report = ReportBuilder::new(query, directory);
    rows.iter().for_each(|(key, metrics)| report.add(key, metrics).unwrap());
    report.finish()
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(48))]

    #[test]
    fn rollups_and_overlay_equal_the_plain_sum(
        steps in prop::collection::vec(any_step(), 1..16),
        queries in prop::collection::vec(any_query(), 6),
    ) {
        let (mut storage, mut all, directory) = (Storage::default(), Vec::new(), Directory::default());
        for step in steps {
            match step {
                Step::Write(rows) => {
                    storage.write(&rows);
                    all.extend(rows);
                }
                Step::Seal { days } => storage.seal(START_MS + days * DAY_MS),
                Step::Summarize => storage.summarize(),
                Step::Evict => storage.evict(),
            }
        }
        let catalog = storage.current_catalog().unwrap();
        for query in &queries {
            let mut report = ReportBuilder::new(query, &directory);
            prop_assert!(report.add_stored(&storage, storage.index, &catalog).unwrap());
            prop_assert_eq!(report.finish(), plain_sum(query, &directory, &all));
        }
    }
}

fn handled(quarter_ms: Millis, agent: u128) -> (RowKey, Metrics) {
    let (agent, channel) = (AgentId(agent), Arc::new(Channel("chat".to_owned())));
    let (subject, mut metrics) = (Subject::Agent { agent, channel }, Metrics::default());
    metrics.work.handled = 1;
    (RowKey { quarter_ms, subject }, metrics)
}

fn all_time(change: impl FnOnce(&mut ReportQuery)) -> ReportQuery {
    let mut query = ReportQuery {
        until_ms: 2 * START_MS,
        ..ReportQuery::default()
    };
    change(&mut query);
    query
}

#[test]
fn a_report_starts_over_if_a_day_is_sealed_while_it_reads() {
    let (mut storage, directory) = (Storage::default(), Directory::default());
    storage.write(&[handled(START_MS, 1)]);
    let before = storage.current_catalog().unwrap();
    storage.seal(START_MS + 2 * DAY_MS);
    storage.evict();
    assert!(storage.rows.is_empty());
    let query = all_time(|query| query.by.agent = true);
    let mut report = ReportBuilder::new(&query, &directory);
    assert!(!report.add_stored(&storage, storage.index, &before).unwrap());
}

#[test]
fn small_late_rows_wait_an_hour_and_large_ones_are_sealed_at_once() {
    let (mut storage, sealed_ms) = (Storage::default(), START_MS + 2 * DAY_MS);
    storage.write(&[handled(START_MS, 1)]);
    storage.seal(sealed_ms);
    storage.objects[0].sealed_at_ms = sealed_ms;
    let is_due = |storage: &Storage, minutes: u64| {
        let due = sealing::due_days(storage, storage.index, sealed_ms + minutes * 60_000);
        due.unwrap() == [START_MS]
    };
    let late = [handled(START_MS, 1)];
    storage.write(&late);
    assert!(!is_due(&storage, 60) && is_due(&storage, 24 * 60));
    let imported: Vec<_> = (0..5_000).map(|agent| handled(START_MS, agent)).collect();
    storage.write(&imported);
    assert!(is_due(&storage, 1));
    storage.seal(sealed_ms);
    storage.objects[0].sealed_at_ms = sealed_ms;
    for _ in 0..200 {
        storage.write(&late);
    }
    assert!(!is_due(&storage, 59) && is_due(&storage, 60));
}

#[test]
fn an_agent_counts_for_each_team_and_once_in_a_filtered_total() {
    let mut directory = Directory::default();
    for (agent, teams) in [(1, &["a", "b"][..]), (2, &["b"][..]), (3, &[][..])] {
        let settings = AgentSettings {
            teams: teams.iter().map(|team: &&str| (*team).to_owned()).collect(),
            ..AgentSettings::default()
        };
        directory.agents.insert(AgentId(agent), Arc::new(settings));
    }
    directory.teams = ["a", "b"].map(|team| (team.to_owned(), BTreeSet::new())).into();
    let rows = [1, 2, 3].map(|agent| handled(START_MS, agent));
    let sums = |query: ReportQuery, directory: &Directory| -> Vec<u64> {
        let lines = plain_sum(&query, directory, &rows);
        lines.iter().map(|line| line.metrics.work.handled).collect()
    };
    assert_eq!(sums(all_time(|query| query.by.team = true), &directory), [1, 2]);
    let limited = all_time(|query| (query.by.team, query.scope) = (true, QueueScope::only([QueueId(9)])));
    assert!(sums(limited, &directory).is_empty());
    directory.teams.remove("a");
    assert_eq!(
        sums(all_time(|query| query.team = Some("b".to_owned())), &directory),
        [2]
    );
}

#[test]
fn a_conversation_moves_between_tags_after_it_has_closed() {
    let (conversation, queue) = (ConversationId(u128::from(START_MS) << 80), QueueId(3));
    let tags = |names: &[&str]| names.iter().map(|name| (*name).to_owned()).collect::<BTreeSet<_>>();
    let mut commands = tenant_with_closed_chat(conversation, queue, tags(&["billing", "vip"]));
    commands.push(Command::ChangeTags {
        conversation,
        add: tags(&["refund"]),
        remove: tags(&["billing"]),
    });
    let mut state = State::new();
    for (index, command) in (1..).zip(commands) {
        let envelope = Envelope {
            schema: COMMAND_SCHEMA,
            tenant: TENANT,
            key: None,
            command,
        };
        state
            .apply(index, START_MS + index * 30_000, &envelope, &mut Vec::new())
            .unwrap();
    }
    let rows = state.tenant(TENANT).unwrap().report();
    let rows: Vec<_> = rows.map(|(key, metrics)| (key.clone(), metrics.clone())).collect();
    let lines = plain_sum(&all_time(|query| query.by.tag = true), &Directory::default(), &rows);
    let lines: Vec<_> = lines
        .iter()
        .map(|line| {
            (
                line.key.tag.as_deref(),
                line.metrics.visits.arrived,
                line.metrics.work.closed,
            )
        })
        .collect();
    assert_eq!(lines, [(Some("refund"), 1, 1), (Some("vip"), 1, 1)]);

    let scope = QueueScope::All;
    let mut day = IntradayBuilder::new(START_MS, START_MS + DAY_MS, &scope);
    rows.iter().for_each(|(key, metrics)| day.add(key, metrics));
    assert_eq!(day.waits.longest[0].waited_ms, 30_000);
    assert_eq!(day.finish(&[], START_MS + 180_000).all.waiting, [0, 1, 0]);
}

#[test]
fn presence_changes_read_the_same_after_sealing() {
    let mut storage = Storage::default();
    let changes = [
        (AgentId(1), START_MS + 5, Presence::Available),
        (AgentId(2), START_MS + DAY_MS / 2, Presence::Available),
        (AgentId(2), START_MS + 2 * DAY_MS, Presence::Offline),
        (AgentId(1), START_MS + 3 * DAY_MS + 1, Presence::Offline),
    ];
    for change in &changes {
        let key = presence_key(TENANT, change.1, change.0, 0);
        storage.rows.insert((PRESENCES, key), plain(change));
    }
    while let Some(sealed) = sealing::next_presence(&storage, 1, START_MS + 3 * DAY_MS + 2).unwrap() {
        storage.publish(sealed);
        assert_eq!(presence::changes(&storage, (0, 2 * START_MS), 10).unwrap(), changes);
        storage.evict();
    }
    assert_eq!((storage.objects.len(), storage.rows.len()), (2, 1));
    assert_eq!(
        presence::changes(&storage, (START_MS + 6, 2 * START_MS), 2).unwrap(),
        changes[1..3]
    );
    let last = presence::last_changes(&storage, START_MS + 3 * DAY_MS).unwrap();
    assert_eq!(last.iter().collect::<Vec<_>>(), [&changes[0], &changes[2]]);
}

#[test]
fn expiry_removes_old_days_from_the_table_the_rollups_and_their_summary() {
    let (mut storage, cutoff_ms) = (Storage::default(), START_MS + DAY_MS);
    let row = |quarter_ms: Millis| {
        let (agent, channel) = (AgentId(1), Arc::new(Channel("chat".to_owned())));
        let subject = Subject::Agent { agent, channel };
        (RowKey { quarter_ms, subject }, Metrics::default())
    };
    storage.write(&[row(START_MS), row(cutoff_ms)]);
    storage.seal(START_MS + 3 * DAY_MS);
    storage.summarize();
    assert_eq!((storage.objects.len(), storage.rows.len()), (3, 2));
    assert_eq!(
        super::expiry::objects(&storage.current_catalog().unwrap(), START_MS),
        []
    );

    let expired = super::expiry::objects(&storage.current_catalog().unwrap(), cutoff_ms);
    storage.objects.retain(|object| !expired.contains(&object.id));
    for rows in super::expiry::rows(&storage, cutoff_ms).unwrap() {
        storage.rows.retain(|(_, key), _| !key.starts_with(&rows.prefix));
    }
    assert_eq!((storage.objects.len(), storage.rows.len()), (1, 1));
    let days = super::changed_days(&storage, 0).unwrap();
    assert_eq!(Vec::from_iter(days.into_keys()), [cutoff_ms]);

    storage.summarize();
    assert_eq!(storage.objects.len(), 2);
    assert_eq!(
        super::expiry::objects(&storage.current_catalog().unwrap(), cutoff_ms),
        []
    );
}

#[test]
fn an_encrypted_block_hides_its_text_and_older_blocks_stay_readable() {
    let (name, seed, mut state) = ("shop".to_owned(), [7; 16], State::new());
    for (index, command) in (1..).zip([Command::PutTenant { name }, Command::InitializeKeys { seed }]) {
        let envelope = Envelope {
            schema: COMMAND_SCHEMA,
            tenant: TENANT,
            key: None,
            command,
        };
        state.apply(index, index, &envelope, &mut Vec::new()).unwrap();
    }
    let keys = state.tenant(TENANT).unwrap().keys();
    let block = encode_block(&Presence::Away("dentist".to_owned())).unwrap();
    let older = encrypt_block(None, 5, block.clone());
    let encrypted = encrypt_block(block_cipher(keys).as_ref(), 5, block.clone());
    let shows_text = |stored: &[u8]| stored.windows(7).any(|part| part == b"dentist");
    assert!(shows_text(&older) && !shows_text(&encrypted));
    assert!(decrypt_block(keys, 6, encrypted.clone()).is_err());
    assert!(decrypt_block(&Keys::default(), 5, encrypted.clone()).is_err());
    for stored in [older, encrypted] {
        assert_eq!(decrypt_block(keys, 5, stored).unwrap(), block);
    }
}

//! The snapshot format: a header, one length-prefixed frame per row, and a hash of all preceding bytes.
//!
//! Rows are encoded with bincode. Configuration (skills, rules, calendars, policies, and queue and agent settings) is
//! encoded as JSON ([`crate::util::json_encoding`]) in separate frames. The settings of a queue or agent precede its row.
//!
//! The reader treats its input as untrusted. It checks each length against a limit, and fails if a frame cannot be
//! decoded or the hash does not match.

use std::collections::{BTreeMap, VecDeque};
use std::io::{self, Read, Write};
use std::sync::Arc;

use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use xxhash_rust::xxh3::Xxh3;

use super::idempotency::{Unpacked, Window, WindowKey};
use super::moves::ShardMove;
use super::numbers::VERSIONS_LOST;
use super::report::Report;
use super::request_results::RequestResults;
use super::rows::agent::Agent;
use super::rows::queue::Queue;
use super::rows::records::{RecordRows, RecordTotals};
use super::rows::settings_version::{self, SettingsVersion};
use super::rows::tenant::TenantRows;
use super::rows::tombstones::Tombstones;
use crate::command::VERSION;
use crate::conversation::files::Upload;
use crate::event::audit::AuditChain;
use crate::event::feed::FeedCount;
use crate::ids::{AgentId, Channel, FileId, Millis, QueueId, TenantId};
use crate::platform::archive::{ArchiveObject, Catalog};
use crate::platform::keys::Keys;
use crate::response::RESPONSES_SINCE;
use crate::settings::{AgentSettings, PolicyVersion, QueueSettings};
use crate::util::binary_encoding;
use crate::util::chunked_map::ChunkedMap;
use crate::util::json_encoding;
use crate::view::{HandleTimes, Mention, Presence, QueueRates, RotationState};

const MAGIC: [u8; 6] = *b"kaiwaS";
/// The maximum size in bytes of one encoded frame in a snapshot. The largest frame is a tenant's list of rules.
const FRAME_MAX_BYTES: u32 = 64 << 20;

/// A point-in-time copy of the state, which can be written as a snapshot while the live state continues to change.
#[derive(Clone, Debug)]
pub struct CapturedState {
    pub(crate) tenants: Vec<(TenantId, TenantRows)>,
    pub(crate) parked: Vec<(TenantId, TenantRows)>,
    pub(crate) moves: BTreeMap<TenantId, ShardMove>,
    pub(crate) index: u64,
    pub(crate) at_ms: Millis,
    pub(crate) digest: u64,
    pub(crate) version: u16,
}

#[derive(Serialize, Deserialize)]
struct Header {
    index: u64,
    at_ms: Millis,
    digest: u64,
    tenants: u64,
    parked: u64,
    moves: u64,
}

#[derive(Serialize, Deserialize)]
struct TenantHeader {
    id: TenantId,
    name: Arc<str>,
    residence: crate::platform::residence::Residence,
    arrivals: u64,
    imports: u64,
    last_number: u64,
    expire_at_ms: Option<Millis>,
    resources_version: u64,
    turns: Arc<RotationState>,
    feed: Arc<FeedCount>,
    automation: Arc<super::rows::automation::AutomationProgress>,
    audit: Arc<AuditChain>,
    uploads: Arc<BTreeMap<FileId, Upload>>,
    files_bytes: u64,
    visitor_files_bytes: u64,
    deleted_files: Arc<VecDeque<FileId>>,
    quotas: crate::platform::quotas::StateQuotas,
    mentions: Arc<BTreeMap<AgentId, Vec<Mention>>>,
    next_outbound_ms: Arc<BTreeMap<QueueId, Millis>>,
    record_totals: Arc<RecordTotals>,
    // The number of frames of each kind that follow.
    resources: u64,
    seeds: u64,
    redacted: u64,
    holds: u64,
    saved_views: u64,
    records: u64,
    staged_records: u64,
    archive: u64,
    conversations: u64,
    tombstones: u64,
    emails: u64,
    reply_counts: u64,
    event_ids: u64,
    agents: u64,
    streams: u64,
    windows: u64,
    request_results: u64,
    queues: u64,
    report: ReportHeader,
}

#[derive(Serialize, Deserialize)]
struct ReportHeader {
    due_ms: Option<Millis>,
    waited_ms: BTreeMap<QueueId, u64>,
    rows: u64,
    meters: u64,
    repeats: crate::platform::repeats::RepeatProgress,
}

impl CapturedState {
    /// Writes the captured state to `to` as a complete snapshot.
    ///
    /// # Errors
    /// Returns an error if writing fails, or if a row cannot be encoded or is larger than 64 MiB.
    pub fn write(&self, to: &mut dyn Write) -> io::Result<()> {
        let mut out = FrameWriter {
            to,
            hash: Xxh3::new(),
            frame: Vec::new(),
        };
        out.bytes(&MAGIC)?;
        out.bytes(&self.version.to_le_bytes())?;
        let tenants = self.tenants.len() as u64;
        out.frame(&Header {
            index: self.index,
            at_ms: self.at_ms,
            digest: self.digest,
            tenants,
            parked: self.parked.len() as u64,
            moves: self.moves.len() as u64,
        })?;
        for (id, known) in &self.moves {
            out.frame(&(id, known, known.parts.len() as u64))?;
            known.parts.iter().try_for_each(|part| out.frame(part))?;
        }
        for (id, stored) in self.parked.iter().chain(&self.tenants) {
            out.frame(&TenantHeader {
                id: *id,
                name: stored.name.clone(),
                residence: stored.residence,
                arrivals: stored.arrivals,
                imports: stored.imports,
                last_number: stored.last_number,
                expire_at_ms: stored.expire_at_ms,
                resources_version: stored.resources_version | if stored.has_lost_versions { VERSIONS_LOST } else { 0 },
                turns: stored.turns.clone(),
                feed: stored.feed.clone(),
                automation: stored.automation.clone(),
                audit: stored.audit.clone(),
                uploads: stored.uploads.clone(),
                files_bytes: stored.files_bytes,
                visitor_files_bytes: stored.visitor_files_bytes,
                deleted_files: stored.deleted_files.clone(),
                quotas: stored.quotas,
                mentions: stored.mentions.clone(),
                next_outbound_ms: stored.next_outbound_ms.clone(),
                resources: stored.resources.len() as u64,
                seeds: stored.keys.seeds.len() as u64,
                redacted: stored.keys.redacted.len() as u64,
                holds: stored.holds.len() as u64,
                saved_views: stored.saved_views.len() as u64,
                record_totals: stored.records.totals.clone(),
                records: stored.records.heads.len() as u64,
                staged_records: stored.records.staged.len() as u64,
                archive: stored.archive.len() as u64,
                conversations: stored.conversations.len() as u64,
                tombstones: stored.tombstones.rows().len() as u64,
                emails: stored.emails.len() as u64,
                reply_counts: stored.reply_counts.len() as u64,
                event_ids: stored.event_ids.len() as u64,
                agents: stored.agents.len() as u64,
                streams: stored.streams.len() as u64,
                windows: stored.windows.len() as u64,
                request_results: stored.request_results.rows().len() as u64,
                queues: stored.queues.len() as u64,
                report: ReportHeader {
                    due_ms: stored.report.due_ms,
                    waited_ms: stored.report.waited_ms.clone(),
                    rows: stored.report.rows.len() as u64,
                    meters: stored.report.meters.len() as u64,
                    repeats: stored.report.repeats,
                },
            })?;
            out.rows(&stored.resources)?;
            out.frame(&stored.keys.erasure_count)?;
            out.frame(&stored.keys.hash_key)?;
            stored.keys.seeds.iter().try_for_each(|seed| out.frame(&seed))?;
            // A tenant can grow these beyond the limit of one frame, which would stop the whole shard's snapshots.
            stored.keys.redacted.iter().try_for_each(|entry| out.frame(&entry))?;
            stored.holds.iter().try_for_each(|hold| out.frame(&hold))?;
            stored.saved_views.iter().try_for_each(|row| out.frame(&row))?;
            out.rows(&stored.records.heads)?;
            out.rows(&stored.records.staged)?;
            stored.archive.iter().try_for_each(|object| out.frame(object))?;
            out.settings(&stored.skills)?;
            out.settings(&stored.rules)?;
            out.settings(&stored.slas)?;
            out.settings(&stored.routing)?;
            out.settings(&stored.calendars)?;
            out.policies(&stored.policies)?;
            for row in &stored.queues {
                out.row_with_settings(row)?;
            }
            stored.agents.iter().try_for_each(|row| out.row_with_settings(row))?;
            out.rows(&stored.streams)?;
            out.windows(&stored.windows)?;
            out.rows(stored.request_results.rows())?;
            out.rows(&stored.conversations)?;
            out.rows(stored.tombstones.rows())?;
            out.rows(&stored.emails)?;
            out.rows(&stored.reply_counts)?;
            out.rows(&stored.event_ids)?;
            out.rows(&stored.report.rows)?;
            out.rows(&stored.report.meters)?;
            if self.version >= settings_version::STORED_SINCE {
                out.frame(&stored.settings_version)?;
            }
            if self.version >= RESPONSES_SINCE {
                out.frame(&stored.responses_since_ms)?;
            }
        }
        let hash = out.hash.digest();
        out.to.write_all(&hash.to_le_bytes())
    }
}

pub(crate) fn read(from: &mut dyn Read) -> io::Result<CapturedState> {
    let mut source = FrameReader {
        from,
        hash: Xxh3::new(),
    };
    if source.bytes::<6>()? != MAGIC {
        return Err(corrupt("the data is not a kaiwa state snapshot"));
    }
    let version = u16::from_le_bytes(source.bytes()?);
    if version == 0 || version > VERSION {
        return Err(corrupt(&format!(
            "unsupported snapshot version {version}: this build reads versions 1 to {VERSION}"
        )));
    }
    let header: Header = source.frame()?;
    let mut moves = BTreeMap::new();
    for _ in 0..header.moves {
        let (id, mut known, parts): (TenantId, ShardMove, u64) = source.frame()?;
        known.parts = (0..parts).map(|_| source.frame()).collect::<io::Result<_>>()?;
        moves.insert(id, known);
    }
    let parked = (0..header.parked)
        .map(|_| source.tenant(version, header.at_ms))
        .collect::<io::Result<_>>()?;
    let mut tenants = Vec::new();
    let mut last = None;
    for _ in 0..header.tenants {
        let (id, stored) = source.tenant(version, header.at_ms)?;
        if last.is_some_and(|last| last >= id) {
            return Err(corrupt("the snapshot's tenants are not in ascending order"));
        }
        last = Some(id);
        tenants.push((id, stored));
    }
    let counted = source.hash.digest();
    let mut written = [0; 8];
    source.from.read_exact(&mut written)?;
    if u64::from_le_bytes(written) != counted {
        return Err(corrupt("the snapshot's checksum does not match its contents"));
    }
    Ok(CapturedState {
        tenants,
        parked,
        moves,
        index: header.index,
        at_ms: header.at_ms,
        digest: header.digest,
        version,
    })
}

/// A row that is stored as two frames: its settings in JSON, and its frequently changing fields in bincode.
trait HasSettings: Sized {
    type Settings: Serialize + DeserializeOwned;
    type Rest: Serialize + DeserializeOwned;

    fn parts(&self) -> (&Self::Settings, Self::Rest);
    fn of(settings: Self::Settings, rest: Self::Rest) -> Self;
}

impl HasSettings for Queue {
    type Settings = QueueSettings;
    type Rest = (u64, u8, bool, QueueRates);

    fn parts(&self) -> (&QueueSettings, Self::Rest) {
        let rest = (self.version, self.shared_rings, self.open, self.rates);
        (&self.settings, rest)
    }

    fn of(settings: QueueSettings, (version, shared_rings, open, rates): Self::Rest) -> Self {
        Self {
            settings: Arc::new(settings),
            version,
            shared_rings,
            open,
            rates,
        }
    }
}

impl HasSettings for Agent {
    type Settings = AgentSettings;
    type Rest = (
        (Presence, BTreeMap<Channel, u16>, Millis, u64, u8, bool, bool),
        (Millis, Vec<Millis>, u32, Millis, Arc<HandleTimes>, Millis),
    );

    fn parts(&self) -> (&AgentSettings, Self::Rest) {
        let now = (
            self.presence.clone(),
            self.load.clone(),
            self.idle_since_ms,
            self.agent_seq,
            self.timeouts_in_a_row,
            self.over_capacity,
            self.disabled,
        );
        let history = (
            self.signed_in_at_ms,
            self.recent.clone(),
            self.handled_today,
            self.today_since_ms,
            self.speeds.clone(),
            self.presence_since_ms,
        );
        (&self.settings, (now, history))
    }

    fn of(settings: AgentSettings, (now, history): Self::Rest) -> Self {
        let (presence, load, idle_since_ms, agent_seq, timeouts_in_a_row, over_capacity, disabled) = now;
        let (signed_in_at_ms, recent, handled_today, today_since_ms, speeds, presence_since_ms) = history;
        Self {
            settings: Arc::new(settings),
            presence,
            presence_since_ms,
            load,
            idle_since_ms,
            agent_seq,
            timeouts_in_a_row,
            over_capacity,
            disabled,
            signed_in_at_ms,
            recent,
            handled_today,
            today_since_ms,
            speeds,
        }
    }
}

fn corrupt(why: &str) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, why.to_owned())
}

struct FrameWriter<'a> {
    to: &'a mut dyn Write,
    hash: Xxh3,
    frame: Vec<u8>,
}

impl FrameWriter<'_> {
    fn bytes(&mut self, bytes: &[u8]) -> io::Result<()> {
        self.hash.update(bytes);
        self.to.write_all(bytes)
    }

    fn frame<T: Serialize>(&mut self, value: &T) -> io::Result<()> {
        let mut frame = std::mem::take(&mut self.frame);
        frame.clear();
        binary_encoding::append(&mut frame, value).map_err(io::Error::other)?;
        self.put(frame)
    }

    fn settings<T: Serialize>(&mut self, value: &T) -> io::Result<()> {
        self.put(json_encoding::write(value).map_err(io::Error::other)?)
    }

    fn row_with_settings<K: Serialize, V: HasSettings>(&mut self, (key, row): (&K, &Arc<V>)) -> io::Result<()> {
        let (settings, rest) = row.parts();
        self.settings(settings)?;
        self.frame(&(key, rest))
    }

    /// Writes each policy version in its own frame, because together they may exceed the frame size limit.
    fn policies(&mut self, policies: &Arc<Vec<PolicyVersion>>) -> io::Result<()> {
        self.frame(&(policies.len() as u64))?;
        policies.iter().try_for_each(|policy| self.settings(policy))
    }

    fn put(&mut self, frame: Vec<u8>) -> io::Result<()> {
        let length = u32::try_from(frame.len())
            .ok()
            .filter(|length| *length <= FRAME_MAX_BYTES);
        let length = length.ok_or_else(|| corrupt("a row exceeds the snapshot's frame size limit"))?;
        self.bytes(&length.to_le_bytes())?;
        self.bytes(&frame)?;
        self.frame = frame;
        Ok(())
    }

    fn rows<K: Ord + Clone + Serialize, V: Serialize>(&mut self, rows: &ChunkedMap<K, V>) -> io::Result<()> {
        rows.iter().try_for_each(|row| self.frame(&row))
    }

    fn windows(&mut self, rows: &ChunkedMap<WindowKey, Window>) -> io::Result<()> {
        rows.iter().try_for_each(|(key, row)| self.frame(&(key, row.unpack())))
    }
}

struct FrameReader<'a> {
    from: &'a mut dyn Read,
    hash: Xxh3,
}

impl FrameReader<'_> {
    fn bytes<const N: usize>(&mut self) -> io::Result<[u8; N]> {
        let mut bytes = [0; N];
        self.from.read_exact(&mut bytes)?;
        self.hash.update(&bytes);
        Ok(bytes)
    }

    fn frame<T: DeserializeOwned>(&mut self) -> io::Result<T> {
        let row = binary_encoding::read(&self.take()?);
        row.map_err(|error| corrupt(&format!("cannot decode a row in the snapshot: {error}")))
    }

    fn settings<T: DeserializeOwned>(&mut self) -> io::Result<T> {
        let settings = json_encoding::read(&self.take()?);
        settings.map_err(|error| corrupt(&format!("cannot decode settings in the snapshot: {error}")))
    }

    fn row_with_settings<K: DeserializeOwned, V: HasSettings>(&mut self) -> io::Result<(K, V)> {
        let settings = self.settings()?;
        let (key, rest) = self.frame()?;
        Ok((key, V::of(settings, rest)))
    }

    fn policies(&mut self) -> io::Result<Arc<Vec<PolicyVersion>>> {
        let count: u64 = self.frame()?;
        let policies: io::Result<Vec<PolicyVersion>> = (0..count).map(|_| self.settings()).collect();
        policies.map(Arc::new)
    }

    fn take(&mut self) -> io::Result<Vec<u8>> {
        let length = u32::from_le_bytes(self.bytes()?);
        if length > FRAME_MAX_BYTES {
            return Err(corrupt("a row exceeds the snapshot's frame size limit"));
        }
        // Grow the buffer as data arrives, so that a corrupt length cannot cause a large allocation.
        let mut frame = Vec::new();
        self.from.take(u64::from(length)).read_to_end(&mut frame)?;
        if frame.len() != length as usize {
            return Err(io::ErrorKind::UnexpectedEof.into());
        }
        self.hash.update(&frame);
        Ok(frame)
    }

    fn rows<K, V>(&mut self, count: u64) -> io::Result<ChunkedMap<K, V>>
    where
        K: Ord + Clone + DeserializeOwned,
        V: DeserializeOwned,
    {
        self.rows_by(count, Self::frame)
    }

    fn rows_by<K: Ord + Clone, V>(
        &mut self,
        count: u64,
        next: impl Fn(&mut Self) -> io::Result<(K, V)>,
    ) -> io::Result<ChunkedMap<K, V>> {
        let mut rows = ChunkedMap::default();
        for _ in 0..count {
            let (key, row) = next(self)?;
            if rows.put(key, Arc::new(row)).is_some() {
                return Err(corrupt("the snapshot contains a duplicate row"));
            }
        }
        Ok(rows)
    }

    fn window(&mut self) -> io::Result<(WindowKey, Window)> {
        let (key, row): (WindowKey, Unpacked) = self.frame()?;
        Ok((key, Window::pack(&row)))
    }

    fn keys(&mut self, seeds: u64, redacted: u64) -> io::Result<Keys> {
        let erasure_count = self.frame()?;
        let hash_key = self.frame()?;
        let (seeds, redacted) = (self.frame_map(seeds)?, self.frame_map(redacted)?);
        Ok(Keys {
            seeds,
            erasure_count,
            hash_key,
            redacted,
        })
    }

    /// Reads a map of `count` entries, each in its own frame.
    fn frame_map<K: DeserializeOwned, V: DeserializeOwned, M: FromIterator<(K, V)>>(
        &mut self,
        count: u64,
    ) -> io::Result<M> {
        (0..count).map(|_| self.frame::<(K, V)>()).collect()
    }

    fn tenant(&mut self, version: u16, at_ms: Millis) -> io::Result<(TenantId, TenantRows)> {
        let header: TenantHeader = self.frame()?;
        let resources = self.rows(header.resources)?;
        let keys = Arc::new(self.keys(header.seeds, header.redacted)?);
        let holds = Arc::new(self.frame_map(header.holds)?);
        let saved_views = self.rows(header.saved_views)?;
        let records = RecordRows::new(
            self.rows(header.records)?,
            self.rows(header.staged_records)?,
            header.record_totals,
        );
        let objects = (0..header.archive).map(|_| self.frame::<ArchiveObject>());
        let archive = Arc::new(objects.collect::<io::Result<Catalog>>()?);
        let (skills, rules, slas) = (self.settings()?, self.settings()?, self.settings()?);
        let (routing, calendars, policies) = (self.settings()?, self.settings()?, self.policies()?);
        let mut queues = BTreeMap::new();
        for _ in 0..header.queues {
            let (id, row) = self.row_with_settings()?;
            queues.insert(id, Arc::new(row));
        }
        let stored = TenantRows {
            name: header.name,
            residence: header.residence,
            arrivals: header.arrivals,
            imports: header.imports,
            last_number: header.last_number,
            expire_at_ms: header.expire_at_ms,
            resources_version: header.resources_version & !VERSIONS_LOST,
            has_lost_versions: header.resources_version & VERSIONS_LOST != 0,
            turns: header.turns,
            feed: header.feed,
            automation: header.automation,
            audit: header.audit,
            holds,
            saved_views,
            records,
            archive,
            uploads: header.uploads,
            files_bytes: header.files_bytes,
            visitor_files_bytes: header.visitor_files_bytes,
            deleted_files: header.deleted_files,
            quotas: header.quotas,
            mentions: header.mentions,
            next_outbound_ms: header.next_outbound_ms,
            resources,
            keys,
            skills,
            rules,
            slas,
            routing,
            calendars,
            policies,
            queues,
            agents: self.rows_by(header.agents, Self::row_with_settings)?,
            streams: self.rows(header.streams)?,
            windows: self.rows_by(header.windows, Self::window)?,
            request_results: RequestResults::of(self.rows(header.request_results)?),
            conversations: self.rows(header.conversations)?,
            tombstones: Tombstones::of(self.rows(header.tombstones)?),
            emails: self.rows(header.emails)?,
            reply_counts: self.rows(header.reply_counts)?,
            event_ids: self.rows(header.event_ids)?,
            report: Report {
                due_ms: header.report.due_ms,
                waited_ms: header.report.waited_ms,
                rows: self.rows(header.report.rows)?,
                meters: self.rows(header.report.meters)?,
                repeats: header.report.repeats,
            },
            settings_version: match version >= settings_version::STORED_SINCE {
                true => self.frame()?,
                false => SettingsVersion::at(at_ms),
            },
            responses_since_ms: match version >= RESPONSES_SINCE {
                true => self.frame()?,
                false => None,
            },
        };
        Ok((header.id, stored))
    }
}

#[cfg(test)]
mod tests;

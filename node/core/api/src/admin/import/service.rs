//! Imports companies, contacts, and conversations with their original timestamps.
//!
//! The importer reads the number of batches that the tenant has applied, checks which conversations are stored, and
//! proposes the others. The state rejects a batch if that number has changed, so that concurrent and repeated requests
//! store each conversation once.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use bytes::Bytes;
use engine::AppState;
use engine::executor::list_resources;
use engine::query::{self, FileState, ImportTarget};
use futures::future::BoxFuture;
use policy::resources::{ChannelAccount, Resource, RetentionRule};
use protocol::access::Identity;
use protocol::import::{ImportConversation, ImportReport, ImportResult, ImportStatus, REQUEST_MAX_LINES};
use protocol::limits::PAGE_MAX;
use routing::command::{Command, Import, ImportedConversation, ImportedEntry};
use routing::ids::{ConversationId, CustomerId, TenantId};
use routing::limits::CONTACT_UPDATES_MAX;
use routing::platform::contacts::ContactUpdate;
use routing::rejection::Rejection;
use runtime::error::EngineError;
use runtime::keyed_mutex::KeyedMutex;
use runtime::problem::Problem;
use serde::de::DeserializeOwned;
use tokio::time::{Instant, sleep, timeout};

use super::batches::{BATCH_BYTES, Batch, Batches};
use super::convert::{self, Converter};
use super::matching::{Incoming, keep_new, match_all};

/// The number of conversations that one query checks.
const CHECK_MAX: usize = 250;
/// How long a request may wait for its turn, or retry without storing anything.
const PATIENCE: Duration = Duration::from_secs(30);
/// The delay before a batch that was not applied is prepared again.
const RETRY_DELAY: Duration = Duration::from_millis(50);
/// The longest pause between two commands.
const PAUSE_MAX: Duration = Duration::from_secs(1);
/// The lag of the search index at which an import waits for it. Lists and searches wait for that lag too, and fail if
/// it reaches a few seconds.
const INDEX_LAG_MAX_MS: u64 = 1_000;
/// The maximum length of a line's error message, in bytes.
const ERROR_MAX_BYTES: usize = 300;
const BUSY: EngineError = EngineError::Overloaded { retry_after_ms: 1_000 };

/// Lets one request per tenant and node propose commands at a time. Concurrent ones would reject each other's batches.
static TURNS: KeyedMutex<TenantId> = KeyedMutex::new();

/// Imports the conversations in `body`, which is newline-delimited JSON, and reports what became of each line. A
/// `dry_run` reports the same without storing anything.
///
/// # Errors
/// Returns `too_large` if there are too many lines, and `overloaded` if other imports keep this one from progressing.
/// Also fails if the tenant is unknown, or the cluster or the archive is unavailable. Some lines may be stored by then.
pub(super) fn conversations<'a>(
    state: &'a AppState,
    identity: &'a Identity,
    body: Bytes,
    dry_run: bool,
) -> BoxFuture<'a, Result<ImportReport, Problem>> {
    Box::pin(async move {
        let tenant = identity.tenant;
        let (mut results, parsed) = blocking(move || parse::<ImportConversation>(&body)).await??;
        let (mut lines, mut contacts) = (Vec::new(), Vec::new());
        for (position, mut line) in parsed {
            results[position].external_id = Some(shortened(line.external_id.clone()));
            match Incoming::contact(std::mem::take(&mut line.contact)) {
                Ok(contact) => {
                    lines.push((position, line));
                    contacts.push(contact);
                }
                Err(error) => results[position].error = Some(shortened(error)),
            }
        }
        let converter = converter(state, tenant, &lines).await?;
        let _turn = timeout(PATIENCE, TURNS.lock(tenant)).await.map_err(|_| BUSY)?;
        let contacts = match_all(state, tenant, contacts).await?;
        let converted = blocking(move || {
            let (mut valid, mut erased) = (Vec::new(), Vec::new());
            for ((position, line), contact) in lines.into_iter().zip(contacts) {
                let (result, status) = (&mut results[position], contact.status);
                result.customer = Some(contact.customer.0.clone());
                if status != ImportStatus::Exists {
                    result.warnings.clone_from(&contact.warnings);
                }
                match converter.convert(line, contact, &mut result.warnings) {
                    converted if status == ImportStatus::Erased => {
                        result.status = status;
                        erased.extend(converted.ok().map(|whole| whole.id));
                    }
                    Ok(whole) if converter.is_expired(&whole) => result.status = ImportStatus::Expired,
                    Ok(whole) => valid.push((position, whole)),
                    Err(error) => result.error = Some(shortened(error)),
                }
            }
            (results, valid, erased)
        });
        let (results, valid, erased) = converted.await?;
        if !dry_run {
            erase_unfinished(state, identity, &erased).await?;
        }
        let mut importer = Importer {
            state,
            identity,
            dry_run,
            report: ImportReport { messages: 0, results },
            pending: BTreeMap::new(),
        };
        if !valid.is_empty() && !dry_run {
            let count = format!("{} conversations", valid.len());
            state.audit_change(identity, "import_conversations", count).await?;
        }
        let mut rest = valid.into_iter();
        while !rest.as_slice().is_empty() {
            wait_for_index(state, tenant).await;
            importer.pending.extend(rest.by_ref().take(CHECK_MAX));
            importer.store_pending().await?;
        }
        Ok(counted(importer.report, dry_run))
    })
}

/// Erases what an interrupted import stored of conversations whose contact was erased since. That erasure could not
/// find it, because a conversation has no contact until it is complete.
async fn erase_unfinished(state: &AppState, identity: &Identity, ids: &[ConversationId]) -> Result<(), Problem> {
    for ids in ids.chunks(CHECK_MAX) {
        let asked = ids.iter().map(|id| (*id, CustomerId(String::new()))).collect();
        let targets = state.query(identity.tenant, query::ImportCheck(asked)).await?;
        let conversations: Vec<ConversationId> = ids
            .iter()
            .zip(targets)
            .filter_map(|(id, target)| matches!(target, ImportTarget::New { .. }).then_some(*id))
            .collect();
        if !conversations.is_empty() {
            let erase = Command::Erase {
                conversations,
                customers: Vec::new(),
                by: identity.principal(),
            };
            state.backend.command(identity.tenant, None, erase).await?;
        }
    }
    Ok(())
}

/// Imports contacts in the manner of [`conversations`].
///
/// # Errors
/// As for [`conversations`].
pub(super) async fn contacts(
    state: &AppState,
    identity: &Identity,
    body: Bytes,
    dry_run: bool,
) -> Result<ImportReport, Problem> {
    records(state, identity, body, dry_run, Incoming::contact).await
}

/// Imports companies in the manner of [`conversations`].
///
/// # Errors
/// As for [`conversations`].
pub(super) async fn companies(
    state: &AppState,
    identity: &Identity,
    body: Bytes,
    dry_run: bool,
) -> Result<ImportReport, Problem> {
    records(state, identity, body, dry_run, Incoming::company).await
}

async fn records<T: DeserializeOwned + Send + 'static>(
    state: &AppState,
    identity: &Identity,
    body: Bytes,
    dry_run: bool,
    validate: fn(T) -> Result<Incoming, String>,
) -> Result<ImportReport, Problem> {
    let (mut results, lines) = blocking(move || parse::<T>(&body)).await??;
    let (mut positions, mut valid) = (Vec::new(), Vec::new());
    for (position, line) in lines {
        match validate(line) {
            Ok(record) => {
                positions.push(position);
                valid.push(record);
            }
            Err(error) => results[position].error = Some(shortened(error)),
        }
    }
    let _turn = timeout(PATIENCE, TURNS.lock(identity.tenant)).await.map_err(|_| BUSY)?;
    let (mut changes, mut fields) = (Vec::new(), BTreeMap::new());
    for (position, mut matched) in positions
        .into_iter()
        .zip(match_all(state, identity.tenant, valid).await?)
    {
        let is_repeated = fields.contains_key(&matched.customer);
        keep_new(
            &mut matched.updates,
            fields.entry(matched.customer.clone()).or_default(),
        );
        match matched.status {
            ImportStatus::Erased => matched.updates.clear(),
            _ if is_repeated && matched.updates.is_empty() => matched.status = ImportStatus::Exists,
            ImportStatus::Imported if matched.updates.is_empty() => {
                matched.updates.push(ContactUpdate::Fields(BTreeMap::new()))
            }
            _ => {}
        }
        let result = &mut results[position];
        (result.status, result.warnings) = (matched.status, matched.warnings);
        result.customer = Some(matched.customer.0.clone());
        if !matched.updates.is_empty() {
            changes.push((matched.customer, matched.updates));
        }
    }
    if !changes.is_empty() && !dry_run {
        state
            .audit_change(identity, "import_contacts", format!("{} records", changes.len()))
            .await?;
        wait_for_index(state, identity.tenant).await;
        store_records(state, identity, changes).await?;
    }
    Ok(counted(ImportReport { messages: 0, results }, dry_run))
}

/// Stores the updates of contacts or companies. Those of one record share a command.
async fn store_records(
    state: &AppState,
    identity: &Identity,
    changes: Vec<(CustomerId, Vec<ContactUpdate>)>,
) -> Result<(), Problem> {
    let mut changes = changes.into_iter();
    while !changes.as_slice().is_empty() {
        let (mut contacts, mut bytes) = (Vec::new(), 0);
        // Half of each limit is left for the last record.
        while bytes < BATCH_BYTES / 2
            && contacts.len() < CONTACT_UPDATES_MAX / 2
            && let Some((customer, updates)) = changes.next()
        {
            bytes += cluster::codec::encode(&updates).len() + updates.len() * customer.0.len();
            contacts.extend(updates.into_iter().map(|update| (customer.clone(), update)));
        }
        let batch = Import {
            expected: state.query(identity.tenant, query::ImportCount).await?,
            by: identity.principal(),
            conversations: Vec::new(),
            contacts,
        };
        match submit(state, identity.tenant, batch).await {
            Err(EngineError::Rejected(Rejection::StaleVersion { .. })) => return Err(BUSY.into()),
            result => result?,
        }
    }
    Ok(())
}

/// Proposes a batch, and then pauses for half the time that it took. An import therefore has one command in the log at
/// a time, and slows down as soon as the shard does.
async fn submit(state: &AppState, tenant: TenantId, batch: Import) -> Result<(), EngineError> {
    while let Err(EngineError::RequestQuotaExceeded { retry_after_ms }) = state.check_request_quota(tenant) {
        sleep(Duration::from_millis(retry_after_ms).max(RETRY_DELAY)).await;
    }
    let started = Instant::now();
    state
        .backend
        .command(tenant, None, Command::Import(Box::new(batch)))
        .await?;
    sleep((started.elapsed() / 2).min(PAUSE_MAX)).await;
    Ok(())
}

fn counted(report: ImportReport, dry_run: bool) -> ImportReport {
    if !dry_run {
        for result in &report.results {
            runtime::metrics::import_line(result.status.as_str());
        }
    }
    report
}

/// Lets the search index catch up if it is behind, because importing is faster than indexing.
///
/// The wait is that of a search, so it is bounded. Errors are ignored, because an import does not need the index.
async fn wait_for_index(state: &AppState, tenant: TenantId) {
    let status = state.query(tenant, query::IndexStatus { rebuild: false }).await;
    if status.is_ok_and(|status| status.lag_ms > INDEX_LAG_MAX_MS) {
        // Contacts are indexed after their conversations, so this waits for both. No field has an empty name. Without
        // that filter, each wait would visit all contacts, and a large import would take quadratic time.
        let nothing = query::SearchContacts {
            fields: vec![(String::new(), String::new())],
            ..query::SearchContacts::default()
        };
        let _ = state.query(tenant, nothing).await;
    }
}

async fn blocking<T: Send + 'static>(work: impl FnOnce() -> T + Send + 'static) -> Result<T, Problem> {
    runtime::task::spawn_blocking(work)
        .await
        .map_err(|_| Problem::internal())
}

fn shortened(mut error: String) -> String {
    error.truncate(error.floor_char_boundary(ERROR_MAX_BYTES));
    error
}

/// The lines that could be parsed, each with its position among the results.
type Lines<T> = Vec<(usize, T)>;

/// Parses a request. Every result starts as [`ImportStatus::Failed`].
fn parse<T: DeserializeOwned>(body: &[u8]) -> Result<(Vec<ImportResult>, Lines<T>), Problem> {
    // Windows tools often start a UTF-8 file with a byte order mark.
    let body = body.strip_prefix("\u{feff}".as_bytes()).unwrap_or(body);
    let (mut results, mut lines) = (Vec::new(), Vec::new());
    for (line, text) in (1..).zip(body.split(|byte| *byte == b'\n')) {
        if text.trim_ascii().is_empty() {
            continue;
        }
        if results.len() == REQUEST_MAX_LINES {
            let detail = format!("an import request can have at most {REQUEST_MAX_LINES} lines");
            return Err(Problem::unprocessable("too_large", detail));
        }
        let mut result = ImportResult::new(line, ImportStatus::Failed);
        match serde_json::from_slice(text) {
            Ok(parsed) => lines.push((results.len(), parsed)),
            Err(why) => result.error = Some(shortened(why.to_string())),
        }
        results.push(result);
    }
    Ok((results, lines))
}

async fn converter(
    state: &AppState,
    tenant: TenantId,
    lines: &Lines<ImportConversation>,
) -> Result<Converter, Problem> {
    let mut retention = Vec::new();
    for resource in state.query(tenant, query::Rules).await?.retention {
        if let Some(Ok(rule)) = resource.body.as_deref().map(serde_json::from_str::<RetentionRule>) {
            retention.push((rule.number(&resource.resource.name), rule));
        }
    }
    let (mut wanted, mut file_ids) = (BTreeSet::new(), BTreeSet::new());
    for (_, line) in lines {
        wanted.extend(convert::names(line));
        file_ids.extend(line.messages.iter().flat_map(|message| message.files.iter().copied()));
    }
    let wanted: Vec<String> = wanted.into_iter().cloned().collect();
    let mut names = BTreeMap::new();
    for page in wanted.chunks(PAGE_MAX) {
        let resolved = state.query(tenant, query::ResolveNames(page.to_vec())).await?;
        names.extend(page.iter().cloned().zip(resolved));
    }
    let mut files = BTreeMap::new();
    for file in file_ids {
        if let Some(FileState::Whole(head)) = state.query(tenant, query::File(file)).await? {
            files.insert(file, head);
        }
    }
    let accounts = list_resources(&*state.backend, tenant, ChannelAccount::KIND)
        .await?
        .into_iter();
    let accounts =
        accounts.filter_map(|one| Some((one.resource.name, serde_json::from_str(one.body.as_deref()?).ok()?)));
    Ok(Converter {
        tenant,
        now_ms: runtime::clock::now_ms(),
        names,
        retention,
        accounts: accounts.collect(),
        files,
    })
}

struct Importer<'a> {
    state: &'a AppState,
    identity: &'a Identity,
    dry_run: bool,
    report: ImportReport,
    /// The conversations that have no result yet, by their position among the results.
    pending: BTreeMap<usize, ImportedConversation>,
}

impl Importer<'_> {
    async fn store_pending(&mut self) -> Result<(), Problem> {
        let (mut isolate, mut progressed) = (false, Instant::now());
        while !self.pending.is_empty() {
            if progressed.elapsed() > PATIENCE {
                return Err(BUSY.into());
            }
            // This is a query of its own, because the state is briefly ahead of the rows. The check's read barrier
            // waits for the rows of every batch that is counted here.
            let count = self.state.query(self.identity.tenant, query::ImportCount).await?;
            let batches = self.check(isolate).await?;
            for (expected, batch) in (count..).zip(batches) {
                let (first, last) = (batch.parts[0].0, batch.parts[batch.parts.len() - 1].0);
                match self.propose(expected, batch).await {
                    Ok(()) => {
                        progressed = Instant::now();
                        continue;
                    }
                    Err(
                        EngineError::Rejected(Rejection::StaleVersion { .. })
                        | EngineError::OutcomeUnknown
                        | EngineError::TenantThrottled { .. }
                        | EngineError::Overloaded { .. },
                    ) => sleep(RETRY_DELAY).await,
                    Err(EngineError::Rejected(why)) if first == last => self.fail(first, why.to_string()),
                    Err(EngineError::Rejected(_)) => isolate = true,
                    Err(error) => return Err(error.into()),
                }
                break;
            }
        }
        Ok(())
    }

    /// Settles the pending conversations that are stored or erased, and returns the commands for the others.
    async fn check(&mut self, isolate: bool) -> Result<Vec<Batch>, Problem> {
        let mut asked = Vec::new();
        for whole in self.pending.values() {
            asked.push((whole.id, customer_of(whole)));
        }
        let targets = self
            .state
            .query(self.identity.tenant, query::ImportCheck(asked))
            .await?;
        let positions: Vec<usize> = self.pending.keys().copied().collect();
        let all = Vec::new();
        let mut batches = Batches { all, isolate };
        let (mut ids, mut contacts) = (BTreeSet::new(), BTreeMap::new());
        for (position, target) in positions.into_iter().zip(targets) {
            let whole = &self.pending[&position];
            match target {
                ImportTarget::Exists(id, version) => {
                    let until_ms = version.and_then(|version| convert::changed_since(whole, &version));
                    let result = self.settle(
                        position,
                        until_ms.map_or(ImportStatus::Exists, |_| ImportStatus::Changed),
                    );
                    (result.conversation, result.imported_until_ms) = (Some(id), until_ms);
                }
                ImportTarget::Erased => _ = self.settle(position, ImportStatus::Erased),
                // The line may still lack its files, so it cannot be compared with stored parts.
                ImportTarget::New { .. } if self.dry_run => _ = self.complete(position),
                ImportTarget::New { entries, .. } if entries > whole.entries.len() => {
                    let why = "an interrupted import stored a longer version of this conversation";
                    self.fail(position, why.to_owned());
                }
                // If the request has a conversation twice, the next check finds that it exists.
                ImportTarget::New { entries, fields } => {
                    if ids.insert(routing::platform::keys::RuleNumber::default().tag_id(whole.id)) {
                        let fields = contacts.entry(customer_of(whole)).or_insert(fields);
                        batches.add(position, whole, entries, fields);
                    }
                }
            }
        }
        Ok(batches.all)
    }

    async fn propose(&mut self, expected: u64, batch: Batch) -> Result<(), EngineError> {
        let (mut completed, mut conversations) = (Vec::new(), Vec::new());
        for (position, part) in batch.parts {
            completed.extend(part.summary.is_some().then_some(position));
            conversations.push(part);
        }
        let batch = Import {
            expected,
            by: self.identity.principal(),
            conversations,
            contacts: Vec::new(),
        };
        submit(self.state, self.identity.tenant, batch).await?;
        for position in completed {
            runtime::metrics::messages_imported(self.complete(position));
        }
        Ok(())
    }

    /// Settles a conversation as imported, and returns the number of its messages and notes.
    fn complete(&mut self, position: usize) -> u64 {
        let whole = &self.pending[&position];
        let entries = whole.entries.iter();
        let messages =
            entries.filter(|(_, entry)| matches!(entry, ImportedEntry::Message { .. } | ImportedEntry::Note { .. }));
        let (id, messages) = (whole.id, messages.count() as u64);
        self.report.messages += messages;
        self.settle(position, ImportStatus::Imported).conversation = Some(id);
        messages
    }

    fn settle(&mut self, position: usize, status: ImportStatus) -> &mut ImportResult {
        self.pending.remove(&position);
        let result = &mut self.report.results[position];
        result.status = status;
        result
    }

    fn fail(&mut self, position: usize, error: String) {
        self.settle(position, ImportStatus::Failed).error = Some(shortened(error));
    }
}

fn customer_of(whole: &ImportedConversation) -> CustomerId {
    let summary = whole.summary.as_ref();
    summary.map_or_else(|| CustomerId(String::new()), |summary| summary.customer.clone())
}

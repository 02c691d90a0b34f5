//! Imports closed conversations with their original timestamps.
//!
//! The importer reads the number of batches that the tenant has applied, checks which conversations are stored, and
//! proposes the others. The state rejects a batch if that number has changed, so that concurrent and repeated requests
//! store each conversation once.

mod batches;
mod companies;
mod convert;

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use bytes::Bytes;
use policy::resources::RetentionRule;
use protocol::access::Identity;
use protocol::import::{ImportConversation, ImportReport, ImportResult, ImportStatus, REQUEST_MAX_LINES};
use protocol::limits::PAGE_MAX;
use routing::command::{Command, Import, ImportedConversation, ImportedEntry};
use routing::ids::{CustomerId, TenantId};
use routing::rejection::Rejection;
use runtime::error::EngineError;
use runtime::keyed_mutex::KeyedMutex;
use runtime::problem::Problem;
use tokio::time::{Instant, sleep, timeout};

use self::batches::{Batch, Batches};
use self::convert::Converter;
use super::AppState;
use crate::query::{self, ImportTarget};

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

/// Imports the conversations in `body`, which is newline-delimited JSON, and reports what became of each line.
///
/// # Errors
/// Returns `too_large` if there are too many lines, and `overloaded` if other imports keep this one from progressing.
/// Also fails if the tenant is unknown, or the cluster or the archive is unavailable. Some lines may be stored by then.
pub async fn import(state: &AppState, identity: &Identity, body: Bytes) -> Result<ImportReport, Problem> {
    let tenant = identity.tenant;
    let (mut results, mut lines) = blocking(move || parse(&body)).await??;
    companies::assign(state, tenant, &mut lines).await?;
    let converter = converter(state, tenant, &lines).await?;
    let converted = blocking(move || {
        let convert = |(position, line)| {
            let converted = converter.convert(line);
            (position, converted.map(|whole| (converter.is_expired(&whole), whole)))
        };
        lines.into_iter().map(convert).collect::<Vec<(usize, _)>>()
    });
    let mut valid = Vec::new();
    for (position, converted) in converted.await? {
        match converted {
            Ok((false, conversation)) => valid.push((position, conversation)),
            Ok((true, _)) => results[position].status = ImportStatus::Expired,
            Err(error) => results[position].error = Some(shortened(error)),
        }
    }
    let mut importer = Importer {
        state,
        identity,
        report: ImportReport { messages: 0, results },
        pending: BTreeMap::new(),
    };
    if !valid.is_empty() {
        let _turn = timeout(PATIENCE, TURNS.lock(tenant)).await.map_err(|_| BUSY)?;
        let count = format!("{} conversations", valid.len());
        state.audit_change(identity, "import_conversations", count).await?;
        let mut rest = valid.into_iter();
        while !rest.as_slice().is_empty() {
            wait_for_index(state, tenant).await;
            importer.pending.extend(rest.by_ref().take(CHECK_MAX));
            importer.store_pending().await?;
        }
    }
    for result in &importer.report.results {
        runtime::metrics::import_line(result.status.as_str());
    }
    Ok(importer.report)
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
    tokio::task::spawn_blocking(work).await.map_err(|_| Problem::internal())
}

fn shortened(mut error: String) -> String {
    error.truncate(error.floor_char_boundary(ERROR_MAX_BYTES));
    error
}

/// The lines that could be parsed, each with its position among the results.
type Lines = Vec<(usize, ImportConversation)>;

/// Parses a request. Every result starts as [`ImportStatus::Failed`].
fn parse(body: &[u8]) -> Result<(Vec<ImportResult>, Lines), Problem> {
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
        let (mut external_id, mut error) = (None, None);
        match serde_json::from_slice::<ImportConversation>(text) {
            Ok(parsed) => {
                external_id = Some(shortened(parsed.external_id.clone()));
                lines.push((results.len(), parsed));
            }
            Err(why) => error = Some(shortened(why.to_string())),
        }
        results.push(ImportResult {
            line,
            status: ImportStatus::Failed,
            external_id,
            conversation: None,
            error,
        });
    }
    Ok((results, lines))
}

async fn converter(state: &AppState, tenant: TenantId, lines: &Lines) -> Result<Converter, Problem> {
    let mut retention = Vec::new();
    for resource in state.query(tenant, query::Rules).await?.retention {
        if let Some(Ok(rule)) = resource.body.as_deref().map(serde_json::from_str::<RetentionRule>) {
            retention.push((rule.number(&resource.resource.name), rule));
        }
    }
    let mut wanted = BTreeSet::new();
    for (_, line) in lines {
        wanted.extend(convert::names(line));
    }
    let wanted: Vec<String> = wanted.into_iter().cloned().collect();
    let mut names = BTreeMap::new();
    for page in wanted.chunks(PAGE_MAX) {
        let resolved = state.query(tenant, query::ResolveNames(page.to_vec())).await?;
        names.extend(page.iter().cloned().zip(resolved));
    }
    Ok(Converter {
        tenant,
        now_ms: runtime::clock::now_ms(),
        names,
        retention,
    })
}

struct Importer<'a> {
    state: &'a AppState,
    identity: &'a Identity,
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
                ImportTarget::Exists(id) => self.settle(position, ImportStatus::Exists).conversation = Some(id),
                ImportTarget::Erased => _ = self.settle(position, ImportStatus::Erased),
                ImportTarget::New { entries, .. } if entries > whole.entries.len() => {
                    let why = "an interrupted import stored a longer version of this conversation";
                    self.fail(position, why.to_owned());
                }
                // If the request has a conversation twice, the next check finds that it exists.
                ImportTarget::New { entries, fields } => {
                    if ids.insert(routing::keys::RuleNumber::default().tag_id(whole.id)) {
                        let fields = contacts.entry(customer_of(whole)).or_insert(fields);
                        batches.add(position, whole, entries, fields);
                    }
                }
            }
        }
        Ok(batches.all)
    }

    /// Proposes a batch, and then pauses for half the time that it took. An import therefore has one command in the log
    /// at a time, and slows down as soon as the shard does.
    async fn propose(&mut self, expected: u64, batch: Batch) -> Result<(), EngineError> {
        let tenant = self.identity.tenant;
        while let Err(EngineError::RequestQuotaExceeded { retry_after_ms }) = self.state.check_request_quota(tenant) {
            sleep(Duration::from_millis(retry_after_ms).max(RETRY_DELAY)).await;
        }
        let (mut completed, mut conversations) = (Vec::new(), Vec::new());
        for (position, part) in batch.parts {
            completed.extend(part.summary.is_some().then_some(position));
            conversations.push(part);
        }
        let command = Command::Import(Box::new(Import {
            expected,
            by: self.identity.principal(),
            conversations,
        }));
        let started = Instant::now();
        self.state.backend.command(tenant, None, command).await?;
        for position in completed {
            let whole = &self.pending[&position];
            let entries = whole.entries.iter();
            let messages = entries.filter(|(_, entry)| !matches!(entry, ImportedEntry::Joined(_)));
            let (id, messages) = (whole.id, messages.count() as u64);
            self.report.messages += messages;
            runtime::metrics::messages_imported(messages);
            self.settle(position, ImportStatus::Imported).conversation = Some(id);
        }
        sleep((started.elapsed() / 2).min(PAUSE_MAX)).await;
        Ok(())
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

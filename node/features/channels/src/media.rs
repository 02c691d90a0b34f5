//! Downloads the media of inbound messages.
//!
//! The queue is in the replicated state, so a new leader continues it. Only the retry schedule is in memory.
//!
//! A file leaves the queue in the command that appends its `File` or `DownloadFailed` entry, so it is stored once
//! across failovers. A conversation is not evicted while it has downloads. Each download holds its file in memory, so a
//! node runs at most 10 at a time, 5 for one tenant and 4 for one account.

use std::collections::{HashMap, HashSet};
use std::sync::Arc;
use std::time::Duration;

use engine::actors::sink::{Sink, Subscription};
use engine::query::FairLimit;
use engine::{AppState, query};
use files::inbound::InboundFile;
use futures::future::BoxFuture;
use messaging::{Download, Failure};
use policy::resources::{ChannelAccount, Resource};
use protocol::access::Identity;
use protocol::messaging::{ChatDetails, ChatMedia};
use routing::command::{Author, Command};
use routing::conversation::chat::PendingDownload;
use routing::conversation::files::{FileRole, clean_name};
use routing::event::EntryKind;
use routing::ids::{ConversationId, FileId, TenantId};
use routing::limits::REMARK_MAX_BYTES;
use routing::rejection::Rejection;
use runtime::clock::now_ms;
use runtime::error::EngineError;
use runtime::metrics;
use runtime::problem::Problem;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep_until, timeout};

use crate::inbound::active_channel;
use crate::truncate;

/// The maximum number of concurrent downloads of one account. Each conversation has one at a time, which keeps its
/// files in order.
const ACCOUNT_CONCURRENCY: usize = 4;
/// The maximum number of concurrent downloads of one tenant on a node.
const TENANT_CONCURRENCY: usize = 5;
/// The maximum number of concurrent downloads on a node. Each holds a file of up to 128 MiB in memory.
const NODE_CONCURRENCY: usize = 10;
const DOWNLOAD_TIMEOUT: Duration = Duration::from_secs(600);
const FIRST_RETRY_DELAY: Duration = Duration::from_secs(1);
const RETRY_DELAY_MAX: Duration = Duration::from_secs(300);
/// The longest delay that a service can ask for.
const REQUESTED_DELAY_MAX: Duration = Duration::from_secs(3_600);

/// The event consumer that works off each channel account's pending downloads.
pub(crate) struct MediaDownloads {
    state: AppState,
    permits: Arc<FairLimit>,
}

impl MediaDownloads {
    pub(crate) fn new(state: AppState) -> Self {
        let permits = Arc::new(FairLimit::new((NODE_CONCURRENCY, TENANT_CONCURRENCY)));
        Self { state, permits }
    }
}

impl Sink for MediaDownloads {
    fn kind(&self) -> &'static str {
        ChannelAccount::KIND
    }

    fn run<'a>(&'a self, subscription: &'a mut Subscription) -> BoxFuture<'a, anyhow::Result<()>> {
        Box::pin(async move {
            let (leader, tenant) = (subscription.leader.clone(), subscription.tenant);
            let account = subscription.resource.name.clone();
            // Dropping the tasks is safe, because the next attempt continues an unfinished upload.
            let (mut schedule, mut tasks) = (Schedule::default(), JoinSet::new());
            loop {
                let now = Instant::now();
                let started = {
                    let state = leader.state.read();
                    let pending = state
                        .tenant(tenant)
                        .into_iter()
                        .flat_map(|tenant| tenant.pending_downloads());
                    schedule.start(pending.filter(|(_, download)| *download.account == *account), now)
                };
                for (conversation, download) in started {
                    let (state, permits) = (self.state.clone(), self.permits.clone());
                    tasks.spawn(async move {
                        let _permits = permits.acquire(tenant).await;
                        let retry_after = attempt(&state, tenant, conversation, &download).await;
                        (conversation, download.file, retry_after)
                    });
                }
                let retry_at = schedule.next_retry(now);
                tokio::select! {
                    changes = subscription.changed() => if changes.is_none() {
                        return Ok(());
                    },
                    Some(finished) = tasks.join_next() => {
                        let (conversation, file, retry_after) = finished?;
                        schedule.finish(conversation, file, retry_after, Instant::now());
                    }
                    () = sleep_until(retry_at.unwrap_or(now)), if retry_at.is_some() => {}
                }
            }
        })
    }
}

/// Decides which of an account's downloads run when.
#[derive(Default)]
struct Schedule {
    running: HashSet<ConversationId>,
    retries: HashMap<FileId, Retry>,
}

struct Retry {
    at: Instant,
    backoff: Duration,
}

impl Schedule {
    /// Returns the downloads to start now.
    fn start<'a>(
        &mut self,
        pending: impl Iterator<Item = (ConversationId, &'a PendingDownload)>,
        now: Instant,
    ) -> Vec<(ConversationId, PendingDownload)> {
        // A retry that is long overdue belongs to a download that was canceled.
        self.retries.retain(|_, retry| now < retry.at + REQUESTED_DELAY_MAX);
        let mut started = Vec::new();
        for (conversation, download) in pending {
            if self.running.len() == ACCOUNT_CONCURRENCY {
                break;
            }
            let is_due = self.retries.get(&download.file).is_none_or(|retry| retry.at <= now);
            if is_due && self.running.insert(conversation) {
                started.push((conversation, download.clone()));
            }
        }
        started
    }

    /// Records the result of an [`attempt`].
    fn finish(&mut self, conversation: ConversationId, file: FileId, retry_after: Option<Duration>, now: Instant) {
        self.running.remove(&conversation);
        let previous = self.retries.remove(&file);
        if let Some(requested) = retry_after {
            let backoff = previous.map_or(FIRST_RETRY_DELAY, |retry| RETRY_DELAY_MAX.min(retry.backoff * 2));
            let at = now + requested.clamp(backoff, REQUESTED_DELAY_MAX);
            self.retries.insert(file, Retry { at, backoff });
        }
    }

    fn next_retry(&self, now: Instant) -> Option<Instant> {
        self.retries.values().map(|retry| retry.at).filter(|at| *at > now).min()
    }
}

/// Downloads and stores a file, or records that this has failed for good. Returns the minimum delay before the next
/// attempt if one is needed.
pub(crate) async fn attempt(
    state: &AppState,
    tenant: TenantId,
    conversation: ConversationId,
    download: &PendingDownload,
) -> Option<Duration> {
    let Err(failure) = Box::pin(transfer(state, tenant, conversation, download)).await else {
        metrics::media_download("stored");
        return None;
    };
    let (file, account) = (download.file, &*download.account);
    if !matches!(failure, Failure::Permanent(_)) && now_ms() < download.deadline_ms {
        metrics::media_download("retried");
        tracing::info!(%tenant, account, %conversation, %file, %failure, "failed to download a file; will retry");
        return Some(match failure {
            Failure::Retry { after_ms, .. } => Duration::from_millis(after_ms),
            _ => Duration::ZERO,
        });
    }
    let command = Command::FailDownload {
        conversation,
        file,
        reason: truncate(&failure.to_string(), REMARK_MAX_BYTES).to_owned(),
    };
    match state.backend.command(tenant, None, command).await {
        Ok(_) => {
            metrics::media_download("failed");
            // The reason may quote the service, so only the transcript has it.
            tracing::warn!(%tenant, account, %conversation, %file, "gave up downloading a file");
            None
        }
        // The download has left the queue, for example because its message was redacted.
        Err(EngineError::Rejected(Rejection::AlreadyExists { .. } | Rejection::UnknownConversation(_))) => None,
        Err(_) => Some(Duration::ZERO),
    }
}

async fn transfer(
    state: &AppState,
    tenant: TenantId,
    conversation: ConversationId,
    download: &PendingDownload,
) -> Result<(), Failure> {
    let media = find_media(state, tenant, conversation, download).await?;
    let active = active_channel(state, tenant, &download.account)
        .await
        .map_err(to_failure)?;
    let downloaded = timeout(DOWNLOAD_TIMEOUT, active.channel.download(&media)).await;
    let downloaded = downloaded.map_err(|_| Failure::retry("the download timed out"))??;
    // The uploader determines whose share of the tenant's storage the file takes.
    let identity = match download.author {
        Author::System => Identity::operator(tenant, &*download.account),
        _ => Identity::for_customer(
            tenant,
            state.view(tenant, conversation).await.map_err(to_failure)?.customer,
        ),
    };
    let declared = media.media_type.as_deref().unwrap_or_default();
    let file = InboundFile {
        conversation,
        file: download.file,
        name: file_name(&media, &downloaded),
        media_type: files::inbound::media_type(declared, &downloaded.content),
        role: FileRole::Download,
        content: downloaded.content,
    };
    files::inbound::store(state, &identity, file).await.map_err(to_failure)
}

fn to_failure(problem: Problem) -> Failure {
    match problem.code {
        "file_infected" | "too_large" | "unknown_conversation" => Failure::Permanent(problem.detail),
        _ => Failure::Retry {
            after_ms: problem.retry_after_ms.unwrap_or(0),
            reason: problem.detail,
        },
    }
}

/// Reads the description of a file from the entry that lists it.
async fn find_media(
    state: &AppState,
    tenant: TenantId,
    conversation: ConversationId,
    download: &PendingDownload,
) -> Result<ChatMedia, Failure> {
    let seq = download.event;
    let found = state.query(tenant, query::EntryVersion { conversation, seq }).await;
    let Some(EntryKind::ChannelEvent(event)) = found.map_err(to_failure)?.map(|(entry, _)| entry.kind) else {
        return Err(Failure::retry("the message cannot be read"));
    };
    let index = event.files.iter().position(|file| *file == download.file);
    let action = ChatDetails::decode(&event.details).action;
    let media = index.and_then(|index| action.message()?.media.get(index).cloned());
    media.ok_or_else(|| Failure::Permanent("the message was too large to keep the file's address".to_owned()))
}

/// Returns the name that the customer or the service gave a file, or else one like `image.png`.
fn file_name(media: &ChatMedia, download: &Download) -> String {
    let mut names = media.name.iter().chain(&download.name);
    let given = names.find(|name| !name.trim().is_empty());
    let name = given.map_or(media.kind.placeholder().trim_matches(['[', ']']), String::as_str);
    match infer::get(&download.content).filter(|_| !name.contains('.')) {
        Some(kind) => clean_name(&format!("{name}.{}", kind.extension())),
        None => clean_name(name),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn pending(files: &[(u128, u128)]) -> Vec<(ConversationId, PendingDownload)> {
        let download = |file| PendingDownload {
            file: FileId(file),
            event: 2,
            account: "line".into(),
            author: Author::Customer,
            deadline_ms: 0,
        };
        files
            .iter()
            .map(|&(conversation, file)| (ConversationId(conversation), download(file)))
            .collect()
    }

    fn start(schedule: &mut Schedule, files: &[(u128, u128)], now: Instant) -> Vec<u128> {
        let pending = pending(files);
        let started = schedule.start(pending.iter().map(|(id, download)| (*id, download)), now);
        started.iter().map(|(_, download)| download.file.0).collect()
    }

    #[test]
    fn a_slow_or_failing_file_blocks_no_other_conversation() {
        let (mut schedule, now) = (Schedule::default(), Instant::now());
        let files = [(1, 10), (1, 11), (2, 20)];
        assert_eq!(start(&mut schedule, &files, now), [10, 20]);
        assert!(start(&mut schedule, &files, now).is_empty());

        schedule.finish(ConversationId(1), FileId(10), Some(Duration::ZERO), now);
        assert_eq!(start(&mut schedule, &files, now), [11]);
        schedule.finish(ConversationId(1), FileId(11), None, now);
        let retry_at = schedule.next_retry(now).unwrap();
        assert_eq!(retry_at, now + FIRST_RETRY_DELAY);
        assert_eq!(start(&mut schedule, &[(1, 10), (2, 20)], retry_at), [10]);
        schedule.finish(ConversationId(1), FileId(10), Some(Duration::ZERO), retry_at);
        assert_eq!(schedule.next_retry(retry_at), Some(retry_at + 2 * FIRST_RETRY_DELAY));
    }

    #[tokio::test]
    async fn one_tenant_cannot_take_every_permit() {
        use futures::FutureExt;
        let downloads = MediaDownloads::new(crate::tests::rig().await.state.clone());
        let take_all = |tenant| {
            let permits = std::iter::from_fn(|| downloads.permits.acquire(TenantId(tenant)).now_or_never());
            permits.collect::<Vec<_>>()
        };
        let held = [1, 2, 3].map(take_all);
        let rest = NODE_CONCURRENCY - TENANT_CONCURRENCY;
        assert_eq!(held.map(|permits| permits.len()), [TENANT_CONCURRENCY, rest, 0]);
    }

    #[test]
    fn concurrency_is_bounded() {
        let files: Vec<_> = (0..100).map(|number| (number, number)).collect();
        let started = start(&mut Schedule::default(), &files, Instant::now());
        assert_eq!(started.len(), ACCOUNT_CONCURRENCY);
    }
}

//! Stores the files of inbound messages: the parts of emails, and media from messaging services.
//!
//! A message's entry names its files before they exist. Storing one is idempotent, and continues an interrupted attempt
//! through any node.

use std::sync::Arc;

use axum::http::StatusCode;
use bytes::Bytes;
use engine::AppState;
use engine::query::{self, FileState};
use engine::service::request_key::RequestKey;
use engine::store::tables::FileRef;
use futures::future::join_all;
use protocol::access::Identity;
use routing::command::Command;
use routing::conversation::files::{Blob, FileRole, SmallFile, Upload};
use routing::ids::{ConversationId, FileId};
use routing::limits::FILE_PART_MAX_BYTES;
use runtime::problem::Problem;
use sha2::{Digest, Sha256};

use crate::FileService;
use crate::routes::{self, abort_upload, copy_to_store, retry_if_full, scan};

pub(crate) const EMAIL_MEDIA_TYPE: &str = "message/rfc822";
/// The media types for which the sender's word is taken. They cannot be detected, and browsers do not execute them.
const DECLARED_MEDIA_TYPES: [&str; 4] = [EMAIL_MEDIA_TYPE, "text/calendar", "text/csv", "text/vcard"];
/// The number of parts in flight. They share a commit, and more would delay chat messages.
const WINDOW_PARTS: usize = 8;
/// How often one call starts over after a conflict with another attempt to store the same file.
const ATTEMPTS_MAX: usize = 5;
/// The delay before a download is repeated if storage is full, in milliseconds. Each attempt transfers the whole file.
const STORAGE_FULL_RETRY_MS: u64 = 30 * 60_000;

/// A file of a message that is already recorded.
#[derive(Clone, Debug)]
pub struct InboundFile {
    /// The conversation that contains the message. It may be closed.
    pub conversation: ConversationId,
    /// The ID under which the message's entry names the file.
    pub file: FileId,
    /// The file name, as [`routing::conversation::files::clean_name`] returns it.
    pub name: String,
    /// The media type, usually from [`media_type`].
    pub media_type: &'static str,
    /// [`FileRole::Download`], [`FileRole::Imported`], or one of the roles of an email's files.
    pub role: FileRole,
    /// The content, which may be empty.
    pub content: Bytes,
}

/// Returns the media type under which to store `content`, which its sender calls `declared`.
pub fn media_type(declared: &str, content: &[u8]) -> &'static str {
    let declared = DECLARED_MEDIA_TYPES.into_iter().find(|known| *known == declared);
    declared.unwrap_or_else(|| routes::media_type(content))
}

/// Stores a file, unless it was stored before. The conversation's status and timers do not change.
///
/// # Errors
///
/// Returns `file_infected`, `too_large` or `unknown_conversation` if the file can never be stored. After any other
/// error, call it again later.
pub async fn store(state: &AppState, identity: &Identity, file: InboundFile) -> Result<(), Problem> {
    let lookup = query::File(file.file);
    let mut found = state.query(identity.tenant, lookup.clone()).await?;
    if matches!(found, Some(FileState::Whole(_))) {
        return Ok(());
    }
    let writer = Writer::prepare(state, identity, file).await?;
    let mut refusals = 0;
    for _ in 0..ATTEMPTS_MAX {
        let result = match found {
            Some(FileState::Whole(_)) => return Ok(()),
            Some(FileState::Uploading(upload)) => writer.resume(upload).await,
            // The state keeps refusing a file that does not exist, so it was deleted or is no longer wanted.
            None if refusals > 1 => return Ok(()),
            None => writer.create().await,
        };
        match result {
            Err(problem) if problem.code == "already_exists" => refusals += 1,
            Err(problem) if matches!(problem.code, "unknown_file" | "wrong_offset") => refusals = 0,
            result => return result,
        }
        found = state.query(identity.tenant, lookup.clone()).await?;
    }
    let detail = "another attempt is storing this file; try again later";
    Err(Problem::new(
        StatusCode::SERVICE_UNAVAILABLE,
        "file_store_unavailable",
        detail,
    ))
}

/// A scanned and hashed file that is ready to be written.
struct Writer<'a> {
    state: &'a AppState,
    identity: &'a Identity,
    target: FileRef,
    name: String,
    role: FileRole,
    media_type: &'static str,
    sha256: [u8; 32],
    content: Bytes,
}

impl<'a> Writer<'a> {
    async fn prepare(state: &'a AppState, identity: &'a Identity, file: InboundFile) -> Result<Self, Problem> {
        let (name, media_type, role, content) = (file.name, file.media_type, file.role, file.content);
        if content.len() as u64 > role.max_bytes() {
            let detail = format!("the file exceeds the size limit of {} bytes", role.max_bytes());
            return Err(Problem::unprocessable("too_large", detail));
        }
        let mut hash = Sha256::new();
        for chunk in content.chunks(WINDOW_PARTS * FILE_PART_MAX_BYTES) {
            hash.update(chunk);
            tokio::task::yield_now().await;
        }
        let writer = Self {
            state,
            identity,
            target: FileRef {
                tenant: identity.tenant,
                conversation: file.conversation,
                file: file.file,
            },
            name,
            role,
            media_type,
            sha256: hash.finalize().into(),
            content,
        };
        let service = state.extension::<Arc<FileService>>();
        if service.scanner.is_some() && writer.role != FileRole::EmailContent {
            let _permit = service.acquire_permit().await?;
            scan(state, identity, &writer.target, &writer.parts()).await?;
        }
        Ok(writer)
    }

    fn part(&self, offset: usize) -> Blob {
        Blob(self.content[offset..self.content.len().min(offset + FILE_PART_MAX_BYTES)].into())
    }

    fn parts(&self) -> Vec<Blob> {
        self.content
            .chunks(FILE_PART_MAX_BYTES)
            .map(|part| Blob(part.into()))
            .collect()
    }

    async fn submit(&self, command: Command) -> Result<(), Problem> {
        self.state
            .submit(self.identity, RequestKey::own(), command)
            .await
            .map(drop)
    }

    /// Converts the rejection of a new file.
    fn refusal(&self, problem: Problem) -> Problem {
        let is_full = matches!(problem.code, "too_large" | "quota_exceeded");
        let mut problem = retry_if_full(problem);
        if is_full && self.role == FileRole::Download {
            problem.retry_after_ms = Some(STORAGE_FULL_RETRY_MS);
        }
        problem
    }

    async fn create(&self) -> Result<(), Problem> {
        let FileRef { conversation, file, .. } = self.target;
        let (by, name, role) = (self.identity.principal(), self.name.clone(), self.role.clone());
        // An object needs an unfinished upload, through which it is found if this node fails.
        let stays_in_cluster = self.state.extension::<Arc<FileService>>().store.is_none();
        if stays_in_cluster && self.content.len() <= FILE_PART_MAX_BYTES {
            let small = SmallFile {
                file,
                conversation,
                by,
                name,
                role,
                media_type: self.media_type.to_owned(),
                sha256: self.sha256,
                content: self.part(0),
            };
            return self
                .submit(Command::StoreFile(Box::new(small)))
                .await
                .map_err(|problem| self.refusal(problem));
        }
        let bytes = self.content.len() as u64;
        let begin = Command::BeginFile {
            file,
            conversation,
            by,
            name,
            bytes,
            role,
        };
        self.submit(begin).await.map_err(|problem| self.refusal(problem))?;
        self.write_from(0).await
    }

    /// Continues an upload, or replaces it if its content differs. Each delivery of an email can have other trace headers.
    async fn resume(&self, upload: Upload) -> Result<(), Problem> {
        let received = upload.received as usize;
        let mut is_same = upload.bytes == self.content.len() as u64;
        for offset in (0..received).step_by(FILE_PART_MAX_BYTES) {
            is_same = is_same && self.is_stored(offset).await?;
        }
        if is_same {
            return self.write_from(received).await;
        }
        abort_upload(self.state, self.identity, self.target.file).await;
        self.create().await
    }

    async fn is_stored(&self, offset: usize) -> Result<bool, Problem> {
        let part = query::FilePart {
            file: self.target.file,
            offset: offset as u64,
        };
        Ok(self.state.query(self.target.tenant, part).await? == Some(self.part(offset)))
    }

    /// Appends the content from `offset` on, and finishes the upload.
    async fn write_from(&self, mut offset: usize) -> Result<(), Problem> {
        let file = self.target.file;
        while offset < self.content.len() {
            let mut window = Vec::new();
            for at in (offset..self.content.len())
                .step_by(FILE_PART_MAX_BYTES)
                .take(WINDOW_PARTS)
            {
                window.push(self.submit(Command::AppendFile {
                    file,
                    offset: at as u64,
                    content: self.part(at),
                }));
            }
            for (index, result) in join_all(window).await.into_iter().enumerate() {
                if let Err(problem) = result
                    && !(problem.code == "wrong_offset" && self.is_stored(offset).await?)
                {
                    // A part that overtook its predecessor is rejected, and starts the next window.
                    if index > 0 {
                        break;
                    }
                    return Err(problem);
                }
                offset += FILE_PART_MAX_BYTES;
            }
        }
        let service = self.state.extension::<Arc<FileService>>();
        let mut elsewhere = false;
        if service.store.is_some() {
            let _permit = service.acquire_permit().await?;
            elsewhere = copy_to_store(self.state, &self.target, &self.parts()).await?;
        }
        let (media_type, sha256) = (self.media_type.to_owned(), self.sha256);
        self.submit(Command::FinishFile {
            file,
            media_type,
            sha256,
            elsewhere,
        })
        .await
    }
}

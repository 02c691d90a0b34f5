//! Stores the files of inbound emails.
//!
//! An email's entry names its files before they exist, and the mail server delivers the email again until all of them
//! are stored. Storing a file is therefore idempotent, and continues an interrupted attempt through any node.

use std::sync::Arc;

use axum::http::StatusCode;
use bytes::Bytes;
use engine::AppState;
use engine::query::{self, FileState};
use engine::service::request_key::RequestKey;
use engine::store::tables::FileRef;
use futures::future::join_all;
use protocol::access::Identity;
use protocol::email::EmailContent;
use routing::command::{Author, Command};
use routing::files::{Blob, FileRole, ORIGINAL_EMAIL, SmallFile, Upload, clean_name};
use routing::ids::{ConversationId, FileId, TenantId};
use routing::limits::FILE_PART_MAX_BYTES;
use runtime::problem::Problem;
use sha2::{Digest, Sha256};

use crate::FileService;
use crate::routes::{self, abort_upload, copy_to_store, read_content, retry_if_full, scan};

/// The media type of a file that holds an [`EmailContent`]. No upload or attachment can get it.
pub(crate) const CONTENT_MEDIA_TYPE: &str = "application/vnd.kaiwa.email+json";
const EMAIL_MEDIA_TYPE: &str = "message/rfc822";
/// The media types for which the sender's word is taken. They cannot be detected, and browsers do not execute them.
const DECLARED_MEDIA_TYPES: [&str; 4] = [EMAIL_MEDIA_TYPE, "text/calendar", "text/csv", "text/vcard"];
/// The number of parts in flight. They share a commit, and more would delay chat messages.
const WINDOW_PARTS: usize = 8;
/// How often one call starts over after a conflict with another delivery of the same email.
const ATTEMPTS_MAX: usize = 5;

/// A file of an inbound email.
#[derive(Clone, Debug)]
pub struct EmailFile {
    /// The conversation that contains the email. It may be closed or quarantined.
    pub conversation: ConversationId,
    /// The ID under which the email's entry names the file.
    pub file: FileId,
    /// The author of the email's message. The customer sees an attachment only if they see that message.
    pub author: Author,
    /// Which of the email's files this is.
    pub kind: EmailFileKind,
    /// The content, which may be empty.
    pub content: Bytes,
}

/// The kinds of files that an email has.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum EmailFileKind {
    /// An attachment or inline image.
    Attachment {
        /// The file name, of any length.
        name: String,
        /// The media type that the email declares.
        media_type: String,
    },
    /// The email as it was received. Only staff can see it.
    Original,
    /// An [`EmailContent`] as JSON. It gets no transcript entry, and only staff can see it.
    Content,
}

/// Stores a file of an email, unless it was stored before. The conversation's status and timers do not change.
///
/// # Errors
///
/// Returns `file_infected`, `too_large` or `unknown_conversation` if the file can never be stored. After any other
/// error, call it again later.
pub async fn store(state: &AppState, identity: &Identity, file: EmailFile) -> Result<(), Problem> {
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
            // The state keeps refusing a file that does not exist, so it was stored and then deleted.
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
    let detail = "another delivery of the email is storing this file; try again later";
    Err(Problem::new(
        StatusCode::SERVICE_UNAVAILABLE,
        "file_store_unavailable",
        detail,
    ))
}

/// Reads the `content` file of an email, without checking access.
///
/// # Errors
///
/// Returns `unknown_file` if it is not stored yet or was deleted. Also fails if the cluster or the object store is
/// unavailable.
pub async fn read_body(state: &AppState, tenant: TenantId, file: FileId) -> Result<EmailContent, Problem> {
    serde_json::from_slice(&read_content(state, tenant, file).await?).map_err(|_| routes::unknown())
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
    async fn prepare(state: &'a AppState, identity: &'a Identity, file: EmailFile) -> Result<Self, Problem> {
        let (content, with_entry) = (file.content, FileRole::EmailAttachment(file.author));
        let (name, media_type, role) = match file.kind {
            EmailFileKind::Attachment { name, media_type } => {
                let declared = DECLARED_MEDIA_TYPES.into_iter().find(|known| *known == media_type);
                (
                    clean_name(&name),
                    declared.unwrap_or_else(|| routes::media_type(&content)),
                    with_entry,
                )
            }
            EmailFileKind::Original => (ORIGINAL_EMAIL.to_owned(), EMAIL_MEDIA_TYPE, with_entry),
            EmailFileKind::Content => ("email.json".to_owned(), CONTENT_MEDIA_TYPE, FileRole::EmailContent),
        };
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
                .map_err(retry_if_full);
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
        self.submit(begin).await.map_err(retry_if_full)?;
        self.write_from(0).await
    }

    /// Continues an upload, or replaces it if its content differs. Each delivery can have other trace headers.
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

//! Stores the files of inbound emails.
//!
//! An email's entry names its files before they exist, and the mail server delivers the email again until all of them
//! are stored.

use bytes::Bytes;
use engine::AppState;
use protocol::access::Identity;
use protocol::email::EmailContent;
use routing::command::Author;
use routing::conversation::files::{FileRole, ORIGINAL_EMAIL, clean_name};
use routing::ids::{ConversationId, FileId, TenantId};
use runtime::problem::Problem;

use crate::inbound::{self, EMAIL_MEDIA_TYPE, InboundFile};
use crate::routes::{self, read_content};

/// The media type of a file that holds an [`EmailContent`]. No upload or attachment can get it.
pub(crate) const CONTENT_MEDIA_TYPE: &str = "application/vnd.kaiwa.email+json";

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
    let with_entry = FileRole::EmailAttachment(file.author);
    let (name, media_type, role) = match file.kind {
        EmailFileKind::Attachment { name, media_type } => (
            clean_name(&name),
            inbound::media_type(&media_type, &file.content),
            with_entry,
        ),
        EmailFileKind::Original => (ORIGINAL_EMAIL.to_owned(), EMAIL_MEDIA_TYPE, with_entry),
        EmailFileKind::Content => ("email.json".to_owned(), CONTENT_MEDIA_TYPE, FileRole::EmailContent),
    };
    let file = InboundFile {
        conversation: file.conversation,
        file: file.file,
        name,
        media_type,
        role,
        content: file.content,
    };
    inbound::store(state, identity, file).await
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

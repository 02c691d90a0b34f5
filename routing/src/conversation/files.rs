//! File attachments. File content is stored in chunks outside the replicated state, which tracks only unfinished
//! uploads.

use std::fmt;
use std::sync::Arc;

use serde::de::{SeqAccess, Visitor};
use serde::{Deserialize, Deserializer, Serialize, Serializer};

use crate::ids::{ConversationId, FileId, Millis};
use crate::limits;
use crate::payload::{Author, Principal};

/// The name of the attachment that holds a complete inbound email, including its headers. Only staff can access it, and
/// no other file is stored under this name.
pub const ORIGINAL_EMAIL: &str = "mail.eml";

/// The longest ending of a file name that is treated as its extension, in bytes.
const EXTENSION_MAX_BYTES: usize = 16;

/// Returns the name under which to store a file that its sender called `name`.
///
/// Removes path separators, control characters, and the bidirectional controls that can disguise an extension. A long
/// name is shortened with `…` before its extension. The result is never empty or [`ORIGINAL_EMAIL`].
pub fn clean_name(name: &str) -> String {
    let is_unsafe =
        |c: char| c.is_control() || matches!(c, '/' | '\\' | '\u{202a}'..='\u{202e}' | '\u{2066}'..='\u{2069}');
    let name = name.replace(is_unsafe, "");
    match name.trim() {
        "" => "file".to_owned(),
        ORIGINAL_EMAIL => format!("attached-{ORIGINAL_EMAIL}"),
        name if name.len() <= limits::FILE_NAME_MAX_BYTES => name.to_owned(),
        name => {
            let dot = name.rfind('.').filter(|dot| name.len() - dot <= EXTENSION_MAX_BYTES);
            let extension = dot.map_or("", |dot| &name[dot..]);
            let room = limits::FILE_NAME_MAX_BYTES - extension.len() - '…'.len_utf8();
            format!("{}…{extension}", &name[..name.floor_char_boundary(room)])
        }
    }
}

/// What a file is for, which determines its size limit, its transcript entry and who can see it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum FileRole {
    /// The file is posted like a message.
    Message,
    /// The file is internal, like a note. Only staff can upload or see it.
    Note,
    /// Staff will attach the file to an email. Until then, it has no entry and only staff can see it.
    Staged,
    /// The file is an attachment or the original of an inbound email by this author. Its entry has no effect on the
    /// conversation's status or timers.
    EmailAttachment(Author),
    /// The file holds the text and HTML of an email. It has no entry, and only staff can see it.
    EmailContent,
    /// The file is a [`PendingDownload`](crate::conversation::chat::PendingDownload), which determines its author. Its entry has no
    /// effect on the conversation's status or timers.
    Download,
    /// The file belongs to a conversation that is about to be imported, whose transcript will name it.
    Imported {
        /// Whether only staff can see the file.
        private: bool,
    },
}

impl FileRole {
    /// Returns the size limit for files with this role, in bytes.
    pub fn max_bytes(&self) -> u64 {
        match self {
            Self::Message | Self::Note => limits::FILE_MAX_BYTES,
            Self::Staged => limits::STAGED_FILE_MAX_BYTES,
            Self::EmailAttachment(_) | Self::EmailContent | Self::Download | Self::Imported { .. } => {
                limits::EMAIL_FILE_MAX_BYTES
            }
        }
    }

    /// Returns whether the file completes an email that is already recorded, so that it is accepted in any status.
    pub fn completes_email(&self) -> bool {
        matches!(self, Self::EmailAttachment(_) | Self::EmailContent)
    }
}

/// A complete file that fits into one command.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SmallFile {
    /// The ID for the new file.
    pub file: FileId,
    /// The conversation that the file is attached to.
    pub conversation: ConversationId,
    /// The sender of the file.
    pub by: Principal,
    /// The file name.
    pub name: String,
    /// What the file is for.
    pub role: FileRole,
    /// The media (MIME) type of the content.
    pub media_type: String,
    /// The SHA-256 hash of the content.
    pub sha256: [u8; 32],
    /// The content, at most [`limits::FILE_PART_MAX_BYTES`] bytes.
    pub content: Blob,
}

/// A chunk of file content. It serializes as a byte string, and `Debug` prints only its length.
#[derive(Clone, PartialEq, Eq)]
pub struct Blob(pub Arc<[u8]>);

impl fmt::Debug for Blob {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} bytes", self.0.len())
    }
}

impl Serialize for Blob {
    fn serialize<S: Serializer>(&self, to: S) -> Result<S::Ok, S::Error> {
        to.serialize_bytes(&self.0)
    }
}

impl<'de> Deserialize<'de> for Blob {
    fn deserialize<D: Deserializer<'de>>(from: D) -> Result<Self, D::Error> {
        struct Bytes;
        impl<'de> Visitor<'de> for Bytes {
            type Value = Blob;

            fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.write_str("bytes")
            }

            fn visit_bytes<E>(self, bytes: &[u8]) -> Result<Blob, E> {
                Ok(Blob(bytes.into()))
            }

            fn visit_seq<A: SeqAccess<'de>>(self, mut all: A) -> Result<Blob, A::Error> {
                let mut bytes = Vec::new();
                while let Some(byte) = all.next_element()? {
                    bytes.push(byte);
                }
                Ok(Blob(bytes.into()))
            }
        }
        from.deserialize_bytes(Bytes)
    }
}

/// A file upload that is still in progress.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Upload {
    /// The conversation that the file is attached to. Access to the conversation grants access to the file.
    pub conversation: ConversationId,
    /// The customer, agent or administrator who is uploading the file.
    pub by: Principal,
    /// The file name that the sender provided.
    pub name: String,
    /// The total size of the file, in bytes.
    pub bytes: u64,
    /// What the file is for.
    pub role: FileRole,
    /// The number of bytes received so far.
    pub received: u64,
    /// The time at which the upload last made progress, in Unix milliseconds.
    pub at_ms: Millis,
}

/// The metadata of a completely uploaded file.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct FileHead {
    /// The file's ID, which was assigned when the upload began.
    pub file: FileId,
    /// The conversation that the file is attached to. Access to the conversation grants access to the file.
    pub conversation: ConversationId,
    /// The customer, agent or administrator who uploaded the file.
    pub by: Principal,
    /// The file name that the sender provided.
    pub name: String,
    /// The media (MIME) type of the content, such as `image/png`.
    pub media_type: String,
    /// The size of the file, in bytes.
    pub bytes: u64,
    /// The SHA-256 hash of the whole file.
    pub sha256: [u8; 32],
    /// The time at which the upload finished, in Unix milliseconds.
    pub at_ms: Millis,
    /// Whether the content is in an external file store instead of in the cluster.
    pub elsewhere: bool,
    /// Whether the file is hidden from the customer, as its transcript entry is.
    pub staff_only: bool,
    /// Whether the file was uploaded for an email that has not been sent.
    pub staged: bool,
}

/// A finished file and the space that it takes in the cluster. It contains no personal data, so it outlives the
/// conversation's key and lets the file be deleted after an erasure.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct StoredFile {
    /// The conversation that the file is attached to.
    pub conversation: ConversationId,
    /// The file's ID.
    pub file: FileId,
    /// The number of bytes stored in the cluster, or 0 if the content is in an external file store.
    pub bytes: u64,
    /// Whether the file counts toward the share of anonymous visitors.
    pub by_visitor: bool,
}

impl From<&FileHead> for StoredFile {
    fn from(head: &FileHead) -> Self {
        Self {
            conversation: head.conversation,
            file: head.file,
            bytes: if head.elsewhere { 0 } else { head.bytes },
            by_visitor: matches!(&head.by, Principal::Customer(customer) if customer.is_visitor()),
        }
    }
}

/// Returns the byte offset of each stored chunk of a file, given the file's size in `bytes`. Every chunk but the last
/// has [`limits::FILE_PART_MAX_BYTES`] bytes.
pub fn parts(bytes: u64) -> impl Iterator<Item = u64> {
    (0..bytes).step_by(limits::FILE_PART_MAX_BYTES)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn file_name_is_cleaned() {
        assert_eq!(clean_name("../../etc/passwd\n"), "....etcpasswd");
        assert_eq!(clean_name(" "), "file");
        assert_eq!(clean_name("/mail.eml"), "attached-mail.eml");
        assert_eq!(clean_name("photo\u{202e}gnp.txt"), "photognp.txt");
        let long = clean_name(&format!("請求書{}.xlsx", "é".repeat(200)));
        assert!(long.starts_with("請求書") && long.ends_with("é….xlsx"), "{long}");
        assert!(long.len() <= limits::FILE_NAME_MAX_BYTES);
    }
}

//! Documents: what a tenant sets beside its routing, such as canned answers. The core knows which there are, in which version and what they
//! name; what they say is for whoever reads them.

use std::fmt;
use std::sync::Arc;

use serde::{Deserialize, Serialize};

use crate::command::Principal;
use crate::ids::{Millis, QueueId};

/// The kind of the resource that makes the cluster run the agent of the same name.
pub const BOT_KIND: &str = "bot";

/// Which document.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct DocumentId {
    /// `canned_response`, `tag`, …
    pub kind: String,
    /// Its own within its kind. At most [`crate::limits::NAME_MAX_BYTES`], without control characters.
    pub name: String,
}

impl fmt::Display for DocumentId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} `{}`", self.kind, self.name)
    }
}

/// What a document names. It cannot be removed as long as the document does.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Needed {
    /// Another document.
    Document(DocumentId),
    /// A queue.
    Queue(QueueId),
}

/// What a document says.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct DocumentContent {
    /// JSON, at most [`crate::limits::DOCUMENT_BODY_MAX_BYTES`].
    pub body: Arc<str>,
    /// What is named in it.
    pub needs: Vec<Needed>,
}

/// A change of one document.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct DocumentChange {
    /// Which.
    pub document: DocumentId,
    /// Refused when it has another version; 0: when it is there. `None`: whatever it is.
    pub expected: Option<u64>,
    /// What it says from now on; `None` removes it.
    pub content: Option<DocumentContent>,
}

/// How far somebody has come who reads the feed for a document: the deliveries of a webhook, for one. What it says is for them to know.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Checkpoint {
    /// Counts them; whoever writes one names the last that they know.
    pub revision: u64,
    /// At most [`crate::limits::CHECKPOINT_MAX_BYTES`]; empty: none yet.
    pub content: Arc<str>,
    /// The last item of the feed before the document was there: who reads for it begins after this.
    pub begins_after: u64,
}

/// A version of a document, as it came into force.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct DocumentVersion {
    /// Which.
    pub document: DocumentId,
    /// Counts the changes of all documents of the tenant, from 1: what one command changes has one version.
    pub version: u64,
    /// When.
    pub at_ms: Millis,
    /// Who changed it.
    pub by: Principal,
    /// What for.
    pub note: String,
    /// JSON; `None`: it was removed.
    pub body: Option<Arc<str>>,
}

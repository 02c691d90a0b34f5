//! Resources: what a tenant sets beside its routing, such as canned answers. The core knows which there are, in which version and what they
//! name; what they say is for whoever reads them.

use std::fmt;
use std::sync::Arc;

use serde::{Deserialize, Serialize};

use crate::ids::{Millis, QueueId};
use crate::payload::Principal;

/// The kind of the resource that makes the cluster run the agent of the same name.
pub const BOT_KIND: &str = "bot";

/// Which resource.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct ResourceId {
    /// `canned_response`, `tag`, …
    pub kind: String,
    /// Its own within its kind. At most [`crate::limits::NAME_MAX_BYTES`], without control characters.
    pub name: String,
}

impl fmt::Display for ResourceId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} `{}`", self.kind, self.name)
    }
}

/// What a resource names. It cannot be removed as long as the resource does.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Needed {
    /// Another resource.
    Resource(ResourceId),
    /// A queue.
    Queue(QueueId),
}

/// What a resource says.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ResourceContent {
    /// JSON, at most [`crate::limits::RESOURCE_BODY_MAX_BYTES`].
    pub body: Arc<str>,
    /// What is named in it.
    pub needs: Vec<Needed>,
}

/// A change of one resource.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ResourceChange {
    /// Which.
    pub resource: ResourceId,
    /// Refused when it has another version; 0: when it is there. `None`: whatever it is.
    pub expected: Option<u64>,
    /// What it says from now on; `None` removes it.
    pub content: Option<ResourceContent>,
}

/// How far somebody has come who reads the feed for a resource: the deliveries of a webhook, for one. What it says is for them to know.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Checkpoint {
    /// Counts them; whoever writes one names the last that they know.
    pub revision: u64,
    /// At most [`crate::limits::CHECKPOINT_MAX_BYTES`]; empty: none yet.
    pub content: Arc<str>,
    /// The last item of the feed before the resource was there: who reads for it begins after this.
    pub begins_after: u64,
}

/// A version of a resource, as it came into force.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ResourceVersion {
    /// Which.
    pub resource: ResourceId,
    /// Counts the changes of all resources of the tenant, from 1: what one command changes has one version.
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

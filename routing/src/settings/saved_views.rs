//! Saved views: named filters for the conversation list.
//!
//! They are not configuration resources, because a resource keeps its history and appears in the event feed. A personal
//! view is private, and is deleted with its owner.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

/// The maximum number of one agent's personal views, and of a tenant's shared views.
pub const SAVED_VIEWS_MAX: usize = 50;
/// The maximum length of a view's name, in bytes.
pub const VIEW_NAME_MAX_BYTES: usize = 256;
/// The maximum total size of the names and values in a view's filter, in bytes.
pub const VIEW_FILTER_MAX_BYTES: usize = 2_048;

/// A named filter for the conversation list.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SavedView {
    /// The display name.
    pub name: String,
    /// The query parameters of the list. The state machine reads only what they refer to.
    pub filter: BTreeMap<String, String>,
    /// Whether all staff see the view. If not, only the agent who saved it does.
    pub shared: bool,
}

//! The parameters and pages of the lists of changes.

use protocol::conversation::Conversation;
use routing::ids::{ConversationId, Millis};
use routing::platform::keys::RuleNumber;
use serde::{Deserialize, Serialize};
use utoipa::{IntoParams, ToSchema};

use crate::admin::resources::AnyResourceVersion;
use crate::companies::Company;
use crate::customers::Contact;
use crate::model::agent::Agent;

/// The position and page size in a list of changes.
#[derive(Debug, Default, Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
#[serde(deny_unknown_fields, default)]
pub(super) struct ChangeParams {
    /// The `next` cursor of the previous page, or `latest` for future changes only. If omitted, the list starts with
    /// every existing object.
    pub after: Option<String>,
    /// The page size, from 1 to 500. Defaults to 100. The contacts of a merge stay together, and can exceed it.
    #[param(minimum = 1, maximum = 500)]
    pub limit: Option<usize>,
}

/// What to do with your copy of an object.
#[derive(Clone, Copy, Debug, Serialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub(super) enum SyncChangeType {
    /// The object was created or changed. Store `data`.
    Upserted,
    /// The object was deleted or erased, or you can no longer see it. You may never have received it.
    Deleted,
    /// The contact is now part of the contact `merged_into`.
    Merged,
}

/// Declares the change and the page of one list. Generic types would not get usable names in generated clients.
macro_rules! change_list {
    ($change:ident { $($change_fields:tt)* }, $page:ident { $($page_fields:tt)* }, $data:ident) => {
        /// The current state of an object that changed.
        #[derive(Serialize, ToSchema)]
        pub(super) struct $change {
            /// The kind of change.
            pub r#type: SyncChangeType,
            /// The key under which to store the object: the ID of a conversation or agent, the name of a resource, or
            /// the `contact_key` of a contact or company, which remains known after its ID is erased.
            pub key: String,
            /// The object. Present if `type` is `upserted`.
            #[serde(skip_serializing_if = "Option::is_none")]
            #[schema(nullable = false)]
            pub data: Option<$data>,
            $($change_fields)*
        }

        /// A page of changes. It can be empty although more follow.
        #[derive(Serialize, ToSchema)]
        pub(super) struct $page {
            /// The changes.
            pub changes: Vec<$change>,
            /// The cursor to pass as `after`. Store it once you have applied the page.
            pub next: String,
            /// Whether the next page is available now. If not, you are up to date.
            pub has_more: bool,
            $($page_fields)*
        }
    };
}

change_list!(
    ConversationSyncChange {
        /// The value to compare with the `expired` ranges of later pages.
        pub retention_key: String,
    },
    ConversationSyncPage {
        /// The conversations that retention rules have erased. Empty unless this changed since the previous page.
        pub expired: Vec<ExpiredRange>,
    },
    Conversation
);
change_list!(
    ContactSyncChange {
        /// The key of the contact that this one is now part of. Present if `type` is `merged`.
        #[serde(skip_serializing_if = "Option::is_none")]
        #[schema(nullable = false)]
        pub merged_into: Option<String>,
    },
    ContactSyncPage {},
    Contact
);
change_list!(CompanySyncChange {}, CompanySyncPage {}, Company);
change_list!(AgentSyncChange {}, AgentSyncPage {}, Agent);
change_list!(ResourceSyncChange {}, ResourceSyncPage {}, AnyResourceVersion);

impl SyncChangeType {
    /// Returns the change that leads to the state `current`.
    pub(super) fn of<T>(current: Option<&T>) -> Self {
        current.map_or(Self::Deleted, |_| Self::Upserted)
    }
}

/// A range of retention keys, which are compared as strings. Delete the conversations in it.
#[derive(Serialize, ToSchema)]
pub(super) struct ExpiredRange {
    /// The start of the range, inclusive.
    pub start: String,
    /// The end of the range, exclusive.
    pub end: String,
}

/// Returns digits of a fixed length, which sort the same way under every collation.
pub(super) fn retention_key(rule: u32, at_ms: Millis) -> String {
    format!("{rule:08}{at_ms:015}")
}

pub(super) fn retention_key_of(id: ConversationId) -> String {
    // A conversation's ID starts with its time.
    retention_key(RuleNumber::of(id).0, (id.0 >> 80) as Millis)
}

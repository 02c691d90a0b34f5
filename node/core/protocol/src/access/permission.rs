//! Permissions, the built-in roles, and the queues that a caller is limited to.

use std::collections::BTreeSet;
use std::fmt;
use std::str::FromStr;
use std::sync::Arc;

use routing::ids::QueueId;
use serde::{Deserialize, Deserializer, Serialize, Serializer};
use utoipa::ToSchema;

macro_rules! permissions {
    ($(#[doc = $doc:tt] $variant:ident = $name:tt,)*) => {
        /// Something that a role allows a person to do, or that a scope allows an API key to do.
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize, ToSchema)]
        pub enum Permission {
            $(#[doc = $doc] #[serde(rename = $name)] $variant,)*
        }

        impl Permission {
            /// All permissions, in declaration order.
            pub const ALL: [Self; [$($name),*].len()] = [$(Self::$variant),*];

            /// Returns the permission's name in the API, such as `contacts:read`.
            pub const fn as_str(self) -> &'static str {
                match self {
                    $(Self::$variant => $name,)*
                }
            }

            /// Returns a sentence that describes what the permission allows.
            pub const fn description(self) -> &'static str {
                match self {
                    $(Self::$variant => $doc.trim_ascii(),)*
                }
            }

            /// Returns the reason to give to a caller who lacks this permission.
            pub(super) const fn denial(self) -> &'static str {
                match self {
                    $(Self::$variant => concat!("this action requires the `", $name, "` permission"),)*
                }
            }
        }
    };
}

permissions! {
    /// Work on conversations that are offered or assigned to you.
    ConversationsHandle = "conversations:handle",
    /// Read and search any conversation and transcript in your teams' queues.
    ConversationsRead = "conversations:read",
    /// Start conversations, and add messages, notes, files, tags and attributes without being the assignee.
    ConversationsWrite = "conversations:write",
    /// Assign, override, join, transfer and close other people's conversations.
    ConversationsManage = "conversations:manage",
    /// Read contacts.
    ContactsRead = "contacts:read",
    /// Create and update contacts.
    ContactsWrite = "contacts:write",
    /// Merge and unmerge contacts.
    ContactsMerge = "contacts:merge",
    /// Read reports.
    ReportsRead = "reports:read",
    /// Export data in bulk, including all data about one contact.
    DataExport = "data:export",
    /// Erase and redact data, place legal holds and change retention rules.
    DataErase = "data:erase",
    /// Change canned responses, macros, tags, dispositions and articles.
    ContentWrite = "content:write",
    /// Read the workspace's settings.
    SettingsRead = "settings:read",
    /// Change routing, queues, channels, bots, widgets, webhooks and secrets.
    SettingsWrite = "settings:write",
    /// Read agents, invitations, roles and teams.
    MembersRead = "members:read",
    /// Change agents, invitations, roles and teams.
    MembersWrite = "members:write",
    /// Manage single sign-on, token keys and API keys.
    SecurityWrite = "security:write",
    /// Change the block list.
    BlocklistWrite = "blocklist:write",
    /// Read the audit log.
    AuditRead = "audit:read",
    /// Read the event feed.
    EventsRead = "events:read",
    /// Send campaign messages.
    CampaignsSend = "campaigns:send",
    /// Read forecasts, staffing plans, schedules and adherence.
    WorkforceRead = "workforce:read",
    /// Create forecasts and schedules, publish schedules, and decide on time off and shift swaps.
    WorkforceManage = "workforce:manage",
    /// Review conversations and read reviews.
    QualityReview = "quality:review",
    /// Manage scorecards, sampling rules, calibrations and disputes.
    QualityManage = "quality:manage",
    /// Export or delete the workspace, and appoint or change its owners.
    WorkspaceOwn = "workspace:own",
}

impl fmt::Display for Permission {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.as_str())
    }
}

/// The error returned when a string is not the name of a [`Permission`].
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("`{0}` is not a permission")]
pub struct UnknownPermission(String);

impl FromStr for Permission {
    type Err = UnknownPermission;

    fn from_str(name: &str) -> Result<Self, UnknownPermission> {
        let found = Self::ALL.into_iter().find(|permission| permission.as_str() == name);
        found.ok_or_else(|| UnknownPermission(name.chars().take(64).collect()))
    }
}

/// A set of permissions. It is serialized as a list, so in a schema use `#[schema(value_type = Vec<Permission>)]`.
#[derive(Clone, Copy, Default, PartialEq, Eq, Hash)]
pub struct Permissions(u32);

impl Permissions {
    /// The empty set.
    pub const NONE: Self = Self(0);
    /// The set of all permissions.
    pub const ALL: Self = Self::of(&Permission::ALL);

    /// Returns the set of the listed permissions.
    pub const fn of(permissions: &[Permission]) -> Self {
        let (mut set, mut index) = (Self::NONE, 0);
        while index < permissions.len() {
            set = set.with(permissions[index]);
            index += 1;
        }
        set
    }

    /// Returns this set with `permission` added.
    pub const fn with(self, permission: Permission) -> Self {
        Self(self.0 | (1 << (permission as u32)))
    }

    /// Returns this set with `permission` removed.
    pub const fn without(self, permission: Permission) -> Self {
        Self(self.0 & !(1 << (permission as u32)))
    }

    /// Returns whether the set contains `permission`.
    pub const fn contains(self, permission: Permission) -> bool {
        self.0 & (1 << (permission as u32)) != 0
    }

    /// Returns whether the set is empty.
    pub const fn is_empty(self) -> bool {
        self.0 == 0
    }

    /// Returns whether `other` contains every permission in this set.
    pub const fn is_subset(self, other: Self) -> bool {
        self.0 & !other.0 == 0
    }

    /// Returns the permissions that are in both sets.
    pub const fn intersection(self, other: Self) -> Self {
        Self(self.0 & other.0)
    }

    /// Returns the permissions that are in either set.
    pub const fn union(self, other: Self) -> Self {
        Self(self.0 | other.0)
    }

    /// Returns the permissions in declaration order.
    pub fn iter(self) -> impl Iterator<Item = Permission> {
        Permission::ALL
            .into_iter()
            .filter(move |permission| self.contains(*permission))
    }
}

impl FromIterator<Permission> for Permissions {
    fn from_iter<I: IntoIterator<Item = Permission>>(permissions: I) -> Self {
        permissions.into_iter().fold(Self::NONE, Self::with)
    }
}

impl fmt::Debug for Permissions {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_set().entries(self.iter()).finish()
    }
}

impl Serialize for Permissions {
    fn serialize<S: Serializer>(&self, to: S) -> Result<S::Ok, S::Error> {
        // bincode needs the length first.
        self.iter().collect::<Vec<_>>().serialize(to)
    }
}

impl<'de> Deserialize<'de> for Permissions {
    fn deserialize<D: Deserializer<'de>>(from: D) -> Result<Self, D::Error> {
        Vec::<Permission>::deserialize(from).map(Self::from_iter)
    }
}

/// The names of the built-in roles. A custom role cannot have one of them.
pub const BUILT_IN_ROLES: [&str; 6] = routing::settings::roles::BUILT_IN;

/// Returns the permissions of the built-in role `name`, or `None` if there is no such role.
pub fn built_in_role(name: &str) -> Option<Permissions> {
    use Permission::*;
    Some(match name {
        "owner" => Permissions::ALL,
        "administrator" => Permissions::ALL.without(WorkspaceOwn),
        "supervisor" => Permissions::of(&[
            ConversationsHandle,
            ConversationsRead,
            ConversationsWrite,
            ConversationsManage,
            ContactsRead,
            ContactsWrite,
            ContactsMerge,
            ReportsRead,
            DataExport,
            DataErase,
            ContentWrite,
            SettingsRead,
            MembersRead,
            BlocklistWrite,
            WorkforceRead,
            WorkforceManage,
            QualityReview,
            QualityManage,
        ]),
        "shared_inbox_agent" | "agent" => Permissions::of(&[ConversationsHandle, ContactsRead, ContactsWrite]),
        "read_only" => Permissions::of(&[
            ConversationsRead,
            ContactsRead,
            ReportsRead,
            MembersRead,
            SettingsRead,
            WorkforceRead,
        ]),
        _ => return None,
    })
}

/// Returns what a caller needs in order to grant `role`, or to manage a member who has it. `permissions` are the role's.
///
/// A shared inbox is not a permission, because credentials that were saved with every permission would lack a new one.
/// It counts as the permissions that it is a part of.
pub fn needed_to_grant(role: &str, permissions: Permissions) -> Permissions {
    use Permission::{ConversationsManage, ConversationsRead};
    match role == routing::settings::roles::SHARED_INBOX_AGENT {
        true => permissions.with(ConversationsRead).with(ConversationsManage),
        false => permissions,
    }
}

/// The queues whose conversations, contacts and reports a caller may see.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum QueueScope {
    /// The caller is not limited by a team.
    #[default]
    All,
    /// The caller is limited to these queues: those of their teams, and their own.
    Only(Arc<BTreeSet<QueueId>>),
}

impl QueueScope {
    /// Returns a scope with only these queues.
    pub fn only(queues: impl IntoIterator<Item = QueueId>) -> Self {
        Self::Only(Arc::new(queues.into_iter().collect()))
    }

    /// Returns the part of `permissions` that has effect within this scope.
    ///
    /// Some permissions cannot be confined to queues: a webhook, an API key or a routing rule reaches every
    /// conversation. They require an unlimited scope.
    pub fn confine(&self, permissions: Permissions) -> Permissions {
        use Permission::{AuditRead, CampaignsSend, EventsRead, SecurityWrite, SettingsWrite};
        let tenant_wide = [SettingsWrite, SecurityWrite, AuditRead, EventsRead, CampaignsSend];
        match self {
            Self::All => permissions,
            Self::Only(_) => tenant_wide.into_iter().fold(permissions, Permissions::without),
        }
    }

    /// Returns whether an agent with these settings belongs to a queue in the scope. An unlimited scope has all agents.
    pub fn has_agent(&self, settings: &routing::settings::AgentSettings) -> bool {
        self.is_all() || settings.queues.keys().any(|queue| self.contains(*queue))
    }

    /// Returns the queues of a limited scope, or `None` if it has all.
    pub fn limit(&self) -> Option<Vec<QueueId>> {
        match self {
            Self::All => None,
            Self::Only(queues) => Some(queues.iter().copied().collect()),
        }
    }

    /// Returns whether `queue` is in scope.
    pub fn contains(&self, queue: QueueId) -> bool {
        match self {
            Self::All => true,
            Self::Only(queues) => queues.contains(&queue),
        }
    }

    /// Returns whether a conversation in `queue` is in scope. One that has no queue is in scope only without a limit.
    pub fn covers(&self, queue: Option<QueueId>) -> bool {
        queue.map_or(self.is_all(), |queue| self.contains(queue))
    }

    /// Returns whether the scope has no limit.
    pub fn is_all(&self) -> bool {
        matches!(self, Self::All)
    }

    /// Returns whether `other` contains every queue in this scope.
    pub fn is_subset(&self, other: &Self) -> bool {
        match self {
            Self::All => other.is_all(),
            Self::Only(queues) => queues.iter().all(|queue| other.contains(*queue)),
        }
    }
}

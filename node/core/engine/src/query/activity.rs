//! Queries that tell a node which of its watches are outdated. See [`crate::watch`].

use routing::event::ConversationView;
use routing::ids::{AgentId, QueueId};
use routing::state::SettingsVersion;
use runtime::error::EngineError;
use serde::{Deserialize, Serialize};

use super::replica::Replica;
use super::search::{SearchScope, is_visible_to_queue};

/// Returns values that change whenever the tenant's settings or conversations do. Its cost does not grow with either.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Versions;

/// The output of [`Versions`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct TenantVersions {
    /// The version of the settings.
    pub settings: SettingsVersion,
    /// A value that changes if [`Activity`] may have something to report.
    pub activity: (u64, u64),
    /// A value that changes with any resource. Unlike `settings`, it covers the block list.
    pub resources: u64,
}

impl Versions {
    pub(super) fn execute(self, replica: &Replica<'_>) -> Result<TenantVersions, EngineError> {
        replica.with_tenant(|tenant| TenantVersions {
            settings: tenant.settings_version(),
            // The count starts again on a replica that is restored, while the feed continues.
            activity: (tenant.changes().count(), tenant.feed().1),
            resources: tenant.resources_version(),
        })
    }
}

/// Returns whose conversations have changed since an earlier query.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Activity {
    /// [`ActivityReport::position`] of the previous query.
    pub after: Option<ActivityPosition>,
}

/// A point in the activity that one replica has observed.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ActivityPosition {
    /// A random number that identifies the observer.
    pub(crate) observer: u64,
    pub(crate) round: u64,
}

/// The output of [`Activity`].
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ActivityReport {
    /// The position to pass to the next query.
    pub position: ActivityPosition,
    /// Whether the replica knew the earlier position. If not, the other fields are empty and anything may have changed.
    pub is_complete: bool,
    /// The agents who are or were involved in a conversation that changed, in ascending order.
    pub agents: Vec<(AgentId, Impact)>,
    /// The audiences that a conversation that changed belongs or belonged to, in ascending order.
    pub audiences: Vec<(Audience, Impact)>,
    /// The agents who saved or deleted a view, in ascending order.
    pub views_of: Vec<AgentId>,
    /// Whether a company has changed, or a conversation that is not in memory or its contact.
    pub history: bool,
}

/// How much a change of a conversation can affect.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Impact {
    /// Only its row and its place in a list, as with a message.
    Row,
    /// Also which lists it is in, and so their counts.
    Membership,
}

/// The properties of an unresolved conversation that decide who may read it without being involved.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Audience {
    /// The conversation's queue.
    pub queue: Option<QueueId>,
    /// Whether the queue's members may read it.
    pub is_visible_to_queue: bool,
}

impl Audience {
    pub(crate) fn of(view: &ConversationView) -> Self {
        Self {
            queue: view.queue,
            is_visible_to_queue: is_visible_to_queue(view),
        }
    }

    /// Returns whether `scope` includes every conversation of this audience. `None` includes all.
    pub(crate) fn is_in(self, scope: Option<&SearchScope>) -> bool {
        scope.is_none_or(|scope| {
            let is_own = self.queue.is_some_and(|queue| scope.own_queues.contains(&queue));
            (is_own && self.is_visible_to_queue) || (scope.reads_queues && scope.queues.covers(self.queue))
        })
    }
}

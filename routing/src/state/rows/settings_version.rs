//! The versions that tell clients when their copy of a tenant's settings is outdated.

use serde::{Deserialize, Serialize};

use crate::ids::Millis;

/// The log version from which snapshots store a [`SettingsVersion`]. Before that, each replica keeps its own.
pub(crate) const STORED_SINCE: u16 = 2;

/// The versions of a tenant's settings. Each is about the time of the last change, in Unix milliseconds.
///
/// A hash of the settings would not do. It returns to its old value when a change is undone, so a client that read the
/// settings in between would keep them.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct SettingsVersion {
    /// Covers the tenant's name, its shared views, its routing policy and all resources except the block list.
    pub configuration: u64,
    /// Covers all agents' settings, and whether they are disabled or out of office.
    pub members: u64,
}

impl SettingsVersion {
    /// Returns the version of settings that may have changed at any time until `at_ms`.
    pub(crate) fn at(at_ms: Millis) -> Self {
        Self {
            configuration: at_ms,
            members: at_ms,
        }
    }

    pub(crate) fn change_configuration(&mut self, at_ms: Millis) {
        self.configuration = at_ms.max(self.configuration + 1);
    }

    pub(crate) fn change_members(&mut self, at_ms: Millis) {
        self.members = at_ms.max(self.members + 1);
    }
}

//! A tenant's stored single sign-on configuration.

use protocol::access::{Identity, IdentityKind, Permission, Permissions};
use protocol::login::{Login, StoredLogin};
use routing::ids::TenantId;
use serde::{Deserialize, Serialize};

use super::author::Author;

/// A tenant's single sign-on settings, and the permissions that their author had when saving them.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SsoConfig {
    /// The settings, with the client secret sealed and the SCIM token hashed. The encoding leaves out `saml`, which
    /// commands and snapshots carry separately.
    #[serde(with = "StoredLogin")]
    pub settings: Login,
    /// Who saved the settings.
    pub author: Author,
    /// Stored by name, so that adding a permission does not change the data format.
    author_permissions: Vec<String>,
}

impl SsoConfig {
    /// Combines settings with their author's permissions.
    pub fn new(settings: Login, author: Author, permissions: Permissions) -> Self {
        Self {
            settings,
            author,
            author_permissions: permissions.iter().map(|permission| permission.to_string()).collect(),
        }
    }

    /// Returns whether a person may sign in only through the provider. Nobody can lock out an owner, or anyone else
    /// with more permissions than their own. The requirement stays in force if its author leaves.
    pub fn is_required_for(&self, person: &Identity) -> bool {
        let delegate = self.saved_identity(person.tenant, "sso");
        self.settings.required && delegate.includes(person.permissions, &person.queues)
    }

    /// Returns the most that the provider can do through `channel`, such as `scim`: what the author could do when saving
    /// the settings, but never as an owner. An author is never limited to queues, because that excludes `security:write`.
    pub fn saved_identity(&self, tenant: TenantId, channel: &str) -> Identity {
        let names = self.author_permissions.iter();
        let permissions: Permissions = names.filter_map(|name| name.parse::<Permission>().ok()).collect();
        let who = IdentityKind::ApiKey(format!("({channel})"));
        Identity::new(tenant, who, permissions.without(Permission::WorkspaceOwn))
    }
}

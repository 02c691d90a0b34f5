//! The names of roles and teams.
//!
//! The state machine keeps references to roles and teams valid, but does not know what they permit. The service layer
//! authorizes each command before it is proposed.

/// The prefix that distinguishes a tenant's API key from the operator's keys and the node's components in
/// [`Principal::Admin`](crate::command::Principal::Admin).
pub const API_KEY_PREFIX: &str = "api_key:";

/// The resource kind that defines a custom role.
pub const ROLE_KIND: &str = "role";
/// The resource kind that defines a team.
pub const TEAM_KIND: &str = "team";

/// The built-in role that has every permission.
pub const OWNER: &str = "owner";
/// The built-in role that manages a workspace.
pub const ADMINISTRATOR: &str = "administrator";
/// The built-in role that oversees conversations.
pub const SUPERVISOR: &str = "supervisor";
/// The built-in role that handles conversations. It is the default.
pub const AGENT: &str = "agent";
/// The built-in role that changes nothing.
pub const READ_ONLY: &str = "read_only";

/// The roles that exist in every tenant. A custom role cannot have one of these names.
pub const BUILT_IN: [&str; 5] = [OWNER, ADMINISTRATOR, SUPERVISOR, AGENT, READ_ONLY];

/// Returns whether `role` is the built-in supervisor, administrator or owner role.
pub fn is_supervisory(role: &str) -> bool {
    matches!(role, OWNER | ADMINISTRATOR | SUPERVISOR)
}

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
/// The built-in role that handles its own conversations, and also works on those of colleagues in the same queues. The
/// web application calls it "Agent".
///
/// Before [`SHARED_INBOX_SINCE`] a custom role could have this name. Such a role keeps it, and hides the built-in one.
pub const SHARED_INBOX_AGENT: &str = "shared_inbox_agent";
/// The log version from which [`SHARED_INBOX_AGENT`] is built in.
pub const SHARED_INBOX_SINCE: u16 = 2;
/// The built-in role that handles only its own conversations. It is the default in a workspace from release 1.0. The
/// web application calls it "Restricted agent".
pub const AGENT: &str = "agent";
/// The built-in role that changes nothing.
pub const READ_ONLY: &str = "read_only";

/// The roles that exist in every tenant. A custom role cannot have one of these names.
pub const BUILT_IN: [&str; 6] = [OWNER, ADMINISTRATOR, SUPERVISOR, SHARED_INBOX_AGENT, AGENT, READ_ONLY];

/// Returns whether `role` is the built-in supervisor, administrator or owner role.
pub fn is_supervisory(role: &str) -> bool {
    matches!(role, OWNER | ADMINISTRATOR | SUPERVISOR)
}

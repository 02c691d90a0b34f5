//! Reads and writes tenant files, which describe a tenant's configuration in TOML. See `ops/sample-tenant.toml` for an
//! example.
//!
//! A file refers to skills, queues, agents and calendars by name, and must declare everything that it refers to. All
//! errors are reported together, with line numbers. [`TenantFile::plan`] resolves names to IDs. Existing objects keep
//! their IDs, and new ones get a UUIDv7.
//!
//! To rename an object and keep its ID, give its old name as `was = "support"`. The line can stay in the file, because
//! it applies only while the old name exists and the new one does not. Skills have no IDs and cannot be renamed this
//! way.
//!
//! A file without agents and keys is a **policy file**. It configures routing for existing agents, and its rules may
//! prefer agents that it does not declare.

mod plan;
mod read;
mod shorthand;
mod show;
mod write;

use std::collections::BTreeMap;
use std::fmt;

use routing::ids::SkillName;
use routing::settings::resources::ResourceId;
use routing::settings::{
    AgentSettings, CalendarSettings, Classification, QueueSettings, RoutingSettings, Rule, SlaPolicy,
};

pub use plan::{Existing, Plan, PlanError};
pub use write::Named;

use crate::schema_reader::plain;
use crate::toml_input::{self, InputError, InputErrors, Item};
use protocol::login::Login;
use protocol::token::TenantKey;

/// A tenant's configuration, parsed from a TOML file.
///
/// Queues, agents and calendars have placeholder IDs at this stage: their 1-based positions in the file.
#[derive(Clone, Debug, PartialEq)]
pub struct TenantFile {
    /// The tenant's name, from the `[tenant]` table.
    pub name: String,
    /// The declared skills with their descriptions.
    pub skills: Vec<(SkillName, String)>,
    /// The `[[queue]]` tables, in file order.
    pub queues: Vec<QueueSettings>,
    /// The `[[agent]]` tables, in file order.
    pub agents: Vec<AgentSettings>,
    /// The routing rules, in evaluation order.
    pub rules: Vec<Rule>,
    /// The routing for conversations that match no rule.
    pub fallback: Option<Classification>,
    /// The SLA policies, in evaluation order.
    pub slas: Vec<SlaPolicy>,
    /// The keys that verify the signatures of the tenant's authentication tokens.
    pub keys: Vec<TenantKey>,
    /// The staff sign-in settings, if the file has a `[login]` table.
    pub login: Option<Login>,
    /// The business hours calendars, in file order.
    pub calendars: Vec<CalendarSettings>,
    /// The tenant-wide routing settings. The start times of the tenant's local days are computed later, when the file
    /// is applied.
    pub routing: RoutingSettings,
    /// The configuration resources, such as webhooks, bots and canned responses.
    pub resources: Vec<DeclaredResource>,
    /// The previous names of renamed objects, as declared with the `was` key.
    pub were: PreviousNames,
    /// The names of agents that the file refers to but does not declare, which is allowed in a file without agents and
    /// keys. Their placeholder IDs follow those of [`TenantFile::agents`].
    pub agents_elsewhere: Vec<String>,
    /// The line number of each setting in the file.
    pub places: LineIndex,
}

/// A resource as written in a tenant file, before the names that it refers to are resolved to IDs.
#[derive(Clone, Debug)]
pub struct DeclaredResource {
    /// The resource's kind and name.
    pub resource: ResourceId,
    item: Item,
}

impl PartialEq for DeclaredResource {
    fn eq(&self, other: &Self) -> bool {
        (&self.resource, plain(&self.item.value)) == (&other.resource, plain(&other.item.value))
    }
}

/// The previous names that a tenant file declares with `was`, so that renamed objects keep their IDs.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct PreviousNames {
    /// The tenant's previous name.
    pub tenant: Option<String>,
    /// The previous names of queues, keyed by new name.
    pub queues: BTreeMap<String, String>,
    /// The previous names of agents, keyed by new name.
    pub agents: BTreeMap<String, String>,
    /// The previous names of calendars, keyed by new name.
    pub calendars: BTreeMap<String, String>,
}

/// A map from paths in a TOML file, such as `queue[3].rings[0].after`, to line numbers.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct LineIndex(BTreeMap<String, usize>);

impl LineIndex {
    fn of(table: &toml_input::Table) -> Self {
        let mut places = Self::default();
        places.take("", table);
        places
    }

    fn take(&mut self, path: &str, table: &toml_input::Table) {
        for (key, (line, item)) in table {
            let path = if path.is_empty() {
                key.clone()
            } else {
                format!("{path}.{key}")
            };
            self.item(path, *line, item);
        }
    }

    fn item(&mut self, path: String, line: usize, item: &toml_input::Item) {
        match &item.value {
            toml_input::RawValue::Table(inner) => self.take(&path, inner),
            toml_input::RawValue::List(list) => {
                for (at, item) in list.iter().enumerate() {
                    self.item(format!("{path}[{at}]"), item.line, item);
                }
            }
            _ => {}
        }
        self.0.insert(path, line);
    }

    /// Returns the line number of `path`, or of its nearest ancestor that exists in the file.
    pub fn line(&self, path: &str) -> Option<usize> {
        let mut path = path;
        loop {
            if let Some(line) = self.0.get(path) {
                return Some(*line);
            }
            path = &path[..path.rfind(['.', '['])?];
        }
    }
}

/// All errors found in a tenant file.
#[derive(Clone, Debug)]
pub struct TenantFileErrors {
    /// The file name to show in error messages.
    pub source: String,
    /// The errors, sorted by location.
    pub mistakes: Vec<InputError>,
}

impl fmt::Display for TenantFileErrors {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let noun = if self.mistakes.len() == 1 { "error" } else { "errors" };
        write!(f, "{}: {} {noun}", self.source, self.mistakes.len())?;
        self.mistakes.iter().try_for_each(|error| write!(f, "\n  {error}"))
    }
}

impl std::error::Error for TenantFileErrors {}

impl TenantFile {
    /// Returns whether the file gives the agent `name` a role. Otherwise the workspace's default applies.
    pub fn has_role_for(&self, name: &str) -> bool {
        let position = self.agents.iter().position(|agent| agent.name == name);
        position.is_some_and(|at| self.places.0.contains_key(&format!("agent[{at}].role")))
    }

    /// Parses and validates the TOML `text` of a tenant file.
    ///
    /// `source` names the file in error messages. `environment` supplies the variables named by `secret_env`,
    /// `client_secret_env` and `scim_token_env`.
    ///
    /// # Errors
    /// Returns all syntax and validation errors in the file, with their locations.
    pub fn parse(
        source: &str,
        text: &str,
        environment: impl IntoIterator<Item = (String, String)>,
    ) -> Result<Self, TenantFileErrors> {
        let environment = environment.into_iter().collect();
        let mut mistakes = InputErrors::default();
        let table = toml_input::parse(text, &mut mistakes);
        let file = read::read(table, &environment, &mut mistakes);
        if mistakes.is_empty() {
            return Ok(file);
        }
        Err(TenantFileErrors {
            source: source.to_owned(),
            mistakes: mistakes.into_sorted(),
        })
    }
}

#[cfg(test)]
mod tests;

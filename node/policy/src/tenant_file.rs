//! A tenant in one TOML file: skills, queues, agents, rules, keys, by name. `ops/demo-tenant.toml` is an example, and
//! `whole.toml` beside it has every word.
//!
//! A file is complete: whatever it names, it declares. Every mistake is reported at once, with its line. Names become
//! ids only in [`TenantFile::plan`]: those that exist keep theirs, new ones get a UUIDv7.
//!
//! What has a new name says what it was called (`was = "support"`), and stays the same thing with all that belongs to it. The line may
//! stay in the file: it counts as long as only the old name is there. Skills have no ids: their names are what conversations ask for.
//!
//! A file without agents and keys is a **policy file**: all that decides routing, for agents that are there already. Its rules
//! may prefer agents that it does not declare.

mod plan;
mod read;
mod shorthand;
mod show;
mod write;

use std::collections::BTreeMap;
use std::fmt;

use routing::ids::SkillName;
use routing::resources::ResourceId;
use routing::settings::{AgentSettings, CalendarSettings, Classification, QueueSettings, RoutingSettings, Rule};

pub use plan::{Existing, Plan, PlanError};
pub use write::Named;

use crate::schema_reader::plain;
use crate::toml_input::{self, InputError, InputErrors, Item};
use protocol::login::Login;
use protocol::token::TenantKey;

/// A tenant as a file describes it. Ids in it are provisional: the position of the name in its list, from 1.
///
/// ```
/// use policy::tenant_file::TenantFile;
///
/// let file = r#"
///     [tenant]
///     name = "My shop"
///     [[queue]]
///     name = "support"
///     offer_timeout = "20s"
///     [[agent]]
///     name = "mia"
///     queues = ["support"]
///     channels = { web_chat = { concurrent_max = 3 } }
/// "#;
/// assert_eq!(TenantFile::parse("shop.toml", file, [])?.queues[0].offer_timeout_ms, 20_000);
///
/// let wrong = TenantFile::parse("shop.toml", &file.replace("20s", "soon"), []).unwrap_err();
/// assert_eq!(wrong.mistakes[0].path, "queue[0].offer_timeout");
/// # Ok::<(), policy::tenant_file::TenantFileErrors>(())
/// ```
#[derive(Clone, Debug, PartialEq)]
pub struct TenantFile {
    /// Name of the tenant.
    pub name: String,
    /// Skills with their descriptions.
    pub skills: Vec<(SkillName, String)>,
    /// Queues.
    pub queues: Vec<QueueSettings>,
    /// Agents.
    pub agents: Vec<AgentSettings>,
    /// Rules, in order.
    pub rules: Vec<Rule>,
    /// What no rule matches.
    pub fallback: Option<Classification>,
    /// Keys of the tenant's tokens.
    pub keys: Vec<TenantKey>,
    /// How staff signs in, if it is said.
    pub login: Option<Login>,
    /// Business hours.
    pub calendars: Vec<CalendarSettings>,
    /// What holds for all. The starts of its days are made when the file is loaded.
    pub routing: RoutingSettings,
    /// What is set beside routing.
    pub resources: Vec<DeclaredResource>,
    /// What queues, agents and calendars were called before.
    pub were: PreviousNames,
    /// Agents that a policy file names and does not declare; their positions follow those of [`TenantFile::agents`].
    pub agents_elsewhere: Vec<String>,
    /// Where everything is.
    pub places: LineIndex,
}

/// A resource as it is written: what it names has an id only when the file is loaded.
#[derive(Clone, Debug)]
pub struct DeclaredResource {
    /// Which.
    pub resource: ResourceId,
    item: Item,
}

impl PartialEq for DeclaredResource {
    fn eq(&self, other: &Self) -> bool {
        (&self.resource, plain(&self.item.value)) == (&other.resource, plain(&other.item.value))
    }
}

/// Old names by new ones.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct PreviousNames {
    /// The tenant itself.
    pub tenant: Option<String>,
    /// Of queues.
    pub queues: BTreeMap<String, String>,
    /// Of agents.
    pub agents: BTreeMap<String, String>,
    /// Of calendars.
    pub calendars: BTreeMap<String, String>,
}

/// Lines of a file by the path of what is there: `queue[3].rings[0].after`.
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

    /// The line of a path, or of the nearest thing around it that the file has.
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

/// Everything that is wrong with a file.
#[derive(Clone, Debug)]
pub struct TenantFileErrors {
    /// The file.
    pub source: String,
    /// Every mistake.
    pub mistakes: Vec<InputError>,
}

impl fmt::Display for TenantFileErrors {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let noun = if self.mistakes.len() == 1 {
            "mistake"
        } else {
            "mistakes"
        };
        write!(f, "{}: {} {noun}", self.source, self.mistakes.len())?;
        self.mistakes.iter().try_for_each(|mistake| write!(f, "\n  {mistake}"))
    }
}

impl std::error::Error for TenantFileErrors {}

impl TenantFile {
    /// Reads a file's text. `environment` is looked at for `secret_env` alone.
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

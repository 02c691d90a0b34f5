//! Exports a policy as a tenant file that [`TenantFile::parse`] reads back unchanged. IDs are replaced by names, and
//! default values and token keys are omitted.
//!
//! [`TenantFile::parse`]: super::TenantFile::parse

use std::collections::BTreeMap;
use std::fmt::Write as _;

use routing::ids::AgentId;
use routing::settings::resources::ResourceId;
use routing::settings::{AgentSettings, CalendarSettings, Policy, QueueSettings, SlaPolicy, WeeklyHours};
use serde::Serialize;
use serde_json::{Map, Value, json};

use crate::calendars::{WEEKDAYS, clock};
use crate::settings::{AgentBody, ClassificationBody, RoutingBody, RuleBody};
use crate::toml_input::format_duration;

/// The configuration to export as a tenant file, including the objects needed to replace IDs with names.
pub struct Named<'a> {
    /// The tenant's name.
    pub tenant: &'a str,
    /// The routing policy to export.
    pub policy: &'a Policy,
    /// The agents to export. Must include every agent that the policy names as a preferred agent, even if `with_agents`
    /// is false.
    pub agents: &'a BTreeMap<AgentId, AgentSettings>,
    /// Whether to write `[[agent]]` tables. Without them, the output is a policy file.
    pub with_agents: bool,
    /// The ID and JSON body of each resource to export.
    pub resources: &'a [(ResourceId, Value)],
}

fn fields(of: &impl Serialize) -> Map<String, Value> {
    match json!(of) {
        Value::Object(fields) => fields,
        _ => Map::new(),
    }
}

impl Named<'_> {
    /// Returns the tenant file as TOML.
    pub fn write(&self) -> String {
        let mut out = TomlWriter {
            text: String::new(),
            names: self.names(),
        };
        out.section(
            "[tenant]",
            &Map::from_iter([("name".to_owned(), json!(self.tenant))]),
            &Map::new(),
        );
        let routing = fields(&RoutingBody::from(&self.policy.routing));
        out.section("[routing]", &routing, &fields(&RoutingBody::default()));
        for calendar in self.policy.calendars.values() {
            out.section("[[calendar]]", &format_hours(&calendar.settings), &Map::new());
        }
        for (skill, description) in &self.policy.skills {
            let values = json!({"name": skill, "description": description});
            out.section("[[skill]]", &fields(&values), &fields(&json!({"description": ""})));
        }
        let usual = fields(&QueueSettings::default());
        for queue in self.policy.queues.values() {
            out.section("[[queue]]", &fields(queue), &usual);
        }
        let mut usual = fields(&AgentBody::default());
        // The default role depends on the workspace into which the file is loaded.
        usual.remove("role");
        for agent in self.agents.values().filter(|_| self.with_agents) {
            out.section("[[agent]]", &fields(&AgentBody::from(agent)), &usual);
        }
        for rule in &self.policy.rules {
            let mut values = fields(&RuleBody::from(rule));
            let parts = values.remove("parts").unwrap_or_default();
            match parts.as_array().map(Vec::as_slice) {
                Some([only]) if only["weight"] == 1 => values.extend(given(&only["classification"])),
                _ => {
                    let part = |part: &Value| {
                        let mut values = given(&part["classification"]);
                        values.insert("weight".to_owned(), part["weight"].clone());
                        Value::from(values)
                    };
                    let parts = parts.as_array().into_iter().flatten().map(part);
                    values.insert("parts".to_owned(), parts.collect());
                }
            }
            out.section("[[rule]]", &values, &Map::new());
        }
        if let Some(fallback) = &self.policy.fallback {
            out.section(
                "[fallback]",
                &given(&json!(ClassificationBody::from(fallback))),
                &Map::new(),
            );
        }
        let defaults = fields(&SlaPolicy::named(""));
        for sla in &self.policy.slas {
            out.section("[[sla]]", &fields(sla), &defaults);
        }
        for (resource, values) in self.resources {
            let mut values = fields(values);
            values.insert("name".to_owned(), json!(resource.name));
            out.section(&format!("[[{}]]", resource.kind), &values, &Map::new());
        }
        out.text.trim_start().to_owned()
    }

    /// Returns the names of all queues, agents and calendars, by ID.
    fn names(&self) -> BTreeMap<String, String> {
        let queues = self
            .policy
            .queues
            .iter()
            .map(|(id, queue)| (id.to_string(), &queue.name));
        let agents = self.agents.iter().map(|(id, agent)| (id.to_string(), &agent.name));
        let calendars = self.policy.calendars.iter();
        let calendars = calendars.map(|(id, calendar)| (id.to_string(), &calendar.settings.name));
        let all = queues.chain(agents).chain(calendars);
        all.map(|(id, name)| (id, name.clone())).collect()
    }
}

/// Returns the JSON fields of a routing rule's outcome, omitting nulls and empty lists.
fn given(classification: &Value) -> Map<String, Value> {
    let values = classification.as_object().into_iter().flatten();
    let says = |value: &Value| !value.is_null() && value.as_array().is_none_or(|list| !list.is_empty());
    values
        .filter(|(_, value)| says(value))
        .map(|(key, value)| (key.clone(), value.clone()))
        .collect()
}

/// Returns a calendar's fields with its hours in shorthand, such as `{ mon = ["09:00-18:00"] }`.
fn format_hours(calendar: &CalendarSettings) -> Map<String, Value> {
    let hours = |from: u16, to: u16| json!(format!("{}-{}", clock(from), clock(to)));
    let mut weekly: Map<String, Value> = Map::new();
    for (day, name) in WEEKDAYS.iter().enumerate() {
        let of_day = |one: &&WeeklyHours| usize::from(one.weekday) == day + 1;
        let open: Vec<Value> = calendar
            .weekly
            .iter()
            .filter(of_day)
            .map(|one| hours(one.from_minute, one.to_minute))
            .collect();
        if !open.is_empty() {
            weekly.insert((*name).to_owned(), open.into());
        }
    }
    let exceptions = calendar.exceptions.iter().map(|day| {
        let hours: Vec<Value> = day.hours.iter().map(|(from, to)| hours(*from, *to)).collect();
        json!({"date": day.date, "name": day.name, "hours": hours})
    });
    let exceptions: Vec<Value> = exceptions.collect();
    fields(&json!({"name": calendar.name, "time_zone": calendar.time_zone, "weekly": weekly, "exceptions": exceptions}))
}

/// The fields that hold maps with user-defined keys. The writer normally strips the `_ms` suffix from keys, but must
/// leave these unchanged.
const MAPS: [&str; 4] = ["skills", "attributes", "channels", "memberships"];

struct TomlWriter {
    text: String,
    names: BTreeMap<String, String>,
}

impl TomlWriter {
    /// Writes a TOML table with its `name` key first. Omits nulls and values that equal the defaults in `usual`.
    fn section(&mut self, header: &str, values: &Map<String, Value>, usual: &Map<String, Value>) {
        let _ = writeln!(self.text, "\n{header}");
        let name = values.get_key_value("name");
        let others = values.iter().filter(|(key, _)| *key != "name");
        for (key, value) in name.into_iter().chain(others) {
            if value.is_null() || usual.get(key) == Some(value) {
                continue;
            }
            let value = match value {
                // Write each table of a list on its own line.
                Value::Array(list) if list.iter().any(Value::is_object) => {
                    let lines: String = list
                        .iter()
                        .map(|one| format!("\n    {},", self.value(key, one)))
                        .collect();
                    format!("[{lines}\n]")
                }
                value => self.value(key, value),
            };
            let _ = writeln!(self.text, "{} = {value}", self.key(key));
        }
    }

    /// Formats a field name as a TOML key, without its `_ms` suffix.
    fn key(&self, key: &str) -> String {
        self.name(key.strip_suffix("_ms").unwrap_or(key))
    }

    /// Formats a TOML key, replacing an ID with its name and adding quotes if necessary.
    fn name(&self, key: &str) -> String {
        let name = self.names.get(key).map_or(key, String::as_str);
        let plain = !name.is_empty()
            && name
                .bytes()
                .all(|byte| byte.is_ascii_alphanumeric() || b"_-".contains(&byte));
        if plain { name.to_owned() } else { quoted(name) }
    }

    fn value(&self, key: &str, value: &Value) -> String {
        match value {
            Value::Number(ms) if key.ends_with("_ms") => quoted(&format_duration(ms.as_u64().unwrap_or(0))),
            Value::String(text) => quoted(self.names.get(text).unwrap_or(text)),
            Value::Array(list) => {
                let list: Vec<String> = list.iter().map(|one| self.value(key, one)).collect();
                format!("[{}]", list.join(", "))
            }
            Value::Object(fields) => {
                let fields = fields.iter().filter(|(_, value)| !value.is_null());
                let of_people = MAPS.contains(&key);
                let field = |(key, value): (&String, &Value)| match of_people {
                    true => format!("{} = {}", self.name(key), self.value("", value)),
                    false => format!("{} = {}", self.key(key), self.value(key, value)),
                };
                let fields: Vec<String> = fields.map(field).collect();
                if fields.is_empty() {
                    "{}".to_owned()
                } else {
                    format!("{{ {} }}", fields.join(", "))
                }
            }
            other => other.to_string(),
        }
    }
}

fn quoted(text: &str) -> String {
    toml::Value::String(text.to_owned()).to_string()
}

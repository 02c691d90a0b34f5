//! Converts parsed TOML to a [`TenantFile`]. Validates each section against its schema and checks additional
//! constraints.

use std::cell::RefCell;
use std::collections::BTreeMap;

use routing::helpdesk::{CONVERSATION_FIELD_KIND, FIELD_NAME_MAX_BYTES};
use routing::ids::{AgentId, CalendarId, QueueId, SkillName};
use routing::limits::{AGENTS_MAX, CALENDARS_MAX, QUEUES_MAX, RESOURCES_MAX, RULES_MAX, SKILLS_MAX, SLAS_MAX};
use routing::rejection::Rejection;
use routing::settings::resources::ResourceId;
use routing::settings::roles;
use routing::settings::{CalendarSettings, QueueSettings, RoutingSettings, Rule, SlaPolicy};
use serde::Deserialize;
use serde::de::DeserializeOwned;
use utoipa::ToSchema;

use super::{DeclaredResource, LineIndex, PreviousNames, TenantFile, shorthand};
use crate::calendars::{self, CalendarError};
use crate::resources::{DisplayName, KINDS};
use crate::rules::{RuleError, check_expression};
use crate::schema_reader::{self, Kind, Names, ValidationError};
use crate::settings::{AgentBody, CalendarBody, ClassificationBody, RoutingBody, RuleBody};
use crate::toml_input::{InputErrors, InputLocation, Item, RawValue, Table, suggestion};
use protocol::login::Login;
use protocol::token::{KeyAlgorithm, TenantKey, check_key};

/// The top-level sections of a tenant file, excluding resources, and how many times each may occur.
const PARTS: [(&str, usize); 11] = [
    ("tenant", 1),
    ("routing", 1),
    ("calendar", CALENDARS_MAX),
    ("skill", SKILLS_MAX),
    ("queue", QUEUES_MAX),
    ("agent", AGENTS_MAX),
    ("rule", RULES_MAX),
    ("fallback", 1),
    ("sla", SLAS_MAX),
    ("key", usize::MAX),
    ("login", 1),
];

/// The `[tenant]` table of a tenant file, which names the tenant.
#[derive(Default, Deserialize, ToSchema)]
struct TenantPart {
    #[schema(min_length = 1, max_length = 64)]
    name: String,
}

/// A `[[skill]]` table of a tenant file, which declares a skill that agents can have.
#[derive(Deserialize, ToSchema)]
struct SkillPart {
    #[schema(min_length = 1, max_length = 64)]
    name: String,
    #[serde(default)]
    #[schema(max_length = 1024)]
    description: String,
}

/// A `[[key]]` table of a tenant file, which declares a key for verifying tokens. Exactly one of `secret`, `public_key`
/// and `secret_env` must be set.
#[derive(Deserialize, ToSchema)]
struct KeyPart {
    kid: String,
    algorithm: KeyAlgorithm,
    #[schema(format = Password)]
    secret: Option<String>,
    #[schema(format = Password)]
    public_key: Option<String>,
    secret_env: Option<String>,
}

/// The names of the objects that a tenant file declares. A name's 1-based position in its list serves as a placeholder
/// ID.
struct Declared {
    names: [(Kind, Vec<String>); 4],
    /// Collects the agents that the file refers to without declaring them. `None` if the file has agents or keys, in
    /// which case all agents must be declared.
    elsewhere: Option<RefCell<Vec<String>>>,
}

impl Declared {
    fn of(file: &Table) -> Self {
        let kinds = [Kind::Skill, Kind::Queue, Kind::Calendar, Kind::Agent];
        Self {
            names: kinds.map(|kind| (kind, items(file, kind.word()).filter_map(name_of).collect())),
            elsewhere: (!file.contains_key("agent") && !file.contains_key("key")).then(RefCell::default),
        }
    }

    fn names(&self, kind: Kind) -> &[String] {
        let of = self.names.iter().find(|(one, _)| *one == kind);
        of.map_or(&[], |(_, names)| names)
    }
}

impl Names for Declared {
    fn id(&self, kind: Kind, name: &str) -> Option<Result<String, String>> {
        let names = self.names(kind);
        let position = |names: &[String]| names.iter().position(|known| known == name).map(|at| at as u128 + 1);
        let at = match (kind, &self.elsewhere) {
            (Kind::Agent, Some(elsewhere)) => {
                let mut elsewhere = elsewhere.borrow_mut();
                if position(&elsewhere).is_none() {
                    elsewhere.push(name.to_owned());
                }
                position(&elsewhere)
            }
            _ => position(names),
        };
        let Some(at) = at else {
            let known = suggestion(name, names.iter().map(String::as_str));
            return Some(Err(format!("declare it as [[{}]]; {known}", kind.word())));
        };
        Some(Ok(match kind {
            Kind::Queue => QueueId(at).to_string(),
            Kind::Agent => AgentId(at).to_string(),
            Kind::Calendar => CalendarId(at).to_string(),
            Kind::Skill => name.to_owned(),
        }))
    }
}

/// Returns the elements of the list at `key`, or nothing if it is missing or not a list.
fn items<'t>(file: &'t Table, key: &str) -> impl Iterator<Item = &'t Item> + use<'t> {
    let list = match file.get(key).map(|(_, item)| &item.value) {
        Some(RawValue::List(list)) => list.as_slice(),
        _ => &[],
    };
    list.iter()
}

fn name_of(item: &Item) -> Option<String> {
    match &item.at(["name"]).value {
        RawValue::Text(name) => Some(name.clone()),
        _ => None,
    }
}

/// Removes the `was` keys, which declare renames, from all tables of one kind, such as `[[queue]]`. Returns a map from
/// each new name to the previous name.
fn old_names(
    file: &mut Table,
    kind: Kind,
    names: &[String],
    faults: &mut Vec<ValidationError>,
) -> BTreeMap<String, String> {
    let mut old: BTreeMap<String, String> = BTreeMap::new();
    let Some((
        _,
        Item {
            value: RawValue::List(list),
            ..
        },
    )) = file.get_mut(kind.word())
    else {
        return old;
    };
    for item in list {
        let name = name_of(item);
        let RawValue::Table(table) = &mut item.value else {
            continue;
        };
        let Some((_, item)) = table.remove("was") else { continue };
        let RawValue::Text(was) = &item.value else {
            faults.push(item.fault("wrong_type", "`was` must be a string", "enclose it in quotation marks"));
            continue;
        };
        let word = kind.word();
        if names.contains(was) {
            let right = "remove `was` to reuse the old name";
            faults.push(item.fault(
                "invalid_value",
                format!("{word} {was:?} is still declared in this file"),
                right,
            ));
        } else if old.values().any(|other| other == was) {
            faults.push(item.fault(
                "invalid_value",
                format!("another {word} already has the previous name {was:?}"),
                "each previous name can be used only once",
            ));
        }
        old.extend(name.map(|name| (name, was.clone())));
    }
    old
}

struct FileReader<'a> {
    file: &'a Table,
    names: &'a Declared,
    faults: Vec<ValidationError>,
}

impl<'a> FileReader<'a> {
    /// Reads a section that occurs at most once.
    fn one<T: ToSchema + DeserializeOwned + 'static>(&mut self, key: &str) -> Option<(&'a Item, T)> {
        let (_, item) = self.file.get(key)?;
        Some((item, schema_reader::read(item, self.names, &mut self.faults)?))
    }

    /// Reads a list of tables and returns the valid ones. Reports duplicate names.
    fn all<T: ToSchema + DeserializeOwned + 'static>(&mut self, key: &str) -> Vec<(&'a Item, T)> {
        let mut seen: Vec<String> = Vec::new();
        let mut read = Vec::new();
        for item in items(self.file, key) {
            let one = schema_reader::read(item, self.names, &mut self.faults);
            read.extend(one.map(|one| (item, one)));
            let Some(name) = name_of(item) else { continue };
            if seen.contains(&name) {
                let wrong = format!("duplicate {key} name {name:?}");
                self.faults
                    .push(item.at(["name"]).fault("invalid_value", wrong, "names must be unique"));
            }
            seen.push(name);
        }
        read
    }

    fn wrong(&mut self, item: &Item, wrong: impl Into<String>, right: &str) {
        self.faults.push(item.fault("invalid_value", wrong, right));
    }

    fn parts(&mut self) {
        for (key, (_, item)) in self.file {
            let parts = || PARTS.into_iter().chain(KINDS.map(|kind| (kind.word, RESOURCES_MAX)));
            let known = parts().find(|(part, _)| part == key);
            match (known, &item.value) {
                (None, _) => {
                    let names: Vec<&str> = parts().map(|(part, _)| part).collect();
                    let right = suggestion(key, names);
                    self.faults
                        .push(item.fault("unknown_field", format!("unknown field `{key}`"), right));
                }
                (Some((_, 1)), RawValue::Table(_)) => {}
                (Some((_, 1)), _) => self.wrong(item, "expected a table", &format!("use `[{key}]`")),
                (Some((_, most)), RawValue::List(list)) if list.len() > most => {
                    self.wrong(
                        item,
                        format!("too many entries ({})", list.len()),
                        &format!("at most {most} are allowed"),
                    );
                }
                (Some(_), RawValue::List(_)) => {}
                (Some(_), _) => self.wrong(item, "expected a list of tables", &format!("use `[[{key}]]`")),
            }
        }
    }

    fn queues(&mut self) -> Vec<QueueSettings> {
        let queues: Vec<(&Item, QueueSettings)> = self.all("queue");
        for (at, (item, queue)) in queues.iter().enumerate() {
            match queue.check(QueueId(at as u128 + 1)) {
                Ok(()) => {}
                Err(Rejection::Invalid { what, why }) => self.wrong(place(item, &what), why, ""),
                Err(other) => self.wrong(item, other.to_string(), ""),
            }
        }
        queues.into_iter().map(|(_, queue)| queue).collect()
    }

    /// Checks that the role or team `name`, which `item` refers to, is built in or declared in the file.
    fn declared(&mut self, item: &Item, (kind, name): (&str, &str), built_in: &[&str]) {
        let mut known: Vec<String> = items(self.file, kind).filter_map(name_of).collect();
        known.extend(built_in.iter().map(|name| (*name).to_owned()));
        if !known.iter().any(|one| one == name) {
            let hint = suggestion(name, known.iter().map(String::as_str));
            self.wrong(
                item,
                format!("unknown {kind} {name:?}"),
                &format!("declare it as [[{kind}]]; {hint}"),
            );
        }
    }

    fn agents(&mut self) -> Vec<AgentBody> {
        let agents: Vec<(&Item, AgentBody)> = self.all("agent");
        for (item, agent) in &agents {
            if !agent.role.is_empty() {
                self.declared(item.at(["role"]), (roles::ROLE_KIND, &agent.role), &roles::BUILT_IN);
            }
            for team in &agent.teams {
                self.declared(item.at(["teams"]), (roles::TEAM_KIND, team), &[]);
            }
            if let RawValue::Table(_) = item.at(["capacity", "channels"]).value {
                for (channel, _) in agent
                    .capacity
                    .channels
                    .iter()
                    .filter(|(_, one)| one.exclusive && one.interruptible)
                {
                    let both = item.at(["capacity", "channels", &channel.0, "interruptible"]);
                    let right = "set only one of `exclusive` and `interruptible`";
                    self.wrong(both, "a channel cannot be both exclusive and interruptible", right);
                }
            }
        }
        agents.into_iter().map(|(_, agent)| agent).collect()
    }

    fn rules(&mut self) -> Vec<Rule> {
        let rules: Vec<(&Item, RuleBody)> = self.all("rule");
        let mut checked = Vec::new();
        for (item, rule) in rules {
            let rule = Rule::from(rule);
            if let Err(error) = rule.conditions.validate(routing::conditions::Usage::RoutingRule) {
                let at = item.at(format!("conditions{}", error.pointer()).split('/'));
                self.wrong(at, error.message, "");
            }
            if rule.parts.iter().all(|(weight, _)| *weight == 0) {
                self.wrong(item.at(["parts"]), RuleError::NoParts.to_string(), "");
            }
            checked.push(rule);
        }
        // Check expressions separately, so that they are reported even for rules with other errors.
        for item in items(self.file, "rule") {
            let when = item.at(["when"]);
            if let RawValue::Text(text) = &when.value
                && !text.is_empty()
                && let Err(error) = check_expression(text)
            {
                self.wrong(when, error.to_string(), "");
            }
        }
        checked
    }

    fn slas(&mut self) -> Vec<SlaPolicy> {
        let slas: Vec<(&Item, SlaPolicy)> = self.all("sla");
        for (item, sla) in &slas {
            if let Some((key, message)) = sla.validation_error() {
                self.wrong(place(item, key), message, "");
            }
        }
        slas.into_iter().map(|(_, sla)| sla).collect()
    }

    fn calendars(&mut self) -> Vec<CalendarSettings> {
        let calendars: Vec<(&Item, CalendarBody)> = self.all("calendar");
        let mut checked = Vec::new();
        for (item, calendar) in calendars {
            let calendar = CalendarSettings::from(calendar);
            for error in calendars::check(&calendar) {
                let dates = |date: &str| {
                    let at = calendar.exceptions.iter().rposition(|day| day.date == date);
                    at.map_or_else(
                        || item.at(["exceptions"]),
                        |at| item.at(["exceptions", &at.to_string(), "date"]),
                    )
                };
                let at = match &error {
                    CalendarError::UnknownZone(_) => continue,
                    CalendarError::NoDate(date) | CalendarError::DateTwice(date) => dates(date),
                    _ => item.at(["weekly"]),
                };
                self.wrong(at, error.to_string(), "");
            }
            checked.push(calendar);
        }
        items(self.file, "calendar").for_each(|item| self.zone(item));
        checked
    }

    fn zone(&mut self, of: &Item) {
        let zone = of.at(["time_zone"]);
        if let RawValue::Text(name) = &zone.value
            && let Err(error) = calendars::zone(name)
        {
            self.wrong(zone, error.to_string(), "");
        }
    }

    fn routing(&mut self) -> RoutingSettings {
        if let Some((_, item)) = self.file.get("routing") {
            self.zone(item);
        }
        let Some((_, routing)) = self.one::<RoutingBody>("routing") else {
            return RoutingSettings::default();
        };
        let mut routing = RoutingSettings::from(routing);
        if routing.open_per_channel == 1 {
            // Normalize to 0, the default, which has the same meaning.
            routing.open_per_channel = 0;
        }
        routing
    }

    /// Validates the file's resources, such as webhooks and bots, and returns them as written. The names that they
    /// refer to are resolved later, once the final IDs are known.
    fn resources(&mut self) -> Vec<DeclaredResource> {
        let mut written = Vec::new();
        for kind in KINDS {
            let mut seen: Vec<String> = Vec::new();
            for item in items(self.file, kind.word) {
                let Some(name) = name_of(item).filter(|name| !name.is_empty()) else {
                    self.faults.push(item.missing("name"));
                    continue;
                };
                if seen.contains(&name) {
                    let wrong = format!("duplicate {} name {name:?}", kind.word);
                    self.wrong(item.at(["name"]), wrong, "names must be unique");
                }
                if kind.word == CONVERSATION_FIELD_KIND && name.len() > FIELD_NAME_MAX_BYTES {
                    let right = format!("use at most {FIELD_NAME_MAX_BYTES} bytes");
                    self.wrong(item.at(["name"]), "the name is too long", &right);
                }
                if kind.word == routing::settings::resources::DISPLAY_NAME_KIND
                    && let Err(wrong) = DisplayName::target(&name)
                {
                    self.wrong(item.at(["name"]), wrong, "");
                }
                if kind.word == roles::ROLE_KIND && roles::BUILT_IN.contains(&name.as_str()) {
                    self.wrong(
                        item.at(["name"]),
                        format!("{name:?} is a built-in role"),
                        "choose another name",
                    );
                }
                let mut item = item.clone();
                if let RawValue::Table(table) = &mut item.value {
                    table.remove("name");
                }
                kind.read(&item, self.names, &mut self.faults);
                seen.push(name.clone());
                let kind = kind.word.to_owned();
                written.push(DeclaredResource {
                    resource: ResourceId { kind, name },
                    item,
                });
            }
        }
        written
    }

    fn login(&mut self) -> Option<Login> {
        let (item, login): (&Item, Login) = self.one("login")?;
        if let Some((field, why)) = login.validation_error() {
            self.wrong(item.at([field]), why, "");
        }
        Some(login)
    }

    fn keys(&mut self, environment: &BTreeMap<String, String>) -> Vec<TenantKey> {
        let keys: Vec<(&Item, KeyPart)> = self.all("key");
        let mut found = Vec::new();
        for (item, key) in keys {
            let of_variable = key.secret_env.and_then(|variable| {
                let value = environment.get(&variable).cloned();
                if value.is_none() {
                    self.wrong(
                        item.at(["secret_env"]),
                        format!("the environment variable {variable} is not set"),
                        "set it before loading the file",
                    );
                }
                value
            });
            let mut given = [key.secret, key.public_key, of_variable].into_iter().flatten();
            let (Some(material), None) = (given.next(), given.next()) else {
                let right = "HS256 requires `secret` or `secret_env`, and EdDSA requires `public_key` (PEM)";
                self.wrong(item, "a key must have exactly one source of key material", right);
                continue;
            };
            let key = TenantKey {
                kid: key.kid,
                algorithm: key.algorithm,
                material,
            };
            if let Err(error) = check_key(&key) {
                self.wrong(item, error.to_string(), "");
            }
            found.push(key);
        }
        found
    }
}

/// Replaces `client_secret_env` and `scim_token_env` in `[login]` with the values of the environment variables that
/// they name.
fn secrets_of_login(file: &mut Table, environment: &BTreeMap<String, String>, faults: &mut Vec<ValidationError>) {
    let Some(RawValue::Table(login)) = file.get_mut("login").map(|(_, item)| &mut item.value) else {
        return;
    };
    for secret in ["client_secret", "scim_token"] {
        let Some((line, mut item)) = login.remove(&format!("{secret}_env")) else {
            continue;
        };
        let value = match &item.value {
            RawValue::Text(variable) => environment.get(variable),
            _ => None,
        };
        let Some(value) = value else {
            faults.push(item.fault(
                "invalid_value",
                "the environment variable is not set",
                "set it before loading the file",
            ));
            continue;
        };
        item.value = RawValue::Text(value.clone());
        login.insert(secret.to_owned(), (line, item));
    }
}

/// Finds the field named `what` anywhere below `item`, so that a validation error can point to its line. Returns `item`
/// if there is no such field.
fn place<'t>(item: &'t Item, what: &str) -> &'t Item {
    fn find<'t>(item: &'t Item, key: &str) -> Option<&'t Item> {
        let below = |one: &'t Item| find(one, key);
        match &item.value {
            RawValue::Table(table) => {
                let here = table.get(key).or_else(|| table.get(key.strip_suffix("_ms")?));
                here.map(|(_, item)| item)
                    .or_else(|| table.values().find_map(|(_, item)| below(item)))
            }
            RawValue::List(list) => list.iter().find_map(below),
            _ => None,
        }
    }
    find(item, what).unwrap_or(item)
}

pub(super) fn read(mut file: Table, environment: &BTreeMap<String, String>, mistakes: &mut InputErrors) -> TenantFile {
    let places = LineIndex::of(&file);
    let mut faults = Vec::new();
    let names = Declared::of(&file);
    let tenant_was = match file.get_mut("tenant").map(|(_, item)| &mut item.value) {
        Some(RawValue::Table(tenant)) => tenant.remove("was"),
        _ => None,
    };
    let tenant_was = tenant_was.and_then(|(_, item)| match item.value {
        RawValue::Text(was) => Some(was),
        _ => None,
    });
    let mut were = |kind: Kind| old_names(&mut file, kind, names.names(kind), &mut faults);
    let were = PreviousNames {
        tenant: tenant_was,
        queues: were(Kind::Queue),
        agents: were(Kind::Agent),
        calendars: were(Kind::Calendar),
    };
    shorthand::expand(&mut file, &mut faults);
    secrets_of_login(&mut file, environment, &mut faults);
    let mut reading = FileReader {
        file: &file,
        names: &names,
        faults,
    };
    reading.parts();
    if !file.contains_key("tenant") {
        mistakes.add(
            InputLocation::File,
            "tenant",
            "missing",
            "add a [tenant] table with a name",
        );
    }
    let tenant: TenantPart = reading.one("tenant").map(|(_, tenant)| tenant).unwrap_or_default();
    let skills: Vec<(&Item, SkillPart)> = reading.all("skill");
    let fallback: Option<(&Item, ClassificationBody)> = reading.one("fallback");
    let read = TenantFile {
        name: tenant.name,
        skills: skills
            .into_iter()
            .map(|(_, skill)| (SkillName(skill.name), skill.description))
            .collect(),
        queues: reading.queues(),
        agents: reading.agents().into_iter().map(Into::into).collect(),
        rules: reading.rules(),
        fallback: fallback.map(|(_, fallback)| fallback.into()),
        slas: reading.slas(),
        keys: reading.keys(environment),
        login: reading.login(),
        calendars: reading.calendars(),
        routing: reading.routing(),
        resources: reading.resources(),
        were,
        agents_elsewhere: Vec::new(),
        places,
    };
    for fault in reading.faults {
        mistakes.add(InputLocation::Line(fault.line), &fault.path, fault.wrong, fault.right);
    }
    TenantFile {
        agents_elsewhere: names.elsewhere.map(RefCell::into_inner).unwrap_or_default(),
        ..read
    }
}

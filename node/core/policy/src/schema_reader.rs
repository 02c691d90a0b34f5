//! Validates and deserializes JSON and TOML input using the target type's OpenAPI schema.
//!
//! Validation therefore matches the published API description. All schema violations are reported together, each with
//! its location and a hint.
//!
//! Two conveniences are supported. A field such as `offer_timeout_ms` can be written as `offer_timeout = "20s"`. A
//! queue, agent or calendar can be given by name instead of ID, if the [`Names`] implementation resolves it.

use std::any::TypeId;
use std::collections::{BTreeMap, HashMap};
use std::sync::{Arc, LazyLock, Mutex, PoisonError};

use protocol::limits::JSON_WHOLE_MAX;
use regex::Regex;
use routing::ids::{AgentId, CalendarId, IdError, QueueId};
use routing::limits::{DURATION_MAX_MS, PRIORITY_MAX};
use serde::de::DeserializeOwned;
use serde_json::{Map, Value, json};
use utoipa::ToSchema;

use crate::toml_input::{Item, RawValue, duration_ms, suggestion};

mod tree;

pub use tree::json_tree;

/// An error in a JSON request body or TOML file, with its location.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ValidationError {
    /// The line number, starting at 1. It is 0 for JSON input.
    pub line: usize,
    /// The path of the invalid value, such as `queue[0].order` in TOML or `/order` in JSON.
    pub path: String,
    /// A stable snake_case error code, such as `unknown_field`.
    pub code: &'static str,
    /// A description of the problem, which may quote the invalid value.
    pub wrong: String,
    /// A hint on how to fix the problem. May be empty.
    pub right: String,
}

/// The kind of object that a name or ID in the configuration refers to.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Kind {
    /// A queue, whose ID starts with `que_`.
    Queue,
    /// An agent, referred to by name or agent ID.
    Agent,
    /// A business hours calendar, whose ID starts with `cal_`.
    Calendar,
    /// A skill, whose name serves as its ID.
    Skill,
}

impl Kind {
    /// Returns the kind's table name in a tenant file, such as `queue` for `[[queue]]`.
    pub fn word(self) -> &'static str {
        match self {
            Self::Queue => "queue",
            Self::Agent => "agent",
            Self::Calendar => "calendar",
            Self::Skill => "skill",
        }
    }

    /// Checks that `text` is a valid ID of this kind. Returns `None` for skills, which have no separate ID.
    fn is_id(self, text: &str) -> Option<Result<(), IdError>> {
        match self {
            Self::Queue => Some(text.parse::<QueueId>().map(drop)),
            Self::Agent => Some(text.parse::<AgentId>().map(drop)),
            Self::Calendar => Some(text.parse::<CalendarId>().map(drop)),
            Self::Skill => None,
        }
    }

    /// Returns whether a schema describes a reference to a queue, agent, calendar or skill, and to which. IDs are
    /// recognized by their `pattern`, and skills by their `format`.
    fn of(schema: &Value) -> Option<Self> {
        let begins = |prefix: &str| {
            schema["pattern"]
                .as_str()
                .is_some_and(|text| text[1..].starts_with(prefix))
        };
        match schema["format"].as_str() {
            Some("skill") => Some(Self::Skill),
            _ if begins(QueueId::PREFIX) => Some(Self::Queue),
            _ if begins(AgentId::PREFIX) => Some(Self::Agent),
            _ if begins(CalendarId::PREFIX) => Some(Self::Calendar),
            _ => None,
        }
    }
}

/// Resolves the names of queues, agents, calendars and skills to their IDs.
pub trait Names {
    /// Resolves `name` to an ID string. Returns `None` if names are not supported, in which case the input must be an
    /// ID.
    ///
    /// # Errors
    /// Returns `Some(Err(hint))` if the name is unknown, with a hint for the user.
    fn id(&self, kind: Kind, name: &str) -> Option<Result<String, String>>;
}

/// A [`Names`] resolver that resolves no names, so the input must use IDs.
pub struct NoNames;

impl Names for NoNames {
    fn id(&self, _: Kind, _: &str) -> Option<Result<String, String>> {
        None
    }
}

/// Validates `item` against the schema of `T` and deserializes it. If it is invalid, appends at least one error to
/// `faults` and returns `None`.
pub fn read<T: ToSchema + DeserializeOwned + 'static>(
    item: &Item,
    names: &dyn Names,
    faults: &mut Vec<ValidationError>,
) -> Option<T> {
    let schema = Schema::of::<T>();
    let before = faults.len();
    let mut reader = Reader {
        parts: &schema.parts,
        names,
        faults,
    };
    let value = reader.read(&schema.root, item, false);
    if faults.len() > before {
        return None;
    }
    match deserialize(value) {
        Ok(value) => Some(value),
        // The value violates a constraint that the schema does not express.
        Err(error) => {
            let keys: Vec<String> = error
                .path()
                .iter()
                .map(|key| key.to_string().replace(['[', ']'], ""))
                .collect();
            let at = item.at(keys.iter().map(String::as_str));
            faults.push(at.fault("invalid_value", error.inner().to_string(), ""));
            None
        }
    }
}

/// Deserializes a value without validating it against its schema.
///
/// Every type of deserializer compiles a type's code again. This is the one that [`read`] has already compiled.
///
/// # Errors
/// Returns an error, with the path of the value at fault, if `value` is not a `T`.
pub fn deserialize<T: DeserializeOwned>(value: Value) -> Result<T, serde_path_to_error::Error<serde_json::Error>> {
    serde_path_to_error::deserialize(value)
}

/// A type's schema and the schemas that it refers to, by name.
struct Schema {
    root: Value,
    parts: BTreeMap<String, Value>,
}

impl Schema {
    fn of<T: ToSchema + 'static>() -> Arc<Self> {
        static KNOWN: LazyLock<Mutex<HashMap<TypeId, Arc<Schema>>>> = LazyLock::new(Mutex::default);
        let mut known = KNOWN.lock().unwrap_or_else(PoisonError::into_inner);
        let made = known.entry(TypeId::of::<T>()).or_insert_with(|| {
            let mut parts = Vec::new();
            T::schemas(&mut parts);
            let completed = |mut schema: Value| {
                complete(&mut schema);
                schema
            };
            let parts = parts.into_iter().map(|(name, schema)| (name, completed(json!(schema))));
            Arc::new(Self {
                root: completed(json!(T::schema())),
                parts: parts.collect(),
            })
        });
        Arc::clone(made)
    }
}

/// The number of errors after which validation stops. Each needs far more memory than the value that causes it.
const FAULTS_MAX: usize = 1_000;

/// Bounds for enum variants that hold an integer, as `(variant name, minimum, maximum)`. They are listed here because
/// the OpenAPI derive macro cannot express them.
const FORMS: [(&str, u64, u64); 5] = [
    ("raise_priority", 0, PRIORITY_MAX as u64),
    ("priority", 0, PRIORITY_MAX as u64),
    ("lower_by", 1, 10),
    ("service_level_below", 0, 100),
    ("waited_ms", 1, DURATION_MAX_MS),
];

/// Adds bounds to the integers in a JSON schema, recursively.
///
/// The durations in `targets_ms` and known enum variants get their own limits. Other integers without a `maximum` get the limit of
/// their type.
pub fn complete(schema: &mut Value) {
    match schema {
        Value::Object(fields) => {
            let forms = fields
                .get_mut("oneOf")
                .and_then(Value::as_array_mut)
                .into_iter()
                .flatten();
            for form in forms
                .filter_map(|form| form.get_mut("properties")?.as_object_mut())
                .filter(|form| form.len() == 1)
            {
                for (name, number) in form.iter_mut().filter(|(_, inner)| takes(inner, "integer")) {
                    let known = FORMS
                        .iter()
                        .find(|(form, ..)| form == name)
                        .map(|(_, least, most)| (*least, *most));
                    let duration = || name.ends_with("_ms").then_some((0, DURATION_MAX_MS));
                    if let Some((least, most)) = known.or_else(duration) {
                        (number["minimum"], number["maximum"]) = (json!(least), json!(most));
                    }
                }
            }
            let properties = fields.get_mut("properties").and_then(Value::as_object_mut);
            for (name, list) in properties.into_iter().flatten() {
                if name == "targets_ms" && list["items"]["type"] == "integer" {
                    list["items"]["maximum"] = json!(DURATION_MAX_MS);
                }
            }
            if !fields.contains_key("maximum") {
                let most = match fields.get("format").and_then(Value::as_str) {
                    Some("int32") if fields.contains_key("minimum") => Some(json!(u32::MAX)),
                    Some("int32") => Some(json!(i32::MAX)),
                    Some("int64") => Some(json!(JSON_WHOLE_MAX)),
                    _ => None,
                };
                fields.extend(most.map(|most| ("maximum".to_owned(), most)));
            }
            fields.values_mut().for_each(complete);
        }
        Value::Array(list) => list.iter_mut().for_each(complete),
        _ => {}
    }
}

struct Reader<'a> {
    parts: &'a BTreeMap<String, Value>,
    names: &'a dyn Names,
    faults: &'a mut Vec<ValidationError>,
}

fn list<'a>(schema: &'a Value, key: &str) -> Option<&'a Vec<Value>> {
    schema.get(key)?.as_array()
}

/// Returns whether `schema` allows the JSON type `kind`.
fn takes(schema: &Value, kind: &str) -> bool {
    match &schema["type"] {
        Value::String(one) => one == kind,
        Value::Array(all) => all.iter().any(|one| one == kind),
        _ => false,
    }
}

/// Returns the name and value of the tag field in the schema of a tagged enum variant. The tag is recognized as the
/// property with exactly one allowed string.
pub fn tag_of(branch: &Value) -> Option<(&str, &str)> {
    branch["properties"]
        .as_object()?
        .iter()
        .find_map(|(name, schema)| match list(schema, "enum")?.as_slice() {
            [word] => Some((name.as_str(), word.as_str()?)),
            _ => None,
        })
}

impl<'a> Reader<'a> {
    /// Follows `$ref` links to the target schema.
    fn resolved(&self, schema: &'a Value) -> &'a Value {
        let name = schema.get("$ref").and_then(|to| to.as_str()?.rsplit('/').next());
        name.and_then(|name| self.parts.get(name))
            .map_or(schema, |part| self.resolved(part))
    }

    fn fault(&mut self, item: &Item, code: &'static str, wrong: impl Into<String>, right: impl Into<String>) -> Value {
        if self.faults.len() < FAULTS_MAX {
            self.faults.push(item.fault(code, wrong, right));
        }
        Value::Null
    }

    /// Validates `item` and converts it to JSON for deserialization. If `ms` is true, an integer may be written as a
    /// duration such as `"20s"`.
    fn read(&mut self, schema: &'a Value, item: &Item, ms: bool) -> Value {
        if self.faults.len() >= FAULTS_MAX {
            return Value::Null;
        }
        let schema = self.resolved(schema);
        if let RawValue::Twice = item.value {
            let wrong = format!("duplicate field `{}`", item.key());
            return self.fault(item, "duplicate_field", wrong, "remove one of the entries");
        }
        if let Some(branches) = list(schema, "oneOf").or_else(|| list(schema, "anyOf")) {
            return self.one_of(branches, item, ms);
        }
        if let (Some(kind), RawValue::Text(text)) = (Kind::of(schema), &item.value) {
            return self.named(kind, schema, text, item);
        }
        match &item.value {
            RawValue::Null if takes(schema, "null") => Value::Null,
            RawValue::Text(text) if ms && takes(schema, "integer") => match duration_ms(text) {
                Some(ms) => self.number(schema, item, i64::try_from(ms).unwrap_or(i64::MAX)),
                None => {
                    let right = "use a duration such as \"20s\", \"250ms\", \"1m30s\", \"24h\" or \"7d\"";
                    let wrong = format!("{} is not a valid duration", item.value.describe());
                    self.fault(item, "invalid_value", wrong, right)
                }
            },
            RawValue::Text(text) | RawValue::Moment(text) if takes(schema, "string") => self.text(schema, item, text),
            RawValue::Integer(number) if takes(schema, "integer") => self.number(schema, item, *number),
            RawValue::Integer(number) if takes(schema, "number") => json!(number),
            RawValue::Float(text) if takes(schema, "number") => {
                json!(text.replace('_', "").parse::<f64>().unwrap_or(f64::NAN))
            }
            RawValue::Flag(flag) if takes(schema, "boolean") => json!(flag),
            RawValue::List(items) if takes(schema, "array") => self.list(schema, item, items, ms),
            RawValue::Table(_) if takes(schema, "object") => self.table(schema, item),
            _ if schema.get("type").is_none() => plain(&item.value),
            _ => self.wrong_type(schema, item),
        }
    }

    fn wrong_type(&mut self, schema: &Value, item: &Item) -> Value {
        const TYPES: [(&str, &str, &str); 6] = [
            ("string", "a string", "enclose it in quotation marks"),
            ("integer", "an integer", "use a number without quotes or a fraction"),
            ("number", "a number", "use a number without quotes"),
            ("boolean", "a boolean", "use `true` or `false`"),
            ("array", "a list", "use [ … ]"),
            ("object", "an object or table", "use { … }"),
        ];
        let wanted = TYPES.iter().find(|(kind, ..)| takes(schema, kind));
        let (_, noun, right) = wanted.unwrap_or(&("", "a valid value", ""));
        let right = match (&item.value, *noun) {
            // TOML parses `language.ja = 10` as a nested table.
            (RawValue::Table(inner), "an integer") if inner.len() == 1 => {
                format!("a name that contains a dot must be quoted: \"{}.…\"", item.key())
            }
            _ => (*right).to_owned(),
        };
        let wrong = format!("{} is not {noun}", item.value.describe());
        self.fault(item, "wrong_type", wrong, right)
    }

    fn text(&mut self, schema: &Value, item: &Item, text: &str) -> Value {
        if let Some(words) = list(schema, "enum")
            && !words.iter().any(|word| word == text)
        {
            return self.unknown_word(item, text, words.iter().filter_map(Value::as_str));
        }
        let pattern = schema["pattern"].as_str().and_then(|pattern| Regex::new(pattern).ok());
        if pattern.is_some_and(|pattern| !pattern.is_match(text)) {
            let example = schema["example"].as_str().or_else(|| schema["examples"][0].as_str());
            let right = example.map_or_else(String::new, |example| format!("use a value such as \"{example}\""));
            return self.fault(
                item,
                "invalid_value",
                format!("\"{text}\" does not match the required format"),
                right,
            );
        }
        let length = text.chars().count() as u64;
        if schema["minLength"].as_u64().is_some_and(|least| length < least) {
            return self.fault(item, "invalid_value", "empty value", "expected a non-empty string");
        }
        if let Some(most) = schema["maxLength"].as_u64().filter(|most| length > *most) {
            let wrong = format!("the string is {length} characters long");
            return self.fault(item, "too_large", wrong, format!("at most {most} are allowed"));
        }
        json!(text)
    }

    fn unknown_word<'b>(&mut self, item: &Item, given: &str, words: impl Iterator<Item = &'b str>) -> Value {
        let words: Vec<&str> = words.collect();
        let right = suggestion(given, words.iter().copied());
        let wrong = format!(
            "unknown value {}",
            item.value.describe().trim_start_matches("the string ")
        );
        self.fault(item, "unknown_value", wrong, right)
    }

    fn number(&mut self, schema: &Value, item: &Item, number: i64) -> Value {
        let least = schema["minimum"].as_i64().unwrap_or(i64::MIN);
        let most = schema["maximum"].as_i64().unwrap_or(i64::MAX);
        if (least..=most).contains(&number) {
            return json!(number);
        }
        let is_duration = matches!(item.value, RawValue::Text(_));
        let right = match most {
            _ if is_duration => format!("at most {} is allowed", crate::toml_input::format_duration(most as u64)),
            i64::MAX => format!("expected an integer of at least {least}"),
            _ => format!("expected an integer from {least} to {most}"),
        };
        let wrong = format!("{} is out of range", item.value.describe());
        self.fault(item, "invalid_value", wrong, right)
    }

    /// Resolves a name to an ID, or validates an ID that is given directly.
    fn named(&mut self, kind: Kind, schema: &Value, text: &str, item: &Item) -> Value {
        match (self.names.id(kind, text), kind.is_id(text)) {
            (Some(Ok(id)), _) => json!(id),
            (_, Some(Ok(()))) => json!(text),
            (Some(Err(right)), _) => {
                let wrong = format!("{} {text:?} is not declared in this file", kind.word());
                self.fault(item, "unknown_name", wrong, right)
            }
            (None, Some(Err(why))) => self.fault(item, "bad_id", why.to_string(), ""),
            (None, None) => self.text(schema, item, text),
        }
    }

    fn list(&mut self, schema: &'a Value, item: &Item, items: &[Item], ms: bool) -> Value {
        let most = schema["maxItems"].as_u64().unwrap_or(u64::MAX);
        let least = schema["minItems"].as_u64().unwrap_or(0);
        let count = items.len() as u64;
        if count > most {
            let wrong = format!("too many items ({count})");
            return self.fault(item, "too_large", wrong, format!("at most {most} are allowed"));
        }
        if count < least {
            let wrong = if count == 0 {
                "empty list".to_owned()
            } else {
                format!("too few items ({count})")
            };
            return self.fault(item, "invalid_value", wrong, format!("provide at least {least}"));
        }
        items.iter().map(|one| self.read(&schema["items"], one, ms)).collect()
    }

    fn table(&mut self, schema: &'a Value, item: &Item) -> Value {
        let RawValue::Table(table) = &item.value else {
            return Value::Null;
        };
        let (properties, others) = (schema["properties"].as_object(), schema.get("additionalProperties"));
        let mut read = Map::new();
        for (key, (_, given)) in table {
            let timed = format!("{key}_ms");
            let known = properties.and_then(|known| known.get_key_value(key).or_else(|| known.get_key_value(&timed)));
            let (name, value) = match (known, others.filter(|others| others.is_object())) {
                (Some((name, of)), _) => (name.clone(), self.read(of, given, name.ends_with("_ms"))),
                (None, Some(others)) => (self.key(schema, key, given), self.read(others, given, false)),
                (None, None) if properties.is_none() => (key.clone(), plain(&given.value)),
                (None, None) => {
                    let known = properties.into_iter().flatten().map(|(name, _)| name.as_str());
                    let right = suggestion(key, known);
                    self.fault(given, "unknown_field", format!("unknown field `{key}`"), right);
                    continue;
                }
            };
            if read.contains_key(&name) {
                let wrong = format!("duplicate field `{name}`");
                self.fault(given, "duplicate_field", wrong, "remove one of the entries");
                continue;
            }
            read.insert(name, value);
        }
        for needed in list(schema, "required").into_iter().flatten().filter_map(Value::as_str) {
            if !read.contains_key(needed) {
                let missing = item.missing(needed.strip_suffix("_ms").filter(|_| item.line > 0).unwrap_or(needed));
                self.faults.push(missing);
            }
        }
        if self
            .parts
            .get("Condition")
            .is_some_and(|condition| std::ptr::eq(condition, schema))
        {
            self.condition_names(item, &mut read);
        }
        read.into()
    }

    /// Resolves the names of queues and agents in a condition, whose schema cannot say which values are IDs.
    fn condition_names(&mut self, item: &Item, condition: &mut Map<String, Value>) {
        let kind = match condition.get("field").and_then(Value::as_str) {
            Some("queue") => Kind::Queue,
            Some("assignee") => Kind::Agent,
            _ => return,
        };
        let values = condition.get_mut("values").and_then(Value::as_array_mut);
        for value in values.into_iter().flatten() {
            if let Some(name) = value.as_str() {
                *value = self.named(kind, &Value::Null, name, item.at(["values"]));
            }
        }
    }

    /// Returns the key to use for a map entry. If the schema expects IDs as keys, a name is resolved to its ID.
    fn key(&mut self, schema: &'a Value, key: &str, value: &Item) -> String {
        let names = schema.get("propertyNames").map(|names| self.resolved(names));
        let Some((kind, names)) = names.and_then(|names| Some((Kind::of(names)?, names))) else {
            return key.to_owned();
        };
        let named = Item {
            line: value.line,
            path: value.path.clone(),
            value: RawValue::Text(key.to_owned()),
        };
        let id = self.named(kind, names, key, &named);
        id.as_str().unwrap_or(key).to_owned()
    }

    /// Validates and converts a value whose schema is a `oneOf` or `anyOf`. The value may be an enum variant, written
    /// as a string or a tagged table, or any other allowed type.
    fn one_of(&mut self, branches: &'a [Value], item: &Item, ms: bool) -> Value {
        let resolved: Vec<&Value> = branches.iter().map(|branch| self.resolved(branch)).collect();
        if let RawValue::Null = item.value
            && resolved.iter().any(|branch| takes(branch, "null"))
        {
            return Value::Null;
        }
        let forms: Vec<&'a Value> = resolved.into_iter().filter(|branch| branch["type"] != "null").collect();
        match (forms.as_slice(), &item.value) {
            ([one], _) => self.read(one, item, ms),
            (_, RawValue::Table(table)) => {
                if let Some((tag, _)) = forms.iter().find_map(|form| tag_of(form)) {
                    return self.tagged(&forms, tag, item);
                }
                let Some((key, (_, inner))) = table.first_key_value().filter(|_| table.len() == 1) else {
                    return self.fault(
                        item,
                        "invalid_value",
                        "exactly one option must be set",
                        names_of(&forms),
                    );
                };
                let timed = format!("{key}_ms");
                let form = forms.iter().find_map(|form| {
                    let properties = form["properties"].as_object()?;
                    properties
                        .get_key_value(key)
                        .or_else(|| properties.get_key_value(&timed))
                });
                match form {
                    Some((name, of)) => {
                        let value = self.read(of, inner, name.ends_with("_ms"));
                        Map::from_iter([(name.clone(), value)]).into()
                    }
                    None => self.fault(
                        inner,
                        "unknown_value",
                        format!("unknown value {key:?}"),
                        names_of(&forms),
                    ),
                }
            }
            (_, RawValue::Text(text)) => {
                let words: Vec<&str> = forms.iter().flat_map(|form| words(form)).collect();
                if words.contains(&text.as_str())
                    || forms
                        .iter()
                        .any(|form| takes(form, "string") && form.get("enum").is_none())
                {
                    return json!(text);
                }
                let needs_more = forms.iter().any(|form| form["properties"].get(text).is_some());
                if needs_more {
                    let right = format!("use {{ {text} = … }}");
                    return self.fault(
                        item,
                        "invalid_value",
                        format!("{text:?} requires additional settings"),
                        right,
                    );
                }
                let all = words.into_iter().chain(forms.iter().filter_map(|form| variant(form)));
                self.unknown_word(item, text, all)
            }
            (forms, value) => {
                let kind = match value {
                    RawValue::Integer(_) => "integer",
                    RawValue::Float(_) => "number",
                    RawValue::Flag(_) => "boolean",
                    RawValue::List(_) => "array",
                    _ => "",
                };
                let wider = if kind == "integer" { "number" } else { kind };
                let form = forms.iter().find(|form| takes(form, kind) || takes(form, wider));
                match form {
                    Some(form) => self.read(form, item, ms),
                    None => {
                        let wrong = format!("{} is not allowed here", value.describe());
                        self.fault(item, "wrong_type", wrong, names_of(forms))
                    }
                }
            }
        }
    }

    /// Reads an internally tagged enum, whose variant is named by the field `tag`.
    fn tagged(&mut self, forms: &[&'a Value], tag: &str, item: &Item) -> Value {
        let RawValue::Table(table) = &item.value else {
            return Value::Null;
        };
        let all = || forms.iter().filter_map(|form| Some(tag_of(form)?.1));
        match table.get(tag).map(|(_, given)| given) {
            None => {
                self.faults.push(item.missing(tag));
                Value::Null
            }
            Some(given) => match &given.value {
                RawValue::Text(word) => match forms.iter().find(|form| tag_of(form) == Some((tag, word))) {
                    Some(form) => self.table(form, item),
                    None => self.unknown_word(given, word, all()),
                },
                _ => self.wrong_type(&json!({"type": "string"}), given),
            },
        }
    }
}

fn words(form: &Value) -> impl Iterator<Item = &str> {
    list(form, "enum").into_iter().flatten().filter_map(Value::as_str)
}

/// Returns the key of an externally tagged enum variant.
fn variant(form: &Value) -> Option<&str> {
    let mut names = form["properties"].as_object()?.keys();
    names.next().map(String::as_str)
}

/// Returns a hint that lists the allowed variants, or the allowed types if the variants have no names.
fn names_of(forms: &[&Value]) -> String {
    let names = forms.iter().flat_map(|form| words(form).chain(variant(form)));
    let names: Vec<String> = names
        .map(|name| format!("`{}`", name.strip_suffix("_ms").unwrap_or(name)))
        .collect();
    if !names.is_empty() {
        return format!("expected one of {}", names.join(", "));
    }
    let kinds = forms.iter().filter_map(|form| match form["type"].as_str()? {
        "string" => Some("a string"),
        "integer" => Some("an integer"),
        "number" => Some("a number"),
        "boolean" => Some("a boolean"),
        "array" => Some("a list"),
        _ => None,
    });
    format!("expected {}", kinds.collect::<Vec<_>>().join(" or "))
}

/// Converts a raw value to JSON without validation.
pub(crate) fn plain(raw: &RawValue) -> Value {
    match raw {
        RawValue::Null | RawValue::Twice => Value::Null,
        RawValue::Text(text) | RawValue::Moment(text) => json!(text),
        RawValue::Integer(number) => json!(number),
        RawValue::Float(text) => json!(text.parse::<f64>().unwrap_or(f64::NAN)),
        RawValue::Flag(flag) => json!(flag),
        RawValue::List(items) => items.iter().map(|item| plain(&item.value)).collect(),
        RawValue::Table(table) => {
            let entries = table.iter().map(|(key, (_, item))| (key.clone(), plain(&item.value)));
            Map::from_iter(entries).into()
        }
    }
}

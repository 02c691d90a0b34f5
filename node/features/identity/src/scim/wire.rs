//! SCIM's message formats: errors, lists, filters and `PATCH` operations.

use axum::http::{StatusCode, header};
use axum::response::{IntoResponse, Response};
use protocol::limits::PAGE_MAX;
use runtime::problem::Problem;
use serde::Deserialize;
use serde_json::{Value, json};

pub(super) const USER_SCHEMA: &str = "urn:ietf:params:scim:schemas:core:2.0:User";
pub(super) const GROUP_SCHEMA: &str = "urn:ietf:params:scim:schemas:core:2.0:Group";
const LIST_SCHEMA: &str = "urn:ietf:params:scim:api:messages:2.0:ListResponse";
const ERROR_SCHEMA: &str = "urn:ietf:params:scim:api:messages:2.0:Error";
const MEDIA_TYPE: &str = "application/scim+json";
/// The maximum length of a string attribute, in bytes. Every node keeps these values in memory.
const TEXT_MAX_BYTES: usize = 256;

pub(super) type ScimResult<T = Response> = Result<T, ScimError>;

/// A SCIM error response (RFC 7644, section 3.12).
#[derive(Debug)]
pub(super) struct ScimError {
    status: StatusCode,
    kind: Option<&'static str>,
    detail: String,
}

impl ScimError {
    pub(super) fn new(status: StatusCode, kind: Option<&'static str>, detail: impl Into<String>) -> Self {
        let detail = detail.into();
        Self { status, kind, detail }
    }

    pub(super) fn bad_request(kind: &'static str, detail: impl Into<String>) -> Self {
        Self::new(StatusCode::BAD_REQUEST, Some(kind), detail)
    }

    pub(super) fn invalid(detail: impl Into<String>) -> Self {
        Self::bad_request("invalidValue", detail)
    }

    pub(super) fn not_found(what: &str) -> Self {
        Self::new(StatusCode::NOT_FOUND, None, format!("the {what} was not found"))
    }

    pub(super) fn not_unique(attribute: &str) -> Self {
        let detail = format!("another resource has the same `{attribute}`");
        Self::new(StatusCode::CONFLICT, Some("uniqueness"), detail)
    }
}

impl From<Problem> for ScimError {
    fn from(problem: Problem) -> Self {
        let (status, kind) = match problem.code {
            "already_exists" => (StatusCode::CONFLICT, Some("uniqueness")),
            _ if problem.status == 422 => (StatusCode::BAD_REQUEST, Some("invalidValue")),
            _ => (
                StatusCode::from_u16(problem.status).unwrap_or(StatusCode::INTERNAL_SERVER_ERROR),
                None,
            ),
        };
        Self::new(status, kind, problem.detail)
    }
}

impl IntoResponse for ScimError {
    fn into_response(self) -> Response {
        let mut body =
            json!({"schemas": [ERROR_SCHEMA], "status": self.status.as_u16().to_string(), "detail": self.detail});
        if let Some(kind) = self.kind {
            body["scimType"] = kind.into();
        }
        respond(self.status, &body)
    }
}

pub(super) fn respond(status: StatusCode, body: &Value) -> Response {
    let headers = [(header::CONTENT_TYPE, MEDIA_TYPE), (header::CACHE_CONTROL, "no-store")];
    (status, headers, body.to_string()).into_response()
}

/// Responds with a resource and its `Location` header.
pub(super) fn respond_located(status: StatusCode, resource: &Value) -> Response {
    let mut response = respond(status, resource);
    if let Some(Ok(location)) = resource["meta"]["location"]
        .as_str()
        .map(|url| url.as_bytes().try_into())
    {
        response.headers_mut().insert(header::LOCATION, location);
    }
    response
}

pub(super) fn page(resources: &[Value], total: usize, start: usize) -> Response {
    let body = json!({
        "schemas": [LIST_SCHEMA], "totalResults": total, "startIndex": start, "itemsPerPage": resources.len(), "Resources": resources,
    });
    respond(StatusCode::OK, &body)
}

/// Parses a request body as a JSON object, regardless of its `Content-Type`.
pub(super) fn read(body: &str) -> ScimResult<Value> {
    let object = serde_json::from_str(body).map(Value::Object);
    object.map_err(|error| ScimError::bad_request("invalidSyntax", error.to_string()))
}

/// Returns a member of an object, or null. Attribute names are case-insensitive.
pub(super) fn field<'a>(object: &'a Value, name: &str) -> &'a Value {
    let mut fields = object.as_object().into_iter().flatten();
    let found = fields.find(|(key, _)| key.eq_ignore_ascii_case(name));
    found.map_or(&Value::Null, |(_, value)| value)
}

/// Returns the values of a multi-valued attribute. A single value counts as a list of one.
pub(super) fn values(value: &Value) -> &[Value] {
    match value {
        Value::Array(values) => values,
        Value::Null => &[],
        single => std::slice::from_ref(single),
    }
}

/// Reads a boolean, which Entra ID encodes as a string.
pub(super) fn boolean(value: &Value) -> Option<bool> {
    value
        .as_bool()
        .or_else(|| value.as_str()?.to_ascii_lowercase().parse().ok())
}

/// Reads a string attribute. Null and the empty string mean that it has no value.
pub(super) fn text(name: &str, value: &Value) -> ScimResult<Option<String>> {
    match value {
        Value::Null => Ok(None),
        Value::String(text) if text.len() <= TEXT_MAX_BYTES => Ok(Some(text.clone()).filter(|text| !text.is_empty())),
        _ => Err(ScimError::invalid(format!(
            "`{name}` must be a string of at most {TEXT_MAX_BYTES} bytes"
        ))),
    }
}

/// Reads a string attribute that must have a value.
fn required_text(name: &str, value: &Value) -> ScimResult<String> {
    text(name, value)?.ok_or_else(|| ScimError::invalid(format!("`{name}` is required")))
}

/// Returns whether two names are equal, ignoring case.
pub(super) fn is_same_name(a: &str, b: &str) -> bool {
    a.to_lowercase() == b.to_lowercase()
}

/// Returns the lowercase top-level attribute that a path names, without its schema, filter or sub-attribute.
fn attribute_of(path: &str) -> String {
    let path = path.trim();
    let plain = path.strip_prefix(USER_SCHEMA).or(path.strip_prefix(GROUP_SCHEMA));
    let plain = plain.unwrap_or(path).trim_start_matches(':');
    plain.split(['[', '.']).next().unwrap_or_default().to_ascii_lowercase()
}

/// An equality filter, such as `userName eq "ann"`. Identity providers use no other kind.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Filter {
    pub(super) attribute: String,
    pub(super) value: String,
}

impl Filter {
    fn parse(filter: &str) -> Option<Self> {
        let (attribute, rest) = filter.trim().split_once(' ')?;
        let (operator, value) = rest.trim().split_once(' ')?;
        let (attribute, value) = (attribute_of(attribute), serde_json::from_str(value.trim()).ok()?);
        operator.eq_ignore_ascii_case("eq").then_some(Self { attribute, value })
    }

    /// Parses the filter in a path such as `members[value eq "1"]`.
    fn in_path(path: &str) -> Option<Self> {
        Self::parse(path.split_once('[')?.1.rsplit_once(']')?.0)
    }

    /// Parses comparisons that are joined by `and`. Entra ID checks a membership that way.
    fn parse_all(filter: &str) -> Option<Vec<Self>> {
        let one = |part: &str| {
            let nested = || {
                let Self { attribute, value } = Self::in_path(part).filter(|_| part.trim_end().ends_with(']'))?;
                let list = attribute_of(part);
                (attribute == "value" && !list.contains(' ')).then_some(Self { attribute: list, value })
            };
            Self::parse(part).or_else(nested)
        };
        match one(filter) {
            Some(single) => Some(vec![single]),
            None => filter.split(" and ").map(one).collect(),
        }
    }

    fn matches(&self, resource: &Value) -> bool {
        let ignores_case = matches!(self.attribute.as_str(), "username" | "displayname" | "emails");
        values(field(resource, &self.attribute)).iter().any(|own| {
            let own = own.as_str().or(own["value"].as_str());
            own.is_some_and(|own| own == self.value || (ignores_case && is_same_name(own, &self.value)))
        })
    }
}

/// The query parameters that select resources and their attributes.
#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(super) struct Params {
    start_index: Option<i64>,
    count: Option<i64>,
    filter: Option<String>,
    attributes: Option<String>,
    excluded_attributes: Option<String>,
}

impl Params {
    /// Reads the parameters from the body of a `.search` request.
    pub(super) fn from_body(body: &str) -> ScimResult<Self> {
        let mut body = read(body)?;
        for list in ["attributes", "excludedAttributes"] {
            let names: Vec<_> = values(&body[list]).iter().filter_map(Value::as_str).collect();
            let joined = Some(names.join(",")).filter(|joined| !joined.is_empty());
            body[list] = joined.into();
        }
        serde_json::from_value(body).map_err(|error| ScimError::invalid(error.to_string()))
    }

    /// Keeps the requested attributes. `id` and `schemas` are always included.
    pub(super) fn project(&self, mut resource: Value) -> Value {
        let lists = |names: &str, name: &str| {
            names
                .split(',')
                .any(|path| attribute_of(path).eq_ignore_ascii_case(name))
        };
        if let Some(fields) = resource.as_object_mut() {
            fields.retain(|name, _| {
                let is_included = self.attributes.as_deref().is_none_or(|names| lists(names, name));
                let is_excluded = self
                    .excluded_attributes
                    .as_deref()
                    .is_some_and(|names| lists(names, name));
                ["id", "schemas"].contains(&name.as_str()) || (is_included && !is_excluded)
            });
        }
        resource
    }

    /// Responds with the requested page of the resources that match the filter.
    pub(super) fn list(&self, mut resources: Vec<Value>) -> ScimResult {
        if let Some(filter) = &self.filter {
            let detail = "unsupported filter: use equality comparisons, such as `userName eq \"ann\"`";
            let filters = Filter::parse_all(filter).ok_or_else(|| ScimError::bad_request("invalidFilter", detail))?;
            resources.retain(|resource| filters.iter().all(|filter| filter.matches(resource)));
        }
        let start = usize::try_from(self.start_index.unwrap_or(1)).unwrap_or(1).max(1);
        let count = usize::try_from(self.count.unwrap_or(100)).unwrap_or(0).min(PAGE_MAX);
        let total = resources.len();
        let shown = resources.into_iter().skip(start - 1).take(count);
        let shown: Vec<_> = shown.map(|resource| self.project(resource)).collect();
        Ok(page(&shown, total, start))
    }
}

/// What an [`Operation`] does.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Op {
    Add,
    Replace,
    Remove,
}

/// A change to one attribute.
pub(super) struct Operation {
    pub(super) op: Op,
    /// The lowercase name of the top-level attribute.
    pub(super) attribute: String,
    pub(super) path: String,
    pub(super) value: Value,
}

impl Operation {
    fn new(op: Op, path: &str, value: &Value) -> Self {
        Self {
            op,
            attribute: attribute_of(path),
            path: path.to_owned(),
            value: value.clone(),
        }
    }

    fn for_each_attribute(op: Op, object: &Value) -> Vec<Self> {
        let attributes = object.as_object().into_iter().flatten();
        attributes.map(|(path, value)| Self::new(op, path, value)).collect()
    }

    /// Returns the operations that set every attribute of a `POST` or `PUT` body, which must contain `required`.
    pub(super) fn of_resource(body: &str, required: &str) -> ScimResult<Vec<Self>> {
        let body = read(body)?;
        required_text(required, field(&body, required))?;
        Ok(Self::for_each_attribute(Op::Replace, &body))
    }

    /// Returns the operations of a `PATCH` body. One without a `path` has an object of attributes as its value.
    pub(super) fn of_patch(body: &str) -> ScimResult<Vec<Self>> {
        let body = read(body)?;
        let listed = field(&body, "operations").as_array();
        let mut operations = Vec::new();
        for operation in listed.ok_or_else(|| ScimError::invalid("`Operations` must be an array"))? {
            let name = field(operation, "op").as_str().map(str::to_ascii_lowercase);
            let op = match name.as_deref() {
                Some("add") => Op::Add,
                Some("replace") => Op::Replace,
                Some("remove") => Op::Remove,
                _ => {
                    return Err(ScimError::bad_request(
                        "invalidSyntax",
                        "`op` must be `add`, `replace` or `remove`",
                    ));
                }
            };
            let value = field(operation, "value");
            match field(operation, "path").as_str() {
                Some(path) => operations.push(Self::new(op, path, value)),
                None if op == Op::Remove => {
                    return Err(ScimError::bad_request("noTarget", "`remove` requires a `path`"));
                }
                None => operations.extend(Self::for_each_attribute(op, value)),
            }
        }
        Ok(operations)
    }

    /// Returns the attribute's new value, which is null if it is removed.
    pub(super) fn new_value(&self) -> &Value {
        if self.op == Op::Remove {
            &Value::Null
        } else {
            &self.value
        }
    }

    /// Returns the new value of a required string attribute, which cannot be removed (RFC 7644, section 3.5.2.2).
    pub(super) fn required_text(&self, name: &str) -> ScimResult<String> {
        if self.op == Op::Remove {
            let detail = format!("`{name}` is required and cannot be removed");
            return Err(ScimError::bad_request("mutability", detail));
        }
        required_text(name, &self.value)
    }

    /// Returns the filter in the path, if it has one.
    pub(super) fn filter(&self) -> ScimResult<Option<Filter>> {
        if !self.path.contains('[') {
            return Ok(None);
        }
        let unsupported = || ScimError::bad_request("invalidPath", "a path supports only one equality filter");
        Filter::in_path(&self.path).map(Some).ok_or_else(unsupported)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn filters_compare_names_without_case_and_ids_with_it() {
        let group = json!({"id": "g", "displayName": "Sales and Billing", "members": [{"value": "1"}]});
        let matches = |filter: &str| Some(Filter::parse_all(filter)?.iter().all(|one| one.matches(&group)));
        assert_eq!(matches(r#"displayName Eq "sales and billing""#), Some(true));
        assert_eq!(matches(r#"id eq "G""#), Some(false));
        assert_eq!(matches(r#"id eq "g" and members[value eq "1"]"#), Some(true));
        assert_eq!(matches(r#"id eq "g" and members eq "2""#), Some(false));
        assert_eq!(matches("displayName sw Sales"), None);
    }
}

//! Agent provisioning with SCIM 2.0 (RFC 7643 and RFC 7644).
//!
//! An identity provider creates, renames, disables and deletes a tenant's agents through `/scim/v2/{tenant}/Users`. A
//! disabled agent's requests are rejected, and their WebSocket connections close immediately. Their conversations are
//! handled as after a lost connection.
//!
//! Only `userName`, `active` and `externalId` are stored, and other attributes are ignored. Other agent settings, such
//! as queues and skills, are not managed through SCIM.

use axum::Router;
use axum::extract::{Path, Query as UrlQuery, Request, State};
use axum::http::{HeaderMap, StatusCode, header};
use axum::middleware::{Next, from_fn_with_state};
use axum::response::{IntoResponse, Response};
use axum::routing::{get, post};
use engine::AppState;
use engine::http::caller::bearer;
use engine::query::{self, AgentRecord, Query};
use engine::service::auth::AdminKeys;
use engine::service::reads::routing_config;
use engine::service::request_key::RequestKey;
use policy::settings::AgentBody;
use protocol::access::Identity;
use protocol::limits::PAGE_MAX;
use routing::command::Command;
use routing::ids::{AgentId, TenantId};
use routing::settings::AgentSettings;
use runtime::config::AdminKey;
use runtime::limits::REQUEST_MAX_BYTES;
use runtime::metrics;
use runtime::problem::Problem;
use serde::Deserialize;
use serde_json::{Value, json};

use crate::oidc::OidcClient;

const USER_SCHEMA: &str = "urn:ietf:params:scim:schemas:core:2.0:User";
const LIST_SCHEMA: &str = "urn:ietf:params:scim:api:messages:2.0:ListResponse";
const ERROR_SCHEMA: &str = "urn:ietf:params:scim:api:messages:2.0:Error";
/// The maximum length of a SCIM `externalId`, in bytes. It is limited because every node keeps these IDs in memory.
const EXTERNAL_ID_MAX_BYTES: usize = 256;
const MEDIA_TYPE: &str = "application/scim+json";

/// Returns the router that serves the SCIM API at `/scim/v2/{tenant}` on the public listener.
pub fn router(state: AppState) -> Router {
    let routes = Router::new()
        .route("/ServiceProviderConfig", get(service_provider_config))
        .route("/ResourceTypes", get(types))
        .route("/ResourceTypes/User", get(user_type))
        .route("/Schemas", get(schemas))
        .route("/Schemas/{schema}", get(schema))
        .route("/.search", post(search))
        .route("/Users/.search", post(search))
        .route("/Users", get(list).post(create))
        .route("/Users/{user}", get(show).put(replace).patch(patch).delete(remove))
        .fallback(not_found)
        .layer(from_fn_with_state(state.clone(), authenticate))
        .layer(axum::extract::DefaultBodyLimit::max(REQUEST_MAX_BYTES));
    Router::new().nest("/scim/v2/{tenant}", routes).with_state(state)
}

/// A SCIM error response (RFC 7644, section 3.12).
struct ScimError {
    status: StatusCode,
    kind: Option<&'static str>,
    detail: String,
}

impl ScimError {
    fn new(status: StatusCode, kind: Option<&'static str>, detail: impl Into<String>) -> Self {
        let detail = detail.into();
        Self { status, kind, detail }
    }

    fn invalid(detail: impl Into<String>) -> Self {
        Self::new(StatusCode::BAD_REQUEST, Some("invalidValue"), detail)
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
        answer(self.status, &body)
    }
}

fn answer(status: StatusCode, body: &Value) -> Response {
    let headers = [(header::CONTENT_TYPE, MEDIA_TYPE), (header::CACHE_CONTROL, "no-store")];
    (status, headers, body.to_string()).into_response()
}

type ScimResult = Result<Response, ScimError>;

/// Checks the tenant's SCIM bearer token, and runs the request as an administrator of that tenant.
async fn authenticate(
    State(state): State<AppState>,
    Path(path): Path<Vec<(String, String)>>,
    mut request: Request,
    next: Next,
) -> Response {
    let tenant = path.iter().find(|(name, _)| name == "tenant");
    let tenant: Option<TenantId> = tenant.and_then(|(_, tenant)| tenant.parse().ok());
    let directory = state.backend.metadata();
    let login = tenant.and_then(|tenant| directory.logins.get(&tenant));
    let key = login.and_then(|login| login.scim_token.clone());
    // Reuse the comparison for admin API keys.
    let name = "provisioning".to_owned();
    let known = AdminKeys::new(&Vec::from_iter(key.map(|key| AdminKey { name, key })));
    let provisioning = known.check(
        &bearer(request.headers())
            .map(runtime::secrets::hash_token)
            .unwrap_or_default(),
    );
    match (tenant, provisioning) {
        (Some(tenant), Ok(name)) => {
            request.extensions_mut().insert(Identity::operator(tenant, name));
            next.run(request).await
        }
        _ => {
            metrics::auth_failure("provisioning");
            let detail = "the SCIM token is missing or invalid: send it as `Authorization: Bearer …`";
            ScimError::new(StatusCode::UNAUTHORIZED, None, detail).into_response()
        }
    }
}

async fn not_found() -> ScimError {
    ScimError::new(
        StatusCode::NOT_FOUND,
        None,
        "unknown SCIM endpoint: users are managed at /Users",
    )
}

type AuthenticatedIdentity = axum::Extension<Identity>;

fn location(state: &AppState, headers: &HeaderMap, tenant: TenantId) -> String {
    format!(
        "{}/scim/v2/{tenant}",
        state.extension::<OidcClient>().origin(headers).unwrap_or_default()
    )
}

async fn service_provider_config(
    State(state): State<AppState>,
    who: AuthenticatedIdentity,
    headers: HeaderMap,
) -> Response {
    let no = json!({"supported": false});
    let body = json!({
        "schemas": ["urn:ietf:params:scim:schemas:core:2.0:ServiceProviderConfig"],
        "patch": {"supported": true},
        "bulk": {"supported": false, "maxOperations": 0, "maxPayloadSize": 0},
        "filter": {"supported": true, "maxResults": PAGE_MAX},
        "changePassword": no, "sort": no, "etag": no,
        "authenticationSchemes": [{
            "type": "oauthbearertoken", "name": "SCIM token", "description": "The `scim_token` in the tenant's single sign-on configuration", "primary": true,
        }],
        "meta": {"resourceType": "ServiceProviderConfig", "location": format!("{}/ServiceProviderConfig", location(&state, &headers, who.tenant))},
    });
    answer(StatusCode::OK, &body)
}

fn user_resource_type(base: &str) -> Value {
    json!({
        "schemas": ["urn:ietf:params:scim:schemas:core:2.0:ResourceType"],
        "id": "User", "name": "User", "endpoint": "/Users", "description": "An agent", "schema": USER_SCHEMA,
        "meta": {"resourceType": "ResourceType", "location": format!("{base}/ResourceTypes/User")},
    })
}

fn user_schema(base: &str) -> Value {
    let attribute = |name: &str, kind: &str, required: bool, unique: &str, description: &str| {
        json!({
            "name": name, "type": kind, "multiValued": false, "required": required, "caseExact": true, "mutability": "readWrite",
            "returned": "default", "uniqueness": unique, "description": description,
        })
    };
    json!({
        "schemas": ["urn:ietf:params:scim:schemas:core:2.0:Schema"],
        "id": USER_SCHEMA, "name": "User", "description": "An agent of the tenant",
        "attributes": [
            attribute("userName", "string", true, "server", "The agent's name in the tenant"),
            attribute("active", "boolean", false, "none", "Whether the agent is enabled"),
        ],
        "meta": {"resourceType": "Schema", "location": format!("{base}/Schemas/{USER_SCHEMA}")},
    })
}

fn page(resources: &[Value], total: usize, start: usize) -> Response {
    let body = json!({
        "schemas": [LIST_SCHEMA], "totalResults": total, "startIndex": start, "itemsPerPage": resources.len(), "Resources": resources,
    });
    answer(StatusCode::OK, &body)
}

async fn types(State(state): State<AppState>, who: AuthenticatedIdentity, headers: HeaderMap) -> Response {
    page(&[user_resource_type(&location(&state, &headers, who.tenant))], 1, 1)
}

async fn user_type(State(state): State<AppState>, who: AuthenticatedIdentity, headers: HeaderMap) -> Response {
    answer(
        StatusCode::OK,
        &user_resource_type(&location(&state, &headers, who.tenant)),
    )
}

async fn schemas(State(state): State<AppState>, who: AuthenticatedIdentity, headers: HeaderMap) -> Response {
    page(&[user_schema(&location(&state, &headers, who.tenant))], 1, 1)
}

async fn schema(
    State(state): State<AppState>,
    who: AuthenticatedIdentity,
    Path((_, schema)): Path<(String, String)>,
    headers: HeaderMap,
) -> ScimResult {
    match schema == USER_SCHEMA {
        true => Ok(answer(
            StatusCode::OK,
            &user_schema(&location(&state, &headers, who.tenant)),
        )),
        false => Err(ScimError::new(
            StatusCode::NOT_FOUND,
            None,
            format!("the SCIM schema {schema} was not found"),
        )),
    }
}

/// The context of an authenticated SCIM request.
struct ScimContext {
    state: AppState,
    who: Identity,
    base: String,
}

impl ScimContext {
    fn new(state: AppState, who: AuthenticatedIdentity, headers: &HeaderMap) -> Self {
        let base = location(&state, headers, who.tenant);
        let axum::Extension(who) = who;
        Self { state, who, base }
    }

    fn user(&self, agent: AgentId, name: &str) -> Value {
        let directory = self.state.backend.metadata();
        let member = directory
            .staff
            .get(&(self.who.tenant, agent))
            .cloned()
            .unwrap_or_default();
        let mut user = json!({
            "schemas": [USER_SCHEMA], "id": agent, "userName": name, "active": !member.disabled,
            "meta": {"resourceType": "User", "location": format!("{}/Users/{agent}", self.base)},
        });
        if let Some(external_id) = member.external_id {
            user["externalId"] = external_id.into();
        }
        user
    }

    async fn found(
        &self,
        question: impl Query<Output = Option<AgentRecord>>,
    ) -> Result<Option<AgentRecord>, ScimError> {
        Ok(self.state.query(self.who.tenant, question).await?)
    }

    async fn list(&self, params: &ListParams, wanted: &AttributeSelection) -> ScimResult {
        let start = usize::try_from(params.start_index).unwrap_or(1).max(1);
        let found = match params.filter.as_deref().map(parse_filter) {
            None => {
                let (_, agents) = routing_config(&self.state, self.who.tenant).await?;
                agents
                    .into_iter()
                    .map(|(agent, settings)| (agent, settings.name))
                    .collect()
            }
            Some(Some((attribute, value))) => {
                let found = match attribute.as_str() {
                    "username" => self.found(query::AgentByName(value)).await?,
                    "id" => self.agent(&value).await.ok(),
                    "externalid" => self.called(&value).await?,
                    _ => None,
                };
                let found = found.map(|record| (record.agent, record.settings.name.clone()));
                Vec::from_iter(found)
            }
            Some(None) => {
                let detail = "unsupported filter: use a single equality comparison, such as `userName eq \"ann\"`";
                return Err(ScimError::new(StatusCode::BAD_REQUEST, Some("invalidFilter"), detail));
            }
        };
        let count = usize::try_from(params.count).unwrap_or(0).min(PAGE_MAX);
        let shown = found.iter().skip(start - 1).take(count);
        let users = shown.map(|(agent, name)| wanted.of(self.user(*agent, name)));
        Ok(page(&users.collect::<Vec<_>>(), found.len(), start))
    }

    /// Finds an agent by SCIM `externalId`, skipping deleted agents that had the same ID.
    async fn called(&self, external_id: &str) -> Result<Option<AgentRecord>, ScimError> {
        let directory = self.state.backend.metadata();
        for ((tenant, agent), member) in &directory.staff {
            if *tenant == self.who.tenant
                && member.external_id.as_deref() == Some(external_id)
                && let Some(record) = self.found(query::Agent(*agent)).await?
            {
                return Ok(Some(record));
            }
        }
        Ok(None)
    }

    async fn agent(&self, user: &str) -> Result<AgentRecord, ScimError> {
        let unknown = || ScimError::new(StatusCode::NOT_FOUND, None, format!("the user {user} was not found"));
        let agent = user.parse().map_err(|_| unknown())?;
        self.found(query::Agent(agent)).await?.ok_or_else(unknown)
    }

    /// Creates or updates an agent according to `wanted`, and responds with the SCIM user.
    async fn save(
        &self,
        agent: AgentId,
        settings: &AgentSettings,
        wanted: UserUpdate,
        status: StatusCode,
    ) -> ScimResult {
        let name = wanted.name.unwrap_or_else(|| settings.name.clone());
        let is_other = name != settings.name || status == StatusCode::CREATED;
        if is_other {
            let known = self.found(query::AgentByName(name.clone())).await?;
            if known.is_some_and(|other| other.agent != agent) {
                let detail = format!("a user named {name} already exists");
                return Err(ScimError::new(StatusCode::CONFLICT, Some("uniqueness"), detail));
            }
        }
        // Store the disabled flag first, so that an inactive user is never enabled, even briefly.
        if wanted.active.is_some() || wanted.external_id.is_some() {
            let disabled = wanted.active.map(|active| !active);
            let member = (self.who.tenant, agent);
            if let Some(disabled) = disabled {
                self.state.audit_agent_access(&self.who, agent, disabled).await?;
            }
            self.state.update_member(member, disabled, wanted.external_id).await?;
        }
        if is_other {
            let name = name.clone();
            let settings = AgentSettings {
                name,
                ..settings.clone()
            };
            let put = Command::PutAgent { agent, settings };
            let _done = self.state.submit(&self.who, RequestKey::own(), put).await?;
        }
        let user = self.user(agent, &name);
        let mut answer = answer(status, &user);
        if let Some(location) = user["meta"]["location"]
            .as_str()
            .and_then(|location| location.parse().ok())
        {
            answer.headers_mut().insert(header::LOCATION, location);
        }
        Ok(answer)
    }
}

/// Normalizes an attribute name by removing the optional schema prefix and converting it to lowercase.
fn normalize_attribute(attribute: &str) -> String {
    let attribute = attribute.trim();
    let plain = attribute.strip_prefix(USER_SCHEMA).unwrap_or(attribute);
    plain.trim_start_matches(':').to_ascii_lowercase()
}

/// The requested changes to a SCIM user. Fields that are `None` remain unchanged.
#[derive(Debug, Default, PartialEq, Eq)]
struct UserUpdate {
    name: Option<String>,
    active: Option<bool>,
    /// The new `externalId`. `Some(None)` removes it.
    external_id: Option<Option<String>>,
}

impl UserUpdate {
    /// Applies one attribute to the update. `active` may be a string, because some providers encode booleans that way.
    fn take(&mut self, attribute: &str, value: &Value) -> Result<(), ScimError> {
        match normalize_attribute(attribute).as_str() {
            "username" => match value.as_str().filter(|name| !name.is_empty()) {
                Some(name) => self.name = Some(name.to_owned()),
                None => return Err(ScimError::invalid("`userName` must be a non-empty string")),
            },
            "active" => {
                let text = value.as_str().map(str::to_ascii_lowercase);
                let said = text.as_deref().and_then(|text| text.parse().ok());
                let active = value.as_bool().or(said);
                self.active = Some(active.ok_or_else(|| ScimError::invalid("`active` must be true or false"))?);
            }
            "externalid" => match value.as_str() {
                Some(id) if id.len() > EXTERNAL_ID_MAX_BYTES => {
                    return Err(ScimError::invalid(format!(
                        "`externalId` must be at most {EXTERNAL_ID_MAX_BYTES} bytes"
                    )));
                }
                id => self.external_id = Some(id.map(str::to_owned)),
            },
            _ => {}
        }
        Ok(())
    }

    fn whole(body: &Value) -> Result<Self, ScimError> {
        let Some(attributes) = body.as_object() else {
            return Err(ScimError::new(
                StatusCode::BAD_REQUEST,
                Some("invalidSyntax"),
                "the SCIM user resource must be a JSON object",
            ));
        };
        let mut wanted = Self::default();
        for (attribute, value) in attributes {
            wanted.take(attribute, value)?;
        }
        match wanted.name {
            Some(_) => Ok(wanted),
            None => Err(ScimError::invalid("`userName` is required")),
        }
    }

    /// Parses the operations of a SCIM `PATCH` request. If an operation has no `path`, its value is an object with the
    /// user attributes to set.
    fn patch(body: &Value) -> Result<Self, ScimError> {
        let key = |name: &str| {
            let fields = body.as_object().into_iter().flatten();
            fields
                .into_iter()
                .find(|(key, _)| key.eq_ignore_ascii_case(name))
                .map(|(_, value)| value)
        };
        let operations = key("operations").and_then(Value::as_array);
        let operations = operations.ok_or_else(|| ScimError::invalid("`Operations` must be an array"))?;
        let mut wanted = Self::default();
        for operation in operations {
            let word = operation["op"].as_str().unwrap_or_default().to_ascii_lowercase();
            match (word.as_str(), operation["path"].as_str()) {
                ("add" | "replace", Some(path)) => wanted.take(path, &operation["value"])?,
                ("add" | "replace", None) => {
                    for (attribute, value) in operation["value"].as_object().into_iter().flatten() {
                        wanted.take(attribute, value)?;
                    }
                }
                ("remove", Some(path)) if path.eq_ignore_ascii_case("username") => {
                    let detail = "`userName` is required and cannot be removed";
                    return Err(ScimError::new(StatusCode::BAD_REQUEST, Some("mutability"), detail));
                }
                ("remove", Some(path)) if path.eq_ignore_ascii_case("externalid") => wanted.external_id = Some(None),
                ("remove", Some(path)) if path.eq_ignore_ascii_case("active") => wanted.active = Some(true),
                ("remove", Some(_)) => {}
                ("remove", None) => {
                    return Err(ScimError::new(
                        StatusCode::BAD_REQUEST,
                        Some("noTarget"),
                        "a `remove` operation requires a `path`",
                    ));
                }
                _ => {
                    return Err(ScimError::new(
                        StatusCode::BAD_REQUEST,
                        Some("invalidSyntax"),
                        "`op` must be `add`, `replace` or `remove`",
                    ));
                }
            }
        }
        Ok(wanted)
    }
}

/// The comma-separated attributes to include in or exclude from a response. `id` and `schemas` are always included.
#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct AttributeSelection {
    attributes: Option<String>,
    excluded_attributes: Option<String>,
}

impl AttributeSelection {
    fn of(&self, mut user: Value) -> Value {
        let names = |list: &Option<String>| -> Option<Vec<String>> {
            Some(list.as_ref()?.split(',').map(normalize_attribute).collect())
        };
        let (wanted, unwanted) = (names(&self.attributes), names(&self.excluded_attributes));
        if let Some(fields) = user.as_object_mut() {
            fields.retain(|name, _| {
                let name = name.to_ascii_lowercase();
                let is_wanted = wanted.as_ref().is_none_or(|names| names.contains(&name));
                let is_unwanted = unwanted.as_ref().is_some_and(|names| names.contains(&name));
                ["id", "schemas"].contains(&name.as_str()) || (is_wanted && !is_unwanted)
            });
        }
        user
    }
}

#[derive(Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct ListParams {
    start_index: i64,
    count: i64,
    filter: Option<String>,
}

impl Default for ListParams {
    fn default() -> Self {
        Self {
            start_index: 1,
            count: 100,
            filter: None,
        }
    }
}

/// Parses a SCIM filter such as `userName eq "ann"` into the lowercase attribute name and the value.
///
/// Only the `eq` operator is supported. Identity providers use it to look up a user before creating one.
fn parse_filter(filter: &str) -> Option<(String, String)> {
    let (attribute, rest) = filter.trim().split_once(' ')?;
    let (operator, value) = rest.trim().split_once(' ')?;
    let value: String = serde_json::from_str(value.trim()).ok()?;
    operator
        .eq_ignore_ascii_case("eq")
        .then(|| (attribute.to_ascii_lowercase(), value))
}

async fn list(
    State(state): State<AppState>,
    who: AuthenticatedIdentity,
    UrlQuery(query): UrlQuery<ListParams>,
    UrlQuery(params): UrlQuery<AttributeSelection>,
    headers: HeaderMap,
) -> ScimResult {
    ScimContext::new(state, who, &headers).list(&query, &params).await
}

/// Searches for SCIM users, taking the parameters from the request body. This keeps long or sensitive filters out of
/// the URL.
async fn search(
    State(state): State<AppState>,
    who: AuthenticatedIdentity,
    headers: HeaderMap,
    body: String,
) -> ScimResult {
    let mut body = read(&body)?;
    for list in ["attributes", "excludedAttributes"] {
        let names = body[list]
            .as_array()
            .map(|names| names.iter().filter_map(Value::as_str).collect::<Vec<_>>().join(","));
        if let Some(names) = names {
            body[list] = names.into();
        }
    }
    let unreadable = |error: serde_json::Error| ScimError::invalid(error.to_string());
    let asked = serde_json::from_value(body.clone()).map_err(unreadable)?;
    let wanted = serde_json::from_value(body).map_err(unreadable)?;
    ScimContext::new(state, who, &headers).list(&asked, &wanted).await
}

async fn show(
    State(state): State<AppState>,
    who: AuthenticatedIdentity,
    Path((_, user)): Path<(String, String)>,
    UrlQuery(params): UrlQuery<AttributeSelection>,
    headers: HeaderMap,
) -> ScimResult {
    let desk = ScimContext::new(state, who, &headers);
    let record = desk.agent(&user).await?;
    Ok(answer(
        StatusCode::OK,
        &params.of(desk.user(record.agent, &record.settings.name)),
    ))
}

/// Parses a request body as JSON, regardless of its `Content-Type`.
fn read(body: &str) -> Result<Value, ScimError> {
    let malformed =
        |error: serde_json::Error| ScimError::new(StatusCode::BAD_REQUEST, Some("invalidSyntax"), error.to_string());
    serde_json::from_str(body).map_err(malformed)
}

async fn create(
    State(state): State<AppState>,
    who: AuthenticatedIdentity,
    headers: HeaderMap,
    body: String,
) -> ScimResult {
    let wanted = UserUpdate::whole(&read(&body)?)?;
    let agent = AgentId(uuid::Uuid::now_v7().as_u128());
    let desk = ScimContext::new(state, who, &headers);
    desk.save(agent, &AgentBody::default().into(), wanted, StatusCode::CREATED)
        .await
}

async fn replace(
    State(state): State<AppState>,
    who: AuthenticatedIdentity,
    Path((_, user)): Path<(String, String)>,
    headers: HeaderMap,
    body: String,
) -> ScimResult {
    let desk = ScimContext::new(state, who, &headers);
    let record = desk.agent(&user).await?;
    let mut wanted = UserUpdate::whole(&read(&body)?)?;
    // `PUT` resets omitted attributes to their defaults.
    wanted.active = wanted.active.or(Some(true));
    wanted.external_id = wanted.external_id.or(Some(None));
    desk.save(record.agent, &record.settings, wanted, StatusCode::OK).await
}

async fn patch(
    State(state): State<AppState>,
    who: AuthenticatedIdentity,
    Path((_, user)): Path<(String, String)>,
    headers: HeaderMap,
    body: String,
) -> ScimResult {
    let desk = ScimContext::new(state, who, &headers);
    let record = desk.agent(&user).await?;
    let wanted = UserUpdate::patch(&read(&body)?)?;
    desk.save(record.agent, &record.settings, wanted, StatusCode::OK).await
}

/// Disables and then deletes an agent. An agent who still has conversations is only disabled, and the response is 409
/// so that the identity provider retries later.
async fn remove(
    State(state): State<AppState>,
    who: AuthenticatedIdentity,
    Path((_, user)): Path<(String, String)>,
    headers: HeaderMap,
) -> ScimResult {
    let desk = ScimContext::new(state, who, &headers);
    let AgentRecord { agent, .. } = desk.agent(&user).await?;
    let member = (desk.who.tenant, agent);
    desk.state.audit_agent_access(&desk.who, agent, true).await?;
    desk.state.update_member(member, Some(true), None).await?;
    if let Err(problem) = desk.state.remove_agent(&desk.who, RequestKey::own(), agent).await {
        let refusal = ScimError::from(problem);
        if !refusal.status.is_client_error() || refusal.status == StatusCode::TOO_MANY_REQUESTS {
            return Err(refusal);
        }
        let detail = format!("the user is disabled but cannot be deleted yet: {}", refusal.detail);
        return Err(ScimError::new(StatusCode::CONFLICT, None, detail));
    }
    Ok(StatusCode::NO_CONTENT.into_response())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn patch_accepts_provider_variations() {
        let patch = |body: Value| UserUpdate::patch(&body).ok();
        let disabled = Some(UserUpdate {
            active: Some(false),
            ..UserUpdate::default()
        });
        // The standard form, then Entra ID's, then Okta's.
        assert_eq!(
            patch(json!({"Operations": [{"op": "replace", "path": "active", "value": false}]})),
            disabled
        );
        assert_eq!(
            patch(json!({"Operations": [{"op": "Replace", "path": "active", "value": "False"}]})),
            disabled
        );
        assert_eq!(
            patch(json!({"Operations": [{"op": "replace", "value": {"active": false}}]})),
            disabled
        );
        let more =
            json!({"operations": [{"op": "Add", "path": "emails[type eq \"work\"].value", "value": "ann@shop"}]});
        assert_eq!(patch(more), Some(UserUpdate::default()));
        assert_eq!(
            patch(json!({"Operations": [{"op": "replace", "path": "active", "value": "perhaps"}]})),
            None
        );
        assert_eq!(
            patch(json!({"Operations": [{"op": "remove", "path": "userName"}]})),
            None
        );
    }

    #[test]
    fn equality_filters_are_parsed() {
        let is = |attribute: &str, value: &str| Some((attribute.to_owned(), value.to_owned()));
        assert_eq!(parse_filter(r#"userName eq "ann""#), is("username", "ann"));
        assert_eq!(parse_filter(r#"userName Eq "a \"b\" c""#), is("username", r#"a "b" c"#));
        assert_eq!(parse_filter("userName sw ann"), None);
    }
}

//! Resources: what a tenant sets beside its routing. The routes are the same for all kinds (`node/policy/src/resources`); the API's
//! description has them once for each, with its own type ([`per_kind`]).

use axum::extract::State;
use axum::http::{HeaderMap, HeaderName, header};
use engine::http::caller::Administrator;
use engine::http::input::{JsonBody, PathParams, QueryParams, RawJsonBody, if_match, page_limit};
use engine::query::{self, is_full};
use engine::service::receipt::ReceiptBody;
use engine::service::request_key::RequestKey;
use engine::{AppState, Reply};
use policy::resources::{ChannelAccount, KINDS, Kind, Resource};
use policy::schema_reader::{NoNames, ValidationError, json_tree};
use policy::toml_input::Item;
use protocol::limits::PAGE_MAX;
use routing::command::Command;
use routing::ids::TenantId;
use routing::resources::{ResourceChange, ResourceContent, ResourceId, ResourceVersion};
use runtime::limits::TENANT_MAX_BYTES;
use runtime::problem::Problem;
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value, json};
use utoipa::{IntoParams, ToSchema};
use utoipa_axum::router::OpenApiRouter;
use utoipa_axum::routes;

use crate::policy_versions::author_name;

/// The routes of this file.
pub fn routes() -> OpenApiRouter<AppState> {
    OpenApiRouter::new()
        .routes(routes!(change))
        .routes(routes!(list))
        .routes(routes!(get, put, remove))
        .routes(routes!(versions))
}

/// What a resource says, by the schema of its kind.
#[derive(Debug, Serialize, Deserialize, ToSchema)]
#[serde(transparent)]
#[schema(value_type = Object)]
pub struct AnyResource(pub Value);

/// A resource in one of its versions.
#[derive(Debug, Serialize, ToSchema)]
pub struct AnyResourceVersion {
    /// Its name.
    pub name: String,
    /// Give this in `If-Match` when it is changed. It grows with each change of any resource of the tenant.
    pub version: u64,
    /// Since when.
    pub at_ms: u64,
    /// Who changed it: `admin NAME`, or an agent's id.
    pub by: String,
    /// What for.
    pub note: String,
    /// What it says; `null`: it was removed.
    pub resource: Option<AnyResource>,
}

/// Resources of one kind.
#[derive(Debug, Serialize, ToSchema)]
pub struct AnyResourcePage {
    /// By name.
    pub resources: Vec<AnyResourceVersion>,
    /// `cursor` of the next page, if there may be one.
    pub next_cursor: Option<String>,
}

/// All that a resource has said.
#[derive(Debug, Serialize, ToSchema)]
pub struct AnyResourceHistory {
    /// Oldest first.
    pub versions: Vec<AnyResourceVersion>,
    /// `cursor` of the next page, if there may be one.
    pub next_cursor: Option<u64>,
}

/// Which page.
#[derive(Debug, Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
#[serde(deny_unknown_fields)]
pub struct ResourcesAsked {
    /// `next_cursor` of the page before.
    pub cursor: Option<String>,
    /// Rows, 1–500; 100 unless given.
    #[param(minimum = 1, maximum = 500)]
    pub limit: Option<usize>,
}

/// Which versions.
#[derive(Debug, Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
#[serde(deny_unknown_fields)]
pub struct VersionListParams {
    /// `next_cursor` of the page before.
    #[serde(default, deserialize_with = "engine::http::input::optional_integer")]
    pub cursor: Option<u64>,
    /// Rows, 1–500; 100 unless given.
    #[param(minimum = 1, maximum = 500)]
    pub limit: Option<usize>,
}

/// Which version.
#[derive(Debug, Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
#[serde(deny_unknown_fields)]
pub struct VersionParams {
    /// As it was then; as it is, unless given.
    #[serde(default, deserialize_with = "engine::http::input::optional_integer")]
    pub version: Option<u64>,
}

/// How a resource is changed.
#[derive(Debug, Default, Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
#[serde(deny_unknown_fields, default)]
pub struct ChangeNoteParams {
    /// What the change is for, at most 512 bytes.
    pub note: String,
}

/// A change of one resource among several.
#[derive(Debug, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct ResourceChangeBody {
    /// Its kind.
    #[schema(example = "canned_response")]
    pub kind: String,
    /// Its name.
    #[schema(min_length = 1, max_length = 64)]
    pub name: String,
    /// Refused (`stale_version`) when it has another version; 0: when it is there.
    pub expected_version: Option<u64>,
    /// What it says from now on, by the schema of its kind; without it, the resource is removed.
    pub resource: Option<AnyResource>,
}

/// Resources that change together.
#[derive(Debug, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct ResourceChanges {
    /// All of them are done, or none.
    #[schema(min_items = 1, max_items = 1000)]
    pub changes: Vec<ResourceChangeBody>,
    /// What they are for.
    #[serde(default)]
    #[schema(max_length = 512)]
    pub note: String,
}

impl From<ResourceVersion> for AnyResourceVersion {
    fn from(from: ResourceVersion) -> Self {
        let hidden = Kind::named(&from.resource.kind).map_or(&[][..], |kind| kind.hidden);
        let said = |body: std::sync::Arc<str>| {
            let mut said: Value = serde_json::from_str(&body).unwrap_or_default();
            if let Value::Object(fields) = &mut said {
                fields.retain(|name, _| !hidden.contains(&name.as_str()));
            }
            said
        };
        Self {
            name: from.resource.name,
            version: from.version,
            at_ms: from.at_ms,
            by: author_name(from.by),
            note: from.note,
            resource: from.body.map(said).map(AnyResource),
        }
    }
}

fn find_kind(kind: &str) -> Result<Kind, Problem> {
    known_of(kind, |_| true)
}

/// One of those kinds that `is_theirs` is true of; for the caller there are no others.
pub(crate) fn known_of(kind: &str, is_theirs: fn(&Kind) -> bool) -> Result<Kind, Problem> {
    Kind::named(kind).filter(is_theirs).ok_or_else(|| {
        let words: Vec<_> = KINDS
            .iter()
            .filter(|kind| is_theirs(kind))
            .map(|kind| kind.word)
            .collect();
        let advice = policy::renames::hint(kind, words.iter().copied());
        let advice = advice.unwrap_or_else(|| format!("there are {}", words.join(", ")));
        Problem::not_found(
            "unknown_kind",
            format!("there are no resources of the kind `{kind}`; {advice}"),
        )
    })
}

/// A page of the resources of a kind.
pub(crate) async fn page(
    state: &AppState,
    tenant: TenantId,
    kind: String,
    wanted: ResourcesAsked,
) -> Reply<AnyResourcePage> {
    find_kind(&kind)?;
    let limit = page_limit(wanted.limit, PAGE_MAX)?;
    let after = wanted.cursor.unwrap_or_default();
    let resources = state.query(tenant, query::Resources { kind, after, limit }).await?;
    let next = resources.last().filter(|_| is_full(&resources, limit));
    Ok(axum::Json(AnyResourcePage {
        next_cursor: next.map(|last| last.resource.name.clone()),
        resources: resources.into_iter().map(Into::into).collect(),
    }))
}

/// Resources of a kind, by name.
#[utoipa::path(
    get, path = "/v1/admin/tenants/{tenant}/resources/{kind}", tag = "resources",
    params(("tenant" = String, Path, description = "`ten_…`"), ("kind" = String, Path, description = "`canned_response`, …"), ResourcesAsked),
    responses((status = 200, body = AnyResourcePage))
)]
pub async fn list(
    State(state): State<AppState>,
    _: Administrator,
    PathParams((tenant, kind)): PathParams<(TenantId, String)>,
    QueryParams(wanted): QueryParams<ResourcesAsked>,
) -> Reply<AnyResourcePage> {
    page(&state, tenant, kind, wanted).await
}

/// One resource. Its version is in `ETag`, too.
#[utoipa::path(
    get, path = "/v1/admin/tenants/{tenant}/resources/{kind}/{name}", tag = "resources",
    params(
        ("tenant" = String, Path, description = "`ten_…`"), ("kind" = String, Path, description = "`canned_response`, …"),
        ("name" = String, Path, description = "Its name"), VersionParams
    ),
    responses((status = 200, body = AnyResourceVersion))
)]
pub async fn get(
    State(state): State<AppState>,
    _: Administrator,
    PathParams((tenant, kind, name)): PathParams<(TenantId, String, String)>,
    QueryParams(VersionParams { version }): QueryParams<VersionParams>,
) -> Result<([(HeaderName, String); 1], axum::Json<AnyResourceVersion>), Problem> {
    find_kind(&kind)?;
    let resource = ResourceId { kind, name };
    let unknown = match version {
        Some(version) => Problem::not_found("unknown_version", format!("{resource} has had no version {version}")),
        None => Problem::not_found("unknown_resource", format!("there is no {resource}")),
    };
    let found = state.query(tenant, query::Resource { id: resource, version }).await?;
    let shown: AnyResourceVersion = found.ok_or(unknown)?.into();
    let tag = format!("\"{}\"", shown.version);
    Ok(([(header::ETAG, tag)], axum::Json(shown)))
}

/// All that a resource has said, oldest first; also of one that was removed. To go back to a version, put it again.
#[utoipa::path(
    get, path = "/v1/admin/tenants/{tenant}/resources/{kind}/{name}/versions", tag = "resources",
    params(
        ("tenant" = String, Path, description = "`ten_…`"), ("kind" = String, Path, description = "`canned_response`, …"),
        ("name" = String, Path, description = "Its name"), VersionListParams
    ),
    responses((status = 200, body = AnyResourceHistory))
)]
pub async fn versions(
    State(state): State<AppState>,
    _: Administrator,
    PathParams((tenant, kind, name)): PathParams<(TenantId, String, String)>,
    QueryParams(wanted): QueryParams<VersionListParams>,
) -> Reply<AnyResourceHistory> {
    find_kind(&kind)?;
    let limit = page_limit(wanted.limit, PAGE_MAX)?;
    let question = query::ResourceVersions {
        id: ResourceId { kind, name },
        after: wanted.cursor.unwrap_or(0),
        limit,
    };
    let versions = state.query(tenant, question).await?;
    let next = versions.last().filter(|_| is_full(&versions, limit));
    Ok(axum::Json(AnyResourceHistory {
        next_cursor: next.map(|last| last.version),
        versions: versions.into_iter().map(Into::into).collect(),
    }))
}

/// What a tree says; faults are told with their place below `at`.
fn read(state: &AppState, kind: Kind, tree: &Item, at: &str) -> Result<ResourceContent, Problem> {
    let mut faults = Vec::new();
    let said = kind.read(tree, &NoNames, &mut faults);
    let placed = |fault: ValidationError| ValidationError {
        path: format!("{at}{}", fault.path),
        ..fault
    };
    let content = said.ok_or_else(|| faults.into_iter().map(placed).collect::<Problem>())?;
    if kind.word == ChannelAccount::KIND {
        // The schema cannot check a driver's options: only the server knows its drivers.
        let account: ChannelAccount = serde_json::from_str(&content.body).map_err(|_| Problem::internal())?;
        state.channel_drivers().validate(&account, at)?;
    }
    Ok(content)
}

async fn save(
    state: &AppState,
    (admin, tenant): (Administrator, TenantId),
    key: RequestKey,
    changes: Vec<ResourceChange>,
    note: String,
) -> Reply<ReceiptBody> {
    let identity = admin.within(tenant);
    let by = identity.principal();
    state
        .submit(&identity, key, Command::ChangeResources { changes, by, note })
        .await
}

/// Makes a resource, or replaces it. Refused (`stale_version`) when `If-Match` names another version than it has; `If-None-Match: *`
/// only makes it.
#[utoipa::path(
    put, path = "/v1/admin/tenants/{tenant}/resources/{kind}/{name}", tag = "resources", request_body = AnyResource,
    params(
        ("tenant" = String, Path, description = "`ten_…`"), ("kind" = String, Path, description = "`canned_response`, …"),
        ("name" = String, Path, description = "Its name"), ChangeNoteParams
    ),
    responses((status = 200, body = ReceiptBody))
)]
pub async fn put(
    State(state): State<AppState>,
    admin: Administrator,
    PathParams((tenant, kind, name)): PathParams<(TenantId, String, String)>,
    QueryParams(ChangeNoteParams { note }): QueryParams<ChangeNoteParams>,
    headers: HeaderMap,
    key: RequestKey,
    RawJsonBody(tree): RawJsonBody,
) -> Reply<ReceiptBody> {
    let content = Some(read(&state, find_kind(&kind)?, &tree, "")?);
    let only_new = headers.get(header::IF_NONE_MATCH).is_some_and(|value| value == "*");
    let change = ResourceChange {
        resource: ResourceId { kind, name },
        expected: if only_new { Some(0) } else { if_match(&headers)? },
        content,
    };
    save(&state, (admin, tenant), key, vec![change], note).await
}

/// Removes a resource that no other names. What it said stays among its versions.
#[utoipa::path(
    delete, path = "/v1/admin/tenants/{tenant}/resources/{kind}/{name}", tag = "resources",
    params(
        ("tenant" = String, Path, description = "`ten_…`"), ("kind" = String, Path, description = "`canned_response`, …"),
        ("name" = String, Path, description = "Its name"), ChangeNoteParams
    ),
    responses((status = 200, body = ReceiptBody))
)]
pub async fn remove(
    State(state): State<AppState>,
    admin: Administrator,
    PathParams((tenant, kind, name)): PathParams<(TenantId, String, String)>,
    QueryParams(ChangeNoteParams { note }): QueryParams<ChangeNoteParams>,
    headers: HeaderMap,
    key: RequestKey,
) -> Reply<ReceiptBody> {
    find_kind(&kind)?;
    let change = ResourceChange {
        resource: ResourceId { kind, name },
        expected: if_match(&headers)?,
        content: None,
    };
    save(&state, (admin, tenant), key, vec![change], note).await
}

/// Changes resources of any kinds at one index of the log: all of them, or none.
#[utoipa::path(
    post, path = "/v1/admin/tenants/{tenant}/resources", tag = "resources", request_body = ResourceChanges,
    params(("tenant" = String, Path, description = "`ten_…`")),
    responses((status = 200, body = ReceiptBody))
)]
pub async fn change(
    State(state): State<AppState>,
    admin: Administrator,
    PathParams(tenant): PathParams<TenantId>,
    key: RequestKey,
    JsonBody(body): JsonBody<ResourceChanges, TENANT_MAX_BYTES>,
) -> Reply<ReceiptBody> {
    let change = |(at, change): (usize, ResourceChangeBody)| {
        let kind = find_kind(&change.kind).map_err(|problem| problem.at(format!("/changes/{at}/kind")))?;
        let content = change.resource.map(|AnyResource(said)| {
            let tree = json_tree(said.to_string().as_bytes()).map_err(|_| Problem::internal())?;
            read(&state, kind, &tree, &format!("/changes/{at}/resource"))
        });
        Ok::<_, Problem>(ResourceChange {
            resource: ResourceId {
                kind: change.kind,
                name: change.name,
            },
            expected: change.expected_version,
            content: content.transpose()?,
        })
    };
    let changes = body.changes.into_iter().enumerate().map(change);
    let changes = changes.collect::<Result<_, _>>()?;
    save(&state, (admin, tenant), key, changes, body.note).await
}

/// Puts each kind's own routes into the API's description, in the place of those for any.
pub(crate) fn per_kind(mut description: Value) -> Value {
    const ANY: &str = "#/components/schemas/AnyResource";
    let Value::Object(all) = description["paths"].take() else {
        return description;
    };
    let is_any = |path: &str| path.starts_with("/v1/admin/") && path.contains("/resources/{kind}");
    let (paths, others): (Map<_, _>, Map<_, _>) = all.into_iter().partition(|(path, _)| is_any(path));
    description["paths"] = others.into();
    let schemas = &description["components"]["schemas"];
    let schemas = schemas.as_object().into_iter().flatten();
    let schemas: Vec<(String, Value)> = schemas
        .filter(|(name, _)| name.starts_with("AnyResource") && *name != "AnyResource")
        .map(|(name, schema)| (name.clone(), schema.clone()))
        .collect();
    for kind in KINDS {
        let name = (kind.type_name)();
        let own = |part: &Value| -> Value {
            let text = part.to_string().replace(ANY, &format!("#/components/schemas/{name}"));
            serde_json::from_str(&text).unwrap_or_default()
        };
        for (path, item) in &paths {
            let mut item = own(item);
            for operation in item.as_object_mut().into_iter().flat_map(Map::values_mut) {
                let id = operation["operationId"].as_str().unwrap_or_default();
                operation["operationId"] = json!(id.replace("_kind", &format!("_{}", kind.word)));
                if let Some(parameters) = operation["parameters"].as_array_mut() {
                    parameters.retain(|parameter| parameter["name"] != "kind");
                }
            }
            description["paths"][path.replace("{kind}", kind.word)] = item;
        }
        let mut of_type = Vec::new();
        (kind.schemas)(&mut of_type);
        let of_type = of_type.into_iter().map(|(name, schema)| (name, json!(schema)));
        let made = schemas
            .iter()
            .map(|(any, schema)| (any.replace("AnyResource", &name), own(schema)));
        for (name, schema) in of_type.chain(made.collect::<Vec<_>>()) {
            description["components"]["schemas"][name] = schema;
        }
    }
    description
}

//! Admin routes that manage configuration resources, such as canned responses and webhooks.
//!
//! Every resource kind in `policy::resources` uses the same generic handlers. For the OpenAPI document, `per_kind`
//! expands the generic routes into typed routes for each kind.

use axum::extract::State;
use axum::http::{HeaderMap, HeaderName, header};
use engine::http::caller::Administrator;
use engine::http::input::{JsonBody, PathParams, QueryParams, RawJsonBody, if_match, page_limit};
use engine::http::routes::PERMISSION_EXTENSION;
use engine::query::{self, is_full};
use engine::service::receipt::ReceiptBody;
use engine::service::request_key::RequestKey;
use engine::service::{display_names, resource_checks};
use engine::{AppState, Reply, routes};
use policy::resources::{ChannelAccount, DisplayName, KINDS, Kind, Resource};
use policy::schema_reader::{NoNames, ValidationError, json_tree};
use policy::toml_input::Item;
use protocol::limits::PAGE_MAX;
use routing::command::Command;
use routing::ids::TenantId;
use routing::settings::resources::{ResourceChange, ResourceContent, ResourceId, ResourceVersion};
use runtime::limits::TENANT_MAX_BYTES;
use runtime::problem::Problem;
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value, json};
use utoipa::openapi::{RefOr, Schema};
use utoipa::{IntoParams, ToSchema};
use utoipa_axum::router::OpenApiRouter;

use crate::access::resource_requirement;
use crate::policy_versions::author_name;

/// Returns the admin routes that manage configuration resources.
pub fn routes() -> OpenApiRouter<AppState> {
    OpenApiRouter::new()
        .routes(routes!(change))
        .routes(routes!(list))
        .routes(routes!(get, put, remove))
        .routes(routes!(versions))
}

/// The contents of a configuration resource. The schema depends on the resource's kind.
#[derive(Debug, Serialize, Deserialize, ToSchema)]
#[serde(transparent)]
#[schema(value_type = Object)]
pub struct AnyResource(pub Value);

/// A version of a configuration resource.
#[derive(Debug, Serialize, ToSchema)]
pub struct AnyResourceVersion {
    /// The name of the resource, which is unique within its kind.
    pub name: String,
    /// The text to show in place of `name`, if the resource has a `display_name` resource. Histories and change lists
    /// omit it, because it has versions of its own.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub display_name: Option<String>,
    /// The version number. Send it in `If-Match` to avoid overwriting a concurrent change. A resource's version numbers
    /// can have gaps, because all of a tenant's resources share one counter.
    pub version: u64,
    /// The time at which this version was saved, in Unix milliseconds.
    pub at_ms: u64,
    /// The author of this version: either an agent ID, or `admin` followed by the name of an API key.
    pub by: String,
    /// The reason that the author gave for the change.
    pub note: String,
    /// The contents of the resource, or `null` if this version deleted it.
    pub resource: Option<AnyResource>,
}

/// A page of configuration resources of one kind.
#[derive(Debug, Serialize, ToSchema)]
pub struct AnyResourcePage {
    /// The resources, ordered by name.
    pub resources: Vec<AnyResourceVersion>,
    /// The value to pass as `cursor` to get the next page, or `null` if there are no more results.
    pub next_cursor: Option<String>,
}

/// A page of a configuration resource's version history.
#[derive(Debug, Serialize, ToSchema)]
pub struct AnyResourceHistory {
    /// The versions, oldest first.
    pub versions: Vec<AnyResourceVersion>,
    /// The value to pass as `cursor` to get the next page, or `null` if there are no more results.
    pub next_cursor: Option<u64>,
}

/// Pagination parameters for listing configuration resources.
#[derive(Debug, Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
#[serde(deny_unknown_fields)]
pub struct ResourceListParams {
    /// The `next_cursor` value of the previous page. Omit it to get the first page.
    pub cursor: Option<String>,
    /// The maximum number of results to return, from 1 to 500. Defaults to 100.
    #[param(minimum = 1, maximum = 500)]
    pub limit: Option<usize>,
}

/// Pagination parameters for listing the versions of a configuration resource.
#[derive(Debug, Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
#[serde(deny_unknown_fields)]
pub struct VersionListParams {
    /// The `next_cursor` value of the previous page. Omit it to get the first page.
    #[serde(default, deserialize_with = "engine::http::input::optional_integer")]
    pub cursor: Option<u64>,
    /// The maximum number of results to return, from 1 to 500. Defaults to 100.
    #[param(minimum = 1, maximum = 500)]
    pub limit: Option<usize>,
}

/// Parameters that select a version of a configuration resource.
#[derive(Debug, Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
#[serde(deny_unknown_fields)]
pub struct VersionParams {
    /// The version to retrieve. Defaults to the current version.
    #[serde(default, deserialize_with = "engine::http::input::optional_integer")]
    pub version: Option<u64>,
}

/// Query parameters that record why a configuration resource was changed.
#[derive(Debug, Default, Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
#[serde(deny_unknown_fields, default)]
pub struct ChangeNoteParams {
    /// The reason for the change, at most 512 bytes. It is shown in the version history.
    pub note: String,
}

/// A change to one configuration resource in a batch.
#[derive(Debug, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct ResourceChangeBody {
    /// The kind of the resource to change.
    #[schema(example = "canned_response")]
    pub kind: String,
    /// The name of the resource to change, at most 64 bytes. For a `display_name`, it follows a kind and a slash.
    #[schema(min_length = 1, max_length = 96)]
    pub name: String,
    /// The version that you expect the resource to have, or 0 if it must not exist yet. A mismatch fails the request
    /// with `stale_version`.
    pub expected_version: Option<u64>,
    /// The new contents of the resource, in the schema of its kind. Omit this field to delete the resource.
    pub resource: Option<AnyResource>,
}

/// A batch of changes to configuration resources.
#[derive(Debug, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct ResourceChanges {
    /// The changes to apply. Either all of them are applied or none is.
    #[schema(min_items = 1, max_items = 1000)]
    pub changes: Vec<ResourceChangeBody>,
    /// The reason for the changes. It is shown in the version history.
    #[serde(default)]
    #[schema(max_length = 512)]
    pub note: String,
}

impl From<ResourceVersion> for AnyResourceVersion {
    fn from(from: ResourceVersion) -> Self {
        let hidden = Kind::named(&from.resource.kind).map_or(&[][..], |kind| kind.hidden);
        let parse = |body: std::sync::Arc<str>| {
            let mut value: Value = serde_json::from_str(&body).unwrap_or_default();
            if let Value::Object(fields) = &mut value {
                fields.retain(|name, _| !hidden.contains(&name.as_str()));
            }
            value
        };
        Self {
            name: from.resource.name,
            display_name: None,
            version: from.version,
            at_ms: from.at_ms,
            by: author_name(from.by),
            note: from.note,
            resource: from.body.map(parse).map(AnyResource),
        }
    }
}

fn find_kind(kind: &str) -> Result<Kind, Problem> {
    known_of(kind, |_| true)
}

/// Looks up a resource kind by name, among the kinds for which `is_theirs` returns `true`. Returns an `unknown_kind`
/// error if there is no match.
pub(crate) fn known_of(kind: &str, is_theirs: fn(&Kind) -> bool) -> Result<Kind, Problem> {
    Kind::named(kind).filter(is_theirs).ok_or_else(|| {
        let words: Vec<_> = KINDS
            .iter()
            .filter(|kind| is_theirs(kind))
            .map(|kind| kind.word)
            .collect();
        let advice = format!("the available kinds are {}", words.join(", "));
        Problem::not_found("unknown_kind", format!("unknown resource kind `{kind}`; {advice}"))
    })
}

/// Returns a page of the resources of one kind.
pub(crate) async fn page(
    state: &AppState,
    tenant: TenantId,
    kind: String,
    params: ResourceListParams,
) -> Reply<AnyResourcePage> {
    find_kind(&kind)?;
    let limit = page_limit(params.limit, PAGE_MAX)?;
    let after = params.cursor.unwrap_or_default();
    let mut names = display_names::of_kind(state, tenant, &kind).await?;
    let resources = state.query(tenant, query::Resources { kind, after, limit }).await?;
    let named = |stored: ResourceVersion| AnyResourceVersion {
        display_name: names.remove(&stored.resource.name),
        ..AnyResourceVersion::from(stored)
    };
    let next = resources.last().filter(|_| is_full(&resources, limit));
    Ok(axum::Json(AnyResourcePage {
        next_cursor: next.map(|last| last.resource.name.clone()),
        resources: resources.into_iter().map(named).collect(),
    }))
}

/// Lists a tenant's resources of one kind, ordered by name.
///
/// # Errors
/// Returns `unknown_kind` if the kind does not exist. Returns `bad_parameter` if `limit` is out of range.
#[utoipa::path(
    get, path = "/v1/admin/tenants/{tenant}/resources/{kind}", tag = "resources",
    params(("tenant" = String, Path, description = "The ID of the tenant."), ("kind" = String, Path, description = "The kind of resource, such as `canned_response`."), ResourceListParams),
    responses((status = 200, body = AnyResourcePage)),
    extensions(
        ("x-permission" = json!("data:erase | content:write | settings:read | members:read | blocklist:write | quality:manage")),
        ("x-audit" = json!("none"))
    )
)]
pub async fn list(
    State(state): State<AppState>,
    admin: Administrator,
    PathParams((tenant, kind)): PathParams<(TenantId, String)>,
    QueryParams(params): QueryParams<ResourceListParams>,
) -> Reply<AnyResourcePage> {
    resource_checks::check_read_scope(&admin.within(tenant), &find_kind(&kind)?)?;
    page(&state, tenant, kind, params).await
}

/// Retrieves a resource.
///
/// The `ETag` header contains its version number.
///
/// # Errors
/// Returns `unknown_resource` if the resource does not exist, and `unknown_version` if it never had the requested
/// version.
#[utoipa::path(
    get, path = "/v1/admin/tenants/{tenant}/resources/{kind}/{name}", tag = "resources",
    params(
        ("tenant" = String, Path, description = "The ID of the tenant."), ("kind" = String, Path, description = "The kind of resource, such as `canned_response`."),
        ("name" = String, Path, description = "The name of the resource."), VersionParams
    ),
    responses((status = 200, body = AnyResourceVersion)),
    extensions(
        ("x-permission" = json!("data:erase | content:write | settings:read | members:read | blocklist:write | quality:manage")),
        ("x-audit" = json!("none"))
    )
)]
pub async fn get(
    State(state): State<AppState>,
    admin: Administrator,
    PathParams((tenant, kind, name)): PathParams<(TenantId, String, String)>,
    QueryParams(VersionParams { version }): QueryParams<VersionParams>,
) -> Result<([(HeaderName, String); 1], axum::Json<AnyResourceVersion>), Problem> {
    resource_checks::check_read_scope(&admin.within(tenant), &find_kind(&kind)?)?;
    let resource = ResourceId { kind, name };
    let unknown = match version {
        Some(version) => Problem::not_found(
            "unknown_version",
            format!("version {version} of {resource} was not found"),
        ),
        None => Problem::not_found("unknown_resource", format!("{resource} was not found")),
    };
    let display_name = display_names::get(&state, tenant, &resource.kind, &resource.name).await?;
    let found = state.query(tenant, query::Resource { id: resource, version }).await?;
    let shown = AnyResourceVersion {
        display_name,
        ..AnyResourceVersion::from(found.ok_or(unknown)?)
    };
    let tag = format!("\"{}\"", shown.version);
    Ok(([(header::ETAG, tag)], axum::Json(shown)))
}

/// Lists the versions of a resource, oldest first.
///
/// The history remains available after the resource is deleted. To roll back, save the contents of an earlier version
/// again.
///
/// # Errors
/// Returns `unknown_kind` if the kind does not exist. Returns `bad_parameter` if `limit` is out of range.
#[utoipa::path(
    get, path = "/v1/admin/tenants/{tenant}/resources/{kind}/{name}/versions", tag = "resources",
    params(
        ("tenant" = String, Path, description = "The ID of the tenant."), ("kind" = String, Path, description = "The kind of resource, such as `canned_response`."),
        ("name" = String, Path, description = "The name of the resource."), VersionListParams
    ),
    responses((status = 200, body = AnyResourceHistory)),
    extensions(
        ("x-permission" = json!("data:erase | content:write | settings:read | members:read | blocklist:write | quality:manage")),
        ("x-audit" = json!("none"))
    )
)]
pub async fn versions(
    State(state): State<AppState>,
    admin: Administrator,
    PathParams((tenant, kind, name)): PathParams<(TenantId, String, String)>,
    QueryParams(params): QueryParams<VersionListParams>,
) -> Reply<AnyResourceHistory> {
    resource_checks::check_read_scope(&admin.within(tenant), &find_kind(&kind)?)?;
    let limit = page_limit(params.limit, PAGE_MAX)?;
    let question = query::ResourceVersions {
        id: ResourceId { kind, name },
        after: params.cursor.unwrap_or(0),
        limit,
    };
    let versions = state.query(tenant, question).await?;
    let next = versions.last().filter(|_| is_full(&versions, limit));
    Ok(axum::Json(AnyResourceHistory {
        next_cursor: next.map(|last| last.version),
        versions: versions.into_iter().map(Into::into).collect(),
    }))
}

/// Parses and validates `tree` as a configuration resource of the given kind. `at` is the resource's JSON pointer in
/// the request body, and is prepended to error locations.
fn read(state: &AppState, kind: Kind, tree: &Item, at: &str) -> Result<ResourceContent, Problem> {
    let mut faults = Vec::new();
    let parsed = kind.read(tree, &NoNames, &mut faults);
    let placed = |fault: ValidationError| ValidationError {
        path: format!("{at}{}", fault.path),
        ..fault
    };
    let content = parsed.ok_or_else(|| faults.into_iter().map(placed).collect::<Problem>())?;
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
    resource_checks::check(state, &identity, &changes).await?;
    let by = identity.principal();
    state
        .submit(&identity, key, Command::ChangeResources { changes, by, note })
        .await
}

/// Creates or replaces a resource.
///
/// To avoid overwriting a concurrent change, send the expected version in `If-Match`. To create the resource only if it
/// does not exist, send `If-None-Match: *`.
///
/// # Errors
/// Returns `stale_version` if a precondition fails. Returns `missing_field`, `unknown_field` or `invalid_value` if the
/// body is invalid, and `unknown_resource` or `unknown_queue` if it refers to a resource or queue that does not exist.
#[utoipa::path(
    put, path = "/v1/admin/tenants/{tenant}/resources/{kind}/{name}", tag = "resources", request_body = AnyResource,
    params(
        ("tenant" = String, Path, description = "The ID of the tenant."), ("kind" = String, Path, description = "The kind of resource, such as `canned_response`."),
        ("name" = String, Path, description = "The name of the resource, at most 64 bytes, or 52 for a `conversation_field`."), ChangeNoteParams,
        ("If-Match" = Option<String>, Header, description = "The version that the resource must have.", pattern = "^\"?[0-9]{1,15}\"?$"),
        ("If-None-Match" = Option<String>, Header, description = "`*` creates the resource only if it does not exist.", pattern = "^[*]$")
    ),
    responses((status = 200, body = ReceiptBody)),
    extensions(
        ("x-permission" = json!("data:erase | content:write | settings:write | members:write | blocklist:write | quality:manage")),
        ("x-audit" = json!("always: change_resources"))
    )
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
    let only_new = match headers.get(header::IF_NONE_MATCH) {
        None => false,
        Some(value) if value == "*" => true,
        // Ignoring the precondition would overwrite a version that the caller meant to protect.
        Some(_) => return Err(Problem::bad_request("bad_if_match", "`If-None-Match` must be `*`")),
    };
    let expected = if_match(&headers)?;
    if only_new && expected.is_some() {
        let detail = "`If-Match` cannot be combined with `If-None-Match: *`";
        return Err(Problem::bad_request("bad_if_match", detail));
    }
    let change = ResourceChange {
        resource: ResourceId { kind, name },
        expected: if only_new { Some(0) } else { expected },
        content,
    };
    let saved = save(&state, (admin, tenant), key, vec![change], note).await;
    saved.map_err(|mut problem| {
        for error in &mut problem.errors {
            error.pointer = error.pointer.replacen("/changes/0/resource", "", 1);
        }
        problem
    })
}

/// Deletes a resource.
///
/// Its earlier versions remain in the version history.
///
/// # Errors
/// Returns `unknown_resource` if the resource does not exist, `in_use` if another setting refers to it, and
/// `stale_version` if `If-Match` does not match its version.
#[utoipa::path(
    delete, path = "/v1/admin/tenants/{tenant}/resources/{kind}/{name}", tag = "resources",
    params(
        ("tenant" = String, Path, description = "The ID of the tenant."), ("kind" = String, Path, description = "The kind of resource, such as `canned_response`."),
        ("name" = String, Path, description = "The name of the resource."), ChangeNoteParams,
        ("If-Match" = Option<String>, Header, description = "The version that the resource must have.", pattern = "^\"?[0-9]{1,15}\"?$")
    ),
    responses((status = 200, body = ReceiptBody)),
    extensions(
        ("x-permission" = json!("data:erase | content:write | settings:write | members:write | blocklist:write | quality:manage")),
        ("x-audit" = json!("always: change_resources"))
    )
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

/// Creates, replaces and deletes resources of any kind atomically.
///
/// Either all changes are applied or none is. Each change needs the permission of its kind. A `display_name` needs
/// that of the item that it belongs to.
///
/// # Errors
/// Returns `unknown_kind` if a kind does not exist, and `stale_version` if an `expected_version` does not match.
/// Returns `missing_field`, `unknown_field` or `invalid_value` if a resource is invalid, and `unknown_resource` or
/// `in_use` if the changes would leave a broken reference.
#[utoipa::path(
    post, path = "/v1/admin/tenants/{tenant}/resources", tag = "resources", request_body = ResourceChanges,
    params(("tenant" = String, Path, description = "The ID of the tenant.")),
    responses((status = 200, body = ReceiptBody)),
    extensions(
        ("x-permission" = json!("data:erase | content:write | settings:write | members:write | blocklist:write | quality:manage | security:write")),
        ("x-audit" = json!("always: change_resources"))
    )
)]
pub async fn change(
    State(state): State<AppState>,
    admin: Administrator,
    PathParams(tenant): PathParams<TenantId>,
    key: RequestKey,
    JsonBody(body): JsonBody<ResourceChanges, TENANT_MAX_BYTES>,
) -> Reply<ReceiptBody> {
    let identity = admin.clone().within(tenant);
    let change = |(at, change): (usize, ResourceChangeBody)| {
        let kind = find_kind(&change.kind).map_err(|problem| problem.at(format!("/changes/{at}/kind")))?;
        let requirement = match DisplayName::target(&change.name) {
            Ok(target) if kind.word == DisplayName::KIND => DisplayName::requirement_for(&target),
            _ => kind.write_requirement(),
        };
        let permitted = identity.check(requirement);
        permitted.map_err(|denied| Problem::from(denied).at(format!("/changes/{at}/kind")))?;
        let content = change.resource.map(|AnyResource(value)| {
            let tree = json_tree(value.to_string().as_bytes()).map_err(|_| Problem::internal())?;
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

/// Converts a schema to JSON, which sorts its properties, and records their declared order for generated forms.
fn with_property_order(schema: &RefOr<Schema>) -> Value {
    let mut value = json!(schema);
    if let RefOr::T(Schema::Object(object)) = schema
        && object.properties.len() > 1
    {
        value["x-property-order"] = object.properties.keys().map(String::as_str).collect();
    }
    value
}

/// Replaces the generic resource routes in an OpenAPI document with typed routes and schemas for each kind.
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
            for (method, operation) in item.as_object_mut().into_iter().flatten() {
                operation[PERMISSION_EXTENSION] = json!(resource_requirement(&kind, method == "get").to_string());
                if let Some(parameters) = operation["parameters"].as_array_mut() {
                    parameters.retain(|parameter| parameter["name"] != "kind");
                }
            }
            description["paths"][path.replace("{kind}", kind.word)] = item;
        }
        let mut of_type = Vec::new();
        (kind.schemas)(&mut of_type);
        let of_type = of_type
            .into_iter()
            .map(|(name, schema)| (name, with_property_order(&schema)));
        let made = schemas
            .iter()
            .map(|(any, schema)| (any.replace("AnyResource", &name), own(schema)));
        for (name, schema) in of_type.chain(made.collect::<Vec<_>>()) {
            description["components"]["schemas"][name] = schema;
        }
    }
    description
}

//! Generates the OpenAPI and AsyncAPI documents from the route and frame definitions.
//!
//! Each document has two forms. The *strict* form describes exactly what this version accepts and sends. The
//! *extensible* form is served by default. It also allows the fields, enum values and variants of later versions.

mod asyncapi;
mod connections;
mod exact;
mod extensible;
mod messages;
mod names;
pub mod schemas;

use std::sync::{Arc, OnceLock};

use axum::Extension;
use axum::http::header;
use axum::response::{IntoResponse, Response};
use bytes::Bytes;
use engine::Feature;
use engine::http::input::QueryParams;
use engine::http::routes::operations;
use protocol::access::{Permission, Requirement};
use runtime::problem::{FieldProblem, MEDIA_TYPE, Problem};
use serde::Deserialize;
use serde_json::{Value, json};
use utoipa::IntoParams;
use utoipa::openapi::path::{Operation, PathItem};
use utoipa::openapi::security::{
    ApiKey, ApiKeyValue, ClientCredentials, Flow, HttpAuthScheme, HttpBuilder, OAuth2, Scopes, SecurityRequirement,
    SecurityScheme,
};
use utoipa::openapi::{ComponentsBuilder, ContentBuilder, Info, OpenApi, OpenApiBuilder, Ref, RefOr, ResponseBuilder};

pub use self::names::operation_id;
use crate::access::{Port, administers_workspace, requirement_of};
use crate::admin;

/// The routes outside `/v1/admin/` that the admin port shares with the public port.
const ON_BOTH_PORTS: [&str; 4] = ["/livez", "/readyz", "/readyz/active", "/openapi.json"];

const API_OVERVIEW: &str = "kaiwa is a contact center routing service. Use this API to manage conversations, agents, contacts, \
    reports and the cluster.\n\n\
    **Conventions.** Field names use `snake_case`. Fields that end in `_ms` are durations in milliseconds or timestamps in Unix \
    milliseconds. IDs are prefixed strings, such as `conv_…`, `agt_…`, `que_…` and `ten_…`. Unknown request fields are rejected.\n\n\
    **Compatibility.** Later 1.x versions add operations, fields, enum values, event types and kinds of entries. Clients must \
    ignore those that they do not know.\n\n\
    **Other protocols.** `/asyncapi.json` describes the WebSocket at `/v1/ws`. SCIM (`/scim/v2/{tenant}`), OAuth (`/oauth/token`) and \
    MCP (`/mcp`) follow their own standards, and describe themselves through those standards' discovery mechanisms.\n\n\
    **Permissions.** Each operation states what it requires in `x-permission`: any one of the listed permissions, `customer`, \
    `staff` (a signed-in member), `authenticated` (any credential), `operator` (the admin key, on the admin port) or `public`.\n\n\
    **Audit log.** Each operation states in `x-audit` what it leaves in the tenant's audit log: `none`, or its actions after \
    `always` (each request that takes effect), `sometimes` (depending on the request), `request` (each permitted request, even if \
    it then fails), `read` or `batch` (repeated requests are recorded once in ten minutes). Customers' requests are not audited.\n\n\
    **Errors.** Every error is a problem details object (RFC 9457) with a stable `code`. Each operation lists its most important \
    codes. Operations can also fail with status 401 (missing or invalid credentials), 400 or 422 (invalid request), 429 (too many \
    requests) or 503 (temporarily unavailable). A failed request changes nothing but the audit log, unless the code is `outcome_unknown`. Cluster \
    operations (`/v1/admin/cluster/…`), contact import and erasure are exceptions. They are applied in steps and can be incomplete \
    after an error such as `not_finished`. Repeat the request to complete them. A call recording stays stored even if its \
    transcription fails.\n\n\
    **Idempotency.** If an operation lists the `Idempotency-Key` header, you can retry it with the same key on any node for 24 hours. \
    A different request with that key fails with `idempotency_key_reused`. Other operations ignore the header.";

/// The API descriptions of a set of features. Each is built on first use, to keep startup fast.
pub struct OpenApiSpec {
    features: Vec<Arc<dyn Feature>>,
    /// The port whose routes are listed, or `None` for both.
    port: Option<Port>,
    document: OnceLock<Value>,
    /// The serialized OpenAPI documents, indexed by whether they are strict.
    openapi_json: [OnceLock<Bytes>; 2],
    /// The serialized AsyncAPI documents, indexed in the same way.
    asyncapi_json: [OnceLock<Bytes>; 2],
}

impl OpenApiSpec {
    /// Creates a specification that covers the public and admin routes of `features`. The document itself is built on
    /// first use.
    pub fn new(features: Vec<Arc<dyn Feature>>) -> Self {
        Self {
            features,
            port: None,
            document: OnceLock::new(),
            openapi_json: Default::default(),
            asyncapi_json: Default::default(),
        }
    }

    /// Creates a specification of the routes that `port` serves.
    pub(crate) fn for_port(features: Vec<Arc<dyn Feature>>, port: Port) -> Self {
        Self {
            port: Some(port),
            ..Self::new(features)
        }
    }

    /// Returns the strict OpenAPI document, building it on the first call.
    pub fn document(&self) -> &Value {
        self.document.get_or_init(|| {
            let routes = admin::resources::per_kind(json!(build(&self.features, self.port)));
            let history = Vec::from_iter(self.features.iter().flat_map(|feature| feature.history_types()));
            let mut document = exact::refine(messages::describe(routes, &history));
            if self.port != Some(Port::Admin) {
                connections::describe(&mut document);
            }
            names::assign(&mut document);
            document
        })
    }

    /// Returns a copy of the OpenAPI document in the given form.
    pub fn openapi(&self, form: SchemaForm) -> Value {
        match form.strict {
            true => self.document().clone(),
            false => extensible::from_strict(self.document()),
        }
    }

    /// Returns the AsyncAPI document of the WebSocket protocol in the given form.
    pub fn asyncapi(&self, form: SchemaForm) -> Value {
        asyncapi::from_openapi(&self.openapi(form))
    }
}

/// The form of an API description. The default is the extensible form.
#[derive(Clone, Copy, Debug, Default, Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
pub struct SchemaForm {
    /// Whether the schemas allow only the enum values and variants of this version. Use this for validation. By default
    /// they also allow those of later versions, so that generated clients keep working after an upgrade.
    #[serde(default)]
    pub strict: bool,
}

/// Retrieves the OpenAPI document of the routes that this port serves.
#[utoipa::path(
    get, path = "/openapi.json", tag = "health", params(SchemaForm),
    responses((status = 200, description = "An OpenAPI 3.1 document.", body = Value)),
    extensions(("x-permission" = json!("public")), ("x-audit" = json!("none")))
)]
pub async fn document_json(
    Extension(spec): Extension<Arc<OpenApiSpec>>,
    QueryParams(form): QueryParams<SchemaForm>,
) -> Response {
    cached_json(&spec.openapi_json[usize::from(form.strict)], || spec.openapi(form))
}

/// Retrieves the AsyncAPI document of the WebSocket protocol.
#[utoipa::path(
    get, path = "/asyncapi.json", tag = "health", params(SchemaForm),
    responses((status = 200, description = "An AsyncAPI 3.0 document.", body = Value)),
    extensions(("x-permission" = json!("public")), ("x-audit" = json!("none")))
)]
pub async fn asyncapi_json(
    Extension(spec): Extension<Arc<OpenApiSpec>>,
    QueryParams(form): QueryParams<SchemaForm>,
) -> Response {
    cached_json(&spec.asyncapi_json[usize::from(form.strict)], || spec.asyncapi(form))
}

fn cached_json(cache: &OnceLock<Bytes>, build: impl FnOnce() -> Value) -> Response {
    let body = cache.get_or_init(|| build().to_string().into()).clone();
    ([(header::CONTENT_TYPE, "application/json")], body).into_response()
}

fn build(features: &[Arc<dyn Feature>], port: Option<Port>) -> OpenApi {
    let problem = ResponseBuilder::new()
        .description("The request failed. The `code` field identifies the error.")
        .content(
            MEDIA_TYPE,
            ContentBuilder::new()
                .schema(Some(Ref::from_schema_name("Problem")))
                .build(),
        )
        .build();
    let components = ComponentsBuilder::new()
        .schema_from::<Problem>()
        .schema_from::<FieldProblem>()
        .response("Problem", problem)
        .security_scheme(
            "token",
            SecurityScheme::Http(
                HttpBuilder::new()
                    .scheme(HttpAuthScheme::Bearer)
                    .bearer_format("JWT")
                    .build(),
            ),
        )
        .security_scheme(
            "api_key",
            SecurityScheme::Http(HttpBuilder::new().scheme(HttpAuthScheme::Bearer).build()),
        )
        .security_scheme(
            "oauth",
            SecurityScheme::OAuth2(OAuth2::with_description(
                [Flow::ClientCredentials(ClientCredentials::new("/oauth/token", Scopes::new()))],
                "The client ID and secret are those of an API key. An optional `scope` lists some of the key's permissions.",
            )),
        )
        .security_scheme(
            "session",
            SecurityScheme::ApiKey(ApiKey::Cookie(ApiKeyValue::with_description(
                "kaiwa_session",
                "Requests with an unsafe method also need the `X-CSRF-Token` header.",
            ))),
        )
        .security_scheme(
            "admin_key",
            SecurityScheme::Http(HttpBuilder::new().scheme(HttpAuthScheme::Bearer).build()),
        )
        .security_scheme(
            "admin_key_header",
            SecurityScheme::ApiKey(ApiKey::Header(ApiKeyValue::new("X-Api-Key"))),
        )
        .build();
    let mut info = Info::new("kaiwa", env!("CARGO_PKG_VERSION"));
    info.description = Some(API_OVERVIEW.to_owned());
    let mut document = OpenApiBuilder::new().info(info).components(Some(components)).build();
    for feature in features {
        document.merge(feature.public_routes().into_openapi());
        document.merge(feature.admin_routes().into_openapi());
    }
    for (path, item) in &mut document.paths.paths {
        for (method, slot) in operations(item) {
            let Some(operation) = slot.as_mut() else { continue };
            let is_admin = path.starts_with("/v1/admin/") || path == "/metrics";
            let on_public = port != Some(Port::Admin) && (!is_admin || administers_workspace(path, operation));
            let on_admin = port != Some(Port::Public) && (is_admin || ON_BOTH_PORTS.contains(&path.as_str()));
            if on_public || on_admin {
                secure(operation, on_public, on_admin);
                complete(path, method, operation);
            } else {
                *slot = None;
            }
        }
    }
    let is_served = |item: &mut PathItem| operations(item).iter().any(|(_, slot)| slot.is_some());
    document.paths.paths.retain(|_, item| is_served(item));
    document
}

/// Adds the credentials that an operation accepts on the given ports, and the responses that refuse them.
fn secure(operation: &mut Operation, on_public: bool, on_admin: bool) {
    let mut schemes = match requirement_of(operation) {
        Some(Requirement::Public) => return,
        _ if !on_public => Vec::new(),
        Some(Requirement::Staff) => vec!["token", "session"],
        Some(Requirement::AnyOf { permissions, .. }) if permissions.is_empty() => vec!["token"],
        Some(Requirement::AnyOf { permissions, .. })
            if permissions.without(Permission::ConversationsHandle).is_empty() =>
        {
            vec!["token", "session"]
        }
        _ => vec!["token", "session", "api_key", "oauth"],
    };
    if on_admin {
        schemes.extend(["admin_key", "admin_key_header"]);
    }
    let none: [&str; 0] = [];
    operation.security = Some(
        schemes
            .into_iter()
            .map(|scheme| SecurityRequirement::new(scheme, none))
            .collect(),
    );
    for status in ["401", "403"] {
        let response = operation.responses.responses.entry(status.to_owned());
        response.or_insert_with(|| RefOr::Ref(Ref::from_response_name("Problem")));
    }
}

/// Fills in the fields that every OpenAPI operation needs: the error response and the
/// `Idempotency-Key` header.
fn complete(path: &str, method: &str, operation: &mut Operation) {
    operation
        .responses
        .responses
        .insert("default".to_owned(), RefOr::Ref(Ref::from_response_name("Problem")));
    for (status, response) in &mut operation.responses.responses {
        if let RefOr::T(response) = response
            && response.description.is_empty()
        {
            let words = match status.as_str() {
                "201" => "The object was created.",
                "202" => "The request was accepted and is being processed.",
                "204" => "The request succeeded. The response has no body.",
                _ => "The request succeeded.",
            };
            response.description = words.to_owned();
        }
    }
    if path.starts_with("/v1/") {
        // An empty requirement states that a public route needs no credential.
        operation
            .security
            .get_or_insert_with(|| vec![SecurityRequirement::default()]);
    }
    crate::idempotency::describe(method, path, operation);
}

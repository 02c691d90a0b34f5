//! Generates the OpenAPI document from the route definitions.

mod connections;
mod exact;
mod messages;

use std::sync::{Arc, OnceLock};

use axum::Extension;
use axum::http::header;
use axum::response::{IntoResponse, Response};
use bytes::Bytes;
use engine::Feature;
use protocol::access::{Permission, Requirement};
use runtime::problem::{FieldProblem, MEDIA_TYPE, Problem};
use serde_json::{Value, json};
use utoipa::openapi::path::{Operation, ParameterBuilder, ParameterIn, PathItem};
use utoipa::openapi::security::{
    ApiKey, ApiKeyValue, HttpAuthScheme, HttpBuilder, SecurityRequirement, SecurityScheme,
};
use utoipa::openapi::{
    ComponentsBuilder, ContentBuilder, Info, ObjectBuilder, OpenApi, OpenApiBuilder, Ref, RefOr, Required,
    ResponseBuilder, Type,
};

use crate::access::{Port, administers_workspace, operations, requirement_of};
use crate::admin;

/// The routes outside `/v1/admin/` that the admin port shares with the public port.
const ON_BOTH_PORTS: [&str; 4] = ["/livez", "/readyz", "/readyz/active", "/openapi.json"];

const API_OVERVIEW: &str = "kaiwa is a contact center routing service. Use this API to manage conversations, agents, contacts, \
    reports and the cluster.\n\n\
    **Conventions.** Field names use `snake_case`. Fields that end in `_ms` are durations in milliseconds or timestamps in Unix \
    milliseconds. IDs are prefixed strings, such as `conv_…`, `agt_…`, `que_…` and `ten_…`. Unknown request fields are rejected.\n\n\
    **Permissions.** Each operation states what it requires in `x-permission`: any one of the listed permissions, `customer`, \
    `staff` (a signed-in member), `authenticated` (any credential), `operator` (the admin key, on the admin port) or `public`.\n\n\
    **Errors.** Every error is a problem details object (RFC 9457) with a stable `code`. Each operation lists its most important \
    codes. Operations can also fail with status 401 (missing or invalid credentials), 400 or 422 (invalid request), 429 (too many \
    requests) or 503 (temporarily unavailable). A failed request changes nothing, unless the code is `outcome_unknown`. Cluster \
    operations (`/v1/admin/cluster/…`), contact import and erasure are exceptions. They are applied in steps and can be incomplete \
    after an error such as `not_finished`. Repeat the request to complete them. A call recording stays stored even if its \
    transcription fails.\n\n\
    **Idempotency.** You can safely retry a request that has an `Idempotency-Key` header on any node. The retry returns the \
    original response.";

/// The routes that do not accept an `Idempotency-Key` header even though their HTTP method normally would. Each entry
/// is a path, optionally preceded by a method.
///
/// The key only applies to requests that submit a single command to a tenant's log. These routes are instead read-only,
/// naturally idempotent (metadata changes and erasure), or resumable by other means (uploads).
const WITHOUT_IDEMPOTENCY_KEY: &[&str] = &[
    "/v1/surveys/{token}",
    "/v1/call-campaigns/{campaign}/next",
    "/v1/call-campaigns/{campaign}/contacts",
    "/v1/call-campaigns/{campaign}/contacts/{entry}",
    "/v1/call-campaigns/{campaign}/contacts/{entry}/call",
    "/v1/call-campaigns/{campaign}/contacts/{entry}/outcome",
    "/v1/do-not-call",
    "/v1/do-not-call/remove",
    "/v1/conversations/{conversation}/external-party",
    "/v1/me/orders",
    "/v1/me/profile",
    "/v1/admin/tenants/{tenant}/agents/{agent}/profile",
    "/v1/admin/tenants/{tenant}/contacts/{customer}/orders",
    "/v1/reports/replay",
    "/v1/admin/tenants/{tenant}/reports/replay",
    "/v1/admin/tenants/{tenant}/move",
    "/v1/admin/tenants/{tenant}/placement",
    "/v1/admin/tenants/{tenant}/policy/try",
    "/v1/admin/tenants/{tenant}/automation/dry-run",
    "/v1/events",
    "/v1/quality/calibrations/{conversation}",
    "/v1/quality/calibrations/{conversation}/answers",
    "/v1/quality/calibrations/{conversation}/close",
    "/v1/quality/reviews/{conversation}",
    "/v1/quality/reviews/{conversation}/acknowledge",
    "/v1/quality/reviews/{conversation}/dispute",
    "/v1/quality/reviews/{conversation}/resolve",
    "/v1/workforce/adjustments",
    "/v1/workforce/agents",
    "/v1/workforce/forecasts/{id}",
    "/v1/workforce/history/import",
    "/v1/workforce/jobs/{id}/cancel",
    "/v1/workforce/me/calendar",
    "/v1/workforce/me/preferences",
    "/v1/workforce/me/requests/{id}/response",
    "/v1/workforce/predictions/{id}",
    "/v1/workforce/requests/{id}/decision",
    "/v1/workforce/schedules/{id}",
    "/v1/workforce/schedules/{id}/publish",
    "/v1/workforce/schedules/{id}/unpublish",
    "/v1/workforce/settings",
    "/v1/workforce/staffing-plans/{id}",
    "/v1/admin/tenants/{tenant}/holiday-import",
    "/v1/admin/tenants/{tenant}/report-schedules/{name}/send",
    "/v1/admin/tenants/{tenant}/retention/preview",
    "/v1/admin/tenants/{tenant}/agents/{agent}/token",
    "/v1/widgets/{tenant}/{widget}",
    "DELETE /v1/conversations/{conversation}",
    "DELETE /v1/contacts/{customer}",
    "DELETE /v1/admin/tenants/{tenant}/contacts/{customer}",
    "/v1/conversations/{conversation}/files",
    "/v1/files/{file}",
    "/v1/articles/search",
    "/v1/articles/votes",
    "/v1/admin/tenants/{tenant}/knowledge/articles/{name}",
    "/v1/admin/tenants/{tenant}/knowledge/articles/{name}/draft",
    "/v1/admin/tenants/{tenant}/knowledge/articles/{name}/publish",
    "/v1/admin/tenants/{tenant}/knowledge/articles/{name}/unpublish",
    "/v1/admin/tenants/{tenant}/knowledge/images",
    "/v1/admin/tenants/{tenant}/knowledge/images/{id}",
    "/v1/translations",
    "/v1/conversations/{conversation}/ai-decisions",
    "/v1/admin/tenants/{tenant}/ai-agents/try",
    "/v1/admin/tenants/{tenant}/llm-providers/try",
    "/v1/admin/tenants/{tenant}/mcp-servers/try",
    "/v1/admin/tenants/{tenant}/articles/search",
    "/v1/admin/tenants/{tenant}/intents/try",
    "/v1/admin/tenants/{tenant}/flows/try",
    "/v1/admin/tenants/{tenant}/flows/try-call",
    "/v1/admin/tenants/{tenant}/ivr-recordings/{name}",
    "/v1/voice-lines/{tenant}/{line}/ivr",
    "/v1/voice-lines/{tenant}/{line}/prompts",
    "/v1/admin/tenants/{tenant}/flows/validate",
    "/v1/admin/tenants/{tenant}/bot-drafts/{name}",
    "/v1/admin/tenants/{tenant}/translations",
    "/v1/conversations/{conversation}/softphone",
    "/v1/voice-lines/{tenant}/{line}/calls",
    "/v1/voice-lines/{tenant}/{line}/heartbeat",
    "/v1/admin/tenants/{tenant}/voice-lines/{name}/test-call",
    "/v1/voice-lines/{tenant}/{line}/files",
    "/v1/voice-lines/{tenant}/{line}/voicemails",
    "/v1/conversations/{conversation}/recording",
    "/v1/admin/tenants/{tenant}/speech/try",
    "/v1/admin/tenants/{tenant}",
    "/v1/admin/tenants/{tenant}/keys/{kid}",
    "/v1/admin/tenants/{tenant}/login",
    "/v1/admin/tenants/{tenant}/agents/{agent}/access",
    "/v1/admin/tenants/{tenant}/policy/lint",
    "/v1/admin/tenants/{tenant}/policy/unroutable",
    "/v1/me/sso",
    "/v1/admin/tenants/{tenant}/agents/{agent}/sso",
    "/v1/channels/{tenant}/{channel}",
    "/v1/conversations/{conversation}/integration/notes",
    "/v1/sms/segments",
    "PUT /v1/contacts/{customer}/hold",
    "/v1/contacts/{customer}/block",
    "/v1/contact-import",
    "/v1/companies/{company}",
    "/v1/conversations/{conversation}/entries/{seq}/redact",
    "/v1/admin/tenants/{tenant}/mailboxes/{name}",
    "/v1/admin/tenants/{tenant}/mailboxes/{name}/check",
    "/v1/admin/tenants/{tenant}/mailboxes/{name}/dkim",
    "/v1/admin/tenants/{tenant}/mailboxes/{name}/sign-in",
    "/v1/admin/tenants/{tenant}/mailboxes/{name}/test",
    "/v1/admin/tenants/{tenant}/messaging-accounts/{name}",
    "/v1/admin/tenants/{tenant}/messaging-accounts/{name}/check",
    "/v1/admin/tenants/{tenant}/messaging-accounts/{name}/problems",
    "/v1/admin/tenants/{tenant}/messaging-accounts/{name}/webhook",
    "/v1/admin/tenants/{tenant}/quotas",
    "/v1/admin/tenants/{tenant}/import/conversations",
    "/v1/admin/tenants/{tenant}/search-index/rebuild",
];

/// The path prefixes of the routes for accounts, sessions and API keys. These change the cluster metadata instead of a
/// tenant's log, so they do not accept an `Idempotency-Key` header either.
const CREDENTIAL_ROUTES: &[&str] = &[
    "/v1/invitations/",
    "/v1/login/",
    "/v1/logout",
    "/v1/me/passkeys",
    "/v1/me/password",
    "/v1/me/recovery-codes",
    "/v1/me/sessions",
    "/v1/me/totp",
    "/v1/password-reset",
    "/v1/session/",
    "/v1/admin/tenants/{tenant}/agents/{agent}/email",
    "/v1/admin/tenants/{tenant}/agents/{agent}/password-reset",
    "/v1/admin/tenants/{tenant}/agents/{agent}/second-factors",
    "/v1/admin/tenants/{tenant}/agents/{agent}/sessions",
    "/v1/admin/tenants/{tenant}/api-keys",
    "/v1/admin/tenants/{tenant}/invitations",
];

/// The OpenAPI document of a set of features. It is built on first use, to keep startup fast.
pub struct OpenApiSpec {
    features: Vec<Arc<dyn Feature>>,
    /// The port whose routes are listed, or `None` for both.
    port: Option<Port>,
    document: OnceLock<(Value, Bytes)>,
}

impl OpenApiSpec {
    /// Creates a specification that covers the public and admin routes of `features`. The document itself is built on
    /// first use.
    pub fn new(features: Vec<Arc<dyn Feature>>) -> Self {
        Self {
            features,
            port: None,
            document: OnceLock::new(),
        }
    }

    /// Creates a specification of the routes that `port` serves.
    pub(crate) fn for_port(features: Vec<Arc<dyn Feature>>, port: Port) -> Self {
        Self {
            port: Some(port),
            ..Self::new(features)
        }
    }

    fn built(&self) -> &(Value, Bytes) {
        self.document.get_or_init(|| {
            let routes = admin::resources::per_kind(json!(build(&self.features, self.port)));
            let mut document = exact::refine(messages::describe(routes));
            if self.port != Some(Port::Admin) {
                connections::describe(&mut document);
            }
            let json = document.to_string().into();
            (document, json)
        })
    }

    /// Returns the OpenAPI document as JSON, building it on the first call.
    pub fn document(&self) -> &Value {
        &self.built().0
    }
}

/// Retrieves the OpenAPI document of the routes that this port serves.
#[utoipa::path(
    get, path = "/openapi.json", tag = "health",
    responses((status = 200, description = "An OpenAPI 3.1 document.", body = Value)),
    extensions(("x-permission" = json!("public")))
)]
pub async fn document_json(Extension(description): Extension<Arc<OpenApiSpec>>) -> Response {
    (
        [(header::CONTENT_TYPE, "application/json")],
        description.built().1.clone(),
    )
        .into_response()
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
        _ => vec!["token", "session", "api_key"],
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

/// Fills in the fields that every OpenAPI operation needs: the operation ID, the error response and the
/// `Idempotency-Key` header.
fn complete(path: &str, method: &str, operation: &mut Operation) {
    operation.operation_id = Some(operation_id(path, method));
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
    let admin = path.starts_with("/v1/admin/");
    if path.starts_with("/v1/") {
        // An empty requirement states that a public route needs no credential.
        operation
            .security
            .get_or_insert_with(|| vec![SecurityRequirement::default()]);
    }
    let route = format!("{method} {path}");
    let has_key = !WITHOUT_IDEMPOTENCY_KEY
        .iter()
        .any(|without| [path, &route].contains(without))
        && !CREDENTIAL_ROUTES.iter().any(|prefix| path.starts_with(prefix));
    let to_a_tenant = path.starts_with("/v1/") && (!admin || path.starts_with("/v1/admin/tenants/"));
    if to_a_tenant && !["GET", "HEAD"].contains(&method) && has_key {
        let key = ParameterBuilder::new()
            .name("Idempotency-Key")
            .parameter_in(ParameterIn::Header)
            .required(Required::False)
            .description(Some(
                "A key that makes retries safe, in the form `<instance>-<number>`. `instance` is a random integer that identifies the client, and `number` increases with each new request.",
            ))
            .schema(Some(
                ObjectBuilder::new()
                    .schema_type(Type::String)
                    .pattern(Some("^[0-9]{1,19}-[0-9]{1,19}$")),
            ))
            .build();
        operation.parameters.get_or_insert_default().push(key.into());
    }
}

/// Derives a unique operation ID from a route. For example, `GET /v1/me` becomes `get_me`.
fn operation_id(path: &str, method: &str) -> String {
    let words = path
        .trim_start_matches("/v1")
        .split(|c: char| !c.is_ascii_alphanumeric())
        .filter(|word| !word.is_empty());
    let mut id = method.to_ascii_lowercase();
    for word in words {
        id.push('_');
        id.push_str(word);
    }
    id
}

//! Generates the OpenAPI document from the route definitions.

mod exact;

use std::sync::{Arc, OnceLock};

use axum::Extension;
use axum::http::header;
use axum::response::{IntoResponse, Response};
use bytes::Bytes;
use engine::Feature;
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

use crate::admin;

const API_OVERVIEW: &str = "kaiwa is a contact center routing service. Use this API to manage conversations, agents, contacts, \
    reports and the cluster.\n\n\
    **Conventions.** Field names use `snake_case`. Fields that end in `_ms` are durations in milliseconds or timestamps in Unix \
    milliseconds. IDs are prefixed strings, such as `conv_…`, `agt_…`, `que_…` and `ten_…`. Unknown request fields are rejected.\n\n\
    **Errors.** Every error is a problem details object (RFC 9457) with a stable `code`. Each operation lists its most important \
    codes. Operations can also fail with status 401 (missing or invalid credentials), 400 or 422 (invalid request), 429 (too many \
    requests) or 503 (temporarily unavailable). A failed request changes nothing, unless the code is `outcome_unknown`. Cluster \
    operations (`/v1/admin/cluster/…`) and contact erasure are exceptions. They are applied in steps and can be incomplete \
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
    "/v1/me/orders",
    "/v1/admin/tenants/{tenant}/contacts/{customer}/orders",
    "/v1/reports/replay",
    "/v1/admin/tenants/{tenant}/reports/replay",
    "/v1/admin/tenants/{tenant}/policy/try",
    "/v1/admin/tenants/{tenant}/agents/{agent}/token",
    "/v1/widgets/{tenant}/{widget}",
    "DELETE /v1/conversations/{conversation}",
    "DELETE /v1/contacts/{customer}",
    "DELETE /v1/admin/tenants/{tenant}/contacts/{customer}",
    "/v1/conversations/{conversation}/files",
    "/v1/files/{file}",
    "/v1/articles/search",
    "/v1/articles/votes",
    "/v1/translations",
    "/v1/admin/tenants/{tenant}/articles/search",
    "/v1/admin/tenants/{tenant}/flows/try",
    "/v1/admin/tenants/{tenant}/translations",
    "/v1/conversations/{conversation}/softphone",
    "/v1/voice-lines/{tenant}/{line}/calls",
    "/v1/voice-lines/{tenant}/{line}/files",
    "/v1/admin/tenants/{tenant}",
    "/v1/admin/tenants/{tenant}/keys/{kid}",
    "/v1/admin/tenants/{tenant}/login",
    "/v1/admin/tenants/{tenant}/agents/{agent}/access",
    "/v1/admin/tenants/{tenant}/policy/lint",
    "/v1/admin/tenants/{tenant}/policy/unroutable",
    "POST /v1/login/renew",
    "/v1/channels/{tenant}/{channel}",
    "/v1/conversations/{conversation}/integration/notes",
    "/v1/sms/segments",
];

/// The OpenAPI document of a set of features. It is built on first use, to keep startup fast.
pub struct OpenApiSpec {
    features: Vec<Arc<dyn Feature>>,
    document: OnceLock<(Value, Bytes)>,
}

impl OpenApiSpec {
    /// Creates a specification that covers the public and admin routes of `features`. The document itself is built on
    /// first use.
    pub fn new(features: Vec<Arc<dyn Feature>>) -> Self {
        Self {
            features,
            document: OnceLock::new(),
        }
    }

    fn built(&self) -> &(Value, Bytes) {
        self.document.get_or_init(|| {
            let document = exact::refine(admin::resources::per_kind(json!(build(&self.features))));
            let json = document.to_string().into();
            (document, json)
        })
    }

    /// Returns the OpenAPI document as JSON, building it on the first call.
    pub fn document(&self) -> &Value {
        &self.built().0
    }

    /// Returns the methods of the route that matches `path`, formatted for the `Allow` header.
    pub fn methods_of(&self, path: &str) -> String {
        let mut paths = self.document()["paths"].as_object().into_iter().flatten();
        let methods = paths.find(|(pattern, _)| matches(pattern, path)).map(|(_, item)| item);
        let methods = methods.and_then(Value::as_object).into_iter().flatten();
        let methods: Vec<String> = methods.map(|(method, _)| method.to_uppercase()).collect();
        methods.join(", ")
    }
}

/// Retrieves the OpenAPI document of this API.
#[utoipa::path(
    get, path = "/openapi.json", tag = "health",
    responses((status = 200, description = "An OpenAPI 3.1 document.", body = Value))
)]
pub async fn document_json(Extension(description): Extension<Arc<OpenApiSpec>>) -> Response {
    (
        [(header::CONTENT_TYPE, "application/json")],
        description.built().1.clone(),
    )
        .into_response()
}

fn build(features: &[Arc<dyn Feature>]) -> OpenApi {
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
            "api_key_header",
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
        for (method, operation) in operations(item) {
            complete(path, method, operation);
        }
    }
    document
}

/// Returns the operations of a path, each with its HTTP method.
fn operations(item: &mut PathItem) -> impl Iterator<Item = (&'static str, &mut Operation)> {
    [
        ("GET", item.get.as_mut()),
        ("PUT", item.put.as_mut()),
        ("POST", item.post.as_mut()),
        ("DELETE", item.delete.as_mut()),
        ("PATCH", item.patch.as_mut()),
        ("HEAD", item.head.as_mut()),
    ]
    .into_iter()
    .filter_map(|(method, operation)| Some((method, operation?)))
}

/// Fills in the fields that every OpenAPI operation needs: the operation ID, the error response, the security
/// requirements and the `Idempotency-Key` header.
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
    let none: [&str; 0] = [];
    // Keep the security requirements of a route that declares its own, such as a public route.
    if operation.security.is_none() {
        operation.security = if admin {
            Some(vec![
                SecurityRequirement::new("api_key", none),
                SecurityRequirement::new("api_key_header", none),
            ])
        } else if path.starts_with("/v1/") {
            Some(vec![SecurityRequirement::new("token", none)])
        } else {
            None
        };
    }
    let route = format!("{method} {path}");
    let has_key = !WITHOUT_IDEMPOTENCY_KEY
        .iter()
        .any(|without| [path, &route].contains(without));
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

fn matches(pattern: &str, path: &str) -> bool {
    let (mut pattern, mut path) = (pattern.split('/'), path.split('/'));
    loop {
        match (pattern.next(), path.next()) {
            (None, None) => return true,
            (Some(wanted), Some(given)) if wanted == given || wanted.starts_with('{') => {}
            _ => return false,
        }
    }
}

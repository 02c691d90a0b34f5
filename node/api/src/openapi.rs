//! The OpenAPI document: made from the routes themselves.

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

const API_OVERVIEW: &str = "Routing cluster for live chat. Names are snake_case; times are Unix milliseconds (`_ms`); ids are \
texts (`conv_…`, `agt_…`, `que_…`, `ten_…`). Unknown fields are refused. Every error is a problem document (RFC 9457) with a \
stable `code`; after any of them but `outcome_unknown` nothing has changed. Changes of the cluster itself (`/v1/admin/cluster/…`) are \
made shard by shard, and may be half done after an error (`not_finished`, above all): asked for again, they go on where they stopped. A \
command with an `Idempotency-Key` may be repeated on any node: the repeat gets the first answer.";

/// What is no single command to a tenant's log, though it looks like one: it changes the directory, or nothing, and repeats do no harm; or it
/// brings a file, which has ways of its own to go on; or it forgets, and what is forgotten stays so. A path, or one method of it.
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
    /// Describes the public and admin routes of `features`.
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

    /// Returns the document.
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

/// This document.
#[utoipa::path(
    get, path = "/openapi.json", tag = "health",
    responses((status = 200, description = "OpenAPI 3.1", body = Value))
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
        .description("A problem; `code` says which.")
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

/// The operations of a path, by method.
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

/// What is the same for all: the problem response, who may call, the idempotency key of commands.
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
                "201" => "Made.",
                "202" => "Begun.",
                "204" => "Done; there is nothing to say.",
                _ => "Done.",
            };
            response.description = words.to_owned();
        }
    }
    let admin = path.starts_with("/v1/admin/");
    let none: [&str; 0] = [];
    // A route may say itself that it is open.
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
                "`<instance>-<number>`: a random number of the client's, and one that grows with each of its commands",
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

/// `GET /v1/me` → `get_me`: unique, because paths are.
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

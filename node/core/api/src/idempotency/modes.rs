//! Decides how each route honors the key. The router and the OpenAPI document both follow [`Mode::of`].

use std::collections::HashMap;

use axum::extract::{MatchedPath, Request};
use engine::http::caller::IDEMPOTENCY_KEY_MAX_BYTES;
use engine::http::routes::{WORKSPACE_PREFIX, operations};
use protocol::access::Requirement;
use utoipa::openapi::path::{Operation, ParameterBuilder, ParameterIn};
use utoipa::openapi::{HeaderBuilder, ObjectBuilder, OpenApi, RefOr, Required, Type};

use crate::access::requirement_of;

/// How a route returns its first result to a retry.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Mode {
    /// The handler commits one command under the key, and returns its receipt, which the state keeps.
    Receipt,
    /// Like `Receipt`, but the key is looked up only after an error, so it costs no read.
    Message,
    /// Like `Receipt`, but the response has personal data. It is read again, so there is no copy to erase.
    Object,
    /// The response is stored. If a node fails before that, a retry runs the handler again, which must be harmless.
    Stored,
    /// Like `Stored`, for a handler that would have its effect twice. An interrupted request is not run again.
    AtMostOnce,
    /// Like `Stored`, with a body that is streamed.
    Upload,
}

// In these lists, a route is a path that may follow a method. `~` stands for `/v1/admin/tenants/{tenant}`, and a `*` at
// either end matches any text.

/// The routes that ignore the key.
const IGNORED: &[&str] = &[
    // They change nothing.
    "*/try",
    "*/articles/search",
    "*/reports/replay",
    "*/translations",
    "/v1/sms/segments",
    "~/agents/{agent}/token",
    "~/automation/backlog/preview",
    "~/automation/dry-run",
    "~/flows/*",
    "~/holiday-import",
    "~/mailboxes/{name}/check",
    "~/messaging-accounts/{name}/check",
    "~/policy/lint",
    "~/policy/unroutable",
    "~/retention/policy-preview",
    "~/retention/preview",
    // They are steps of a person's sign-in, or change that person's credentials.
    "/v1/logout",
    "/v1/me/passkeys*",
    "/v1/me/password",
    "/v1/me/recovery-codes",
    "/v1/me/sso",
    "/v1/me/totp*",
    "/v1/session/*",
    "~/mailboxes/{name}/sign-in",
    // Their protocols have their own way to resume.
    "/v1/conversations/{conversation}/softphone",
    "/v1/files/{file}",
    "/v1/voice-lines/*",
    "~/import/*",
    // A repetition changes nothing.
    "/v1/canned-responses/files",
    "/v1/conversations/{conversation}/visit",
    // They must work while the tenant accepts no commands.
    "~",
    "~/move",
    "~/search-index/rebuild",
];

/// The routes whose mode does not follow from their method and response.
const EXCEPTIONS: &[(Mode, &[&str])] = &[
    (
        Mode::Message,
        &[
            "/v1/conversations/{conversation}/messages",
            "/v1/conversations/{conversation}/notes",
        ],
    ),
    (Mode::Upload, &["/v1/conversations/{conversation}/files"]),
    (
        Mode::Object,
        &[
            "/v1/contacts",
            "PATCH /v1/contacts/{customer}",
            "/v1/conversations",
            "/v1/conversations/bulk",
            "PATCH /v1/conversations/{conversation}",
            "/v1/conversations/{conversation}/entries/{seq}/split",
            "/v1/conversations/{conversation}/macros",
            "/v1/conversations/{conversation}/merge",
            "/v1/views",
            "PUT /v1/views/{view}",
        ],
    ),
    (
        Mode::Stored,
        &[
            "DELETE /v1/companies/{company}",
            "PUT /v1/contacts/{customer}/hold",
            "/v1/conversations/{conversation}/entries/{seq}",
            "/v1/conversations/{conversation}/entries/{seq}/redact",
            "/v1/conversations/{conversation}/grants/{grant}",
            "PUT ~/calendars/{calendar}",
            "PUT ~/policy",
            "PUT ~/queues/{queue}",
            "PUT ~/routing",
            "PUT ~/rules",
            "PUT ~/skills/{skill}",
        ],
    ),
    (
        Mode::AtMostOnce,
        &[
            "/v1/articles/votes",
            "POST /v1/call-campaigns/{campaign}/contacts/{entry}/*",
            "/v1/canned-responses/{name}/uses",
            "/v1/contact-import",
            "/v1/conversations/{conversation}/integration/notes",
            "~/agents/{agent}/password-reset",
            "POST ~/api-keys*",
            "POST ~/invitations*",
            "~/mailboxes/{name}/test",
            "~/report-schedules/{name}/send",
            "~/voice-lines/{name}/test-call",
        ],
    ),
];

/// The routes whose stored responses may describe a contact without belonging to a conversation.
const ABOUT_CONTACTS: &[&str] = &["/v1/call-campaigns/*", "/v1/contact-import", "/v1/do-not-call*"];

fn is_listed(routes: &[&str], method: &str, path: &str) -> bool {
    let path = path.replacen(WORKSPACE_PREFIX, "~", 1);
    routes.iter().any(|route| {
        let (listed_method, pattern) = route.split_once(' ').unwrap_or((method, route));
        let matches = match pattern.split_once('*') {
            Some((prefix, suffix)) => path.starts_with(prefix) && path.ends_with(suffix),
            None => path == pattern,
        };
        matches && listed_method == method
    })
}

pub(super) fn may_describe_contacts(path: &str) -> bool {
    is_listed(ABOUT_CONTACTS, "POST", path)
}

fn returns_receipt(operation: &Operation) -> bool {
    let Some(RefOr::T(response)) = operation.responses.responses.get("200") else {
        return false;
    };
    serde_json::json!(response.content)["application/json"]["schema"]["$ref"] == "#/components/schemas/ReceiptBody"
}

impl Mode {
    /// Returns the mode of an operation, or `None` if it ignores the key.
    fn of(method: &str, path: &str, operation: &Operation) -> Option<Self> {
        let has_tenant = path.starts_with(WORKSPACE_PREFIX) || !path.starts_with("/v1/admin/");
        let has_caller = requirement_of(operation)? != Requirement::Public;
        if !has_tenant || !has_caller || matches!(method, "GET" | "HEAD") || is_listed(IGNORED, method, path) {
            return None;
        }
        match EXCEPTIONS.iter().find(|(_, routes)| is_listed(routes, method, path)) {
            Some((mode, _)) => Some(*mode),
            None if returns_receipt(operation) => Some(Self::Receipt),
            // PUT and DELETE are idempotent by definition.
            None => matches!(method, "POST" | "PATCH").then_some(Self::Stored),
        }
    }

    pub(super) fn stores_response(self) -> bool {
        matches!(self, Self::Stored | Self::AtMostOnce | Self::Upload)
    }
}

/// The mode of each method of each route that honors the key.
pub(crate) struct Modes(HashMap<String, HashMap<&'static str, Mode>>);

impl Modes {
    pub(crate) fn new(documents: [&mut OpenApi; 2]) -> Self {
        let mut modes: HashMap<_, HashMap<_, _>> = HashMap::new();
        for (path, item) in documents.into_iter().flat_map(|document| &mut document.paths.paths) {
            for (method, operation) in operations(item) {
                if let Some(mode) = operation
                    .as_ref()
                    .and_then(|operation| Mode::of(method, path, operation))
                {
                    modes.entry(path.clone()).or_default().insert(method, mode);
                }
            }
        }
        Self(modes)
    }

    pub(super) fn find(&self, request: &Request) -> Option<(MatchedPath, Mode)> {
        let route = request.extensions().get::<MatchedPath>()?;
        let mode = self.0.get(route.as_str())?.get(request.method().as_str())?;
        Some((route.clone(), *mode))
    }
}

/// Adds the request and response headers to an operation that honors the key.
pub(crate) fn describe(method: &str, path: &str, operation: &mut Operation) {
    let retry = match Mode::of(method, path, operation) {
        None => return,
        Some(Mode::Object) => "has no further effect, and returns the current state of the same object",
        Some(Mode::AtMostOnce) => {
            "returns the first result, or `idempotency_result_unavailable` after a server error or node failure"
        }
        Some(_) => "returns the first result",
    };
    let schema = ObjectBuilder::new()
        .schema_type(Type::String)
        .min_length(Some(1))
        .max_length(Some(IDEMPOTENCY_KEY_MAX_BYTES));
    let key = ParameterBuilder::new()
        .name("Idempotency-Key")
        .parameter_in(ParameterIn::Header)
        .required(Required::False)
        .description(Some(format!(
            "A unique ASCII string, such as a UUID. For 24 hours, a retry with the same key {retry}."
        )))
        .schema(Some(schema));
    operation.parameters.get_or_insert_default().push(key.build().into());
    for (status, response) in &mut operation.responses.responses {
        if let (true, RefOr::T(response)) = (status.starts_with('2'), response) {
            let header = HeaderBuilder::new().description(Some("`true` if the request had already been carried out."));
            response
                .headers
                .insert("Idempotent-Replayed".to_owned(), header.build().into());
        }
    }
}

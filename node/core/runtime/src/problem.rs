//! API error responses, as RFC 9457 problem details with a stable `code`.

use axum::http::{HeaderValue, StatusCode, header};
use axum::response::{IntoResponse, Response};
use cluster::backup::BackupError;
use cluster::error::{InitError, MembershipError};
use policy::schema_reader::ValidationError;
use protocol::access::Denied;
use protocol::frames::{ErrorFrame, ServerFrame};
use routing::rejection::{CHANNEL_NOT_SERVED, Rejection};
use serde::Serialize;
use utoipa::ToSchema;

use crate::error::EngineError;
use crate::limits::DISK_FULL_RETRY_MS;

/// The maximum number of field errors in one response.
const FIELD_ERRORS_MAX: usize = 20;

/// The media type of an RFC 9457 error response.
pub const MEDIA_TYPE: &str = "application/problem+json";

/// An API error in the RFC 9457 problem details format. The request had no effect, unless the code is
/// `outcome_unknown`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, ToSchema)]
pub struct Problem {
    /// A URI that identifies the type of error: `urn:kaiwa:problem:` followed by `code`.
    #[serde(rename = "type")]
    #[schema(rename = "type", value_type = String, example = "urn:kaiwa:problem:unknown_field")]
    pub kind: Box<str>,
    /// The reason phrase of the HTTP status.
    #[schema(example = "Unprocessable Entity")]
    pub title: &'static str,
    /// The HTTP status code of the response.
    #[schema(example = 422)]
    pub status: u16,
    /// A human-readable description of the error.
    pub detail: String,
    /// A stable, machine-readable error code in snake_case.
    #[schema(example = "unknown_field")]
    pub code: &'static str,
    /// The invalid fields of the request body, or a more specific cause. Absent if there is neither.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub errors: Vec<FieldProblem>,
    /// The suggested delay before retrying, in milliseconds, or `None` if a retry would not help.
    #[serde(skip)]
    #[schema(ignore)]
    pub retry_after_ms: Option<u64>,
}

/// A validation error in one field of a request body.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, ToSchema)]
pub struct FieldProblem {
    /// A JSON Pointer (RFC 6901) to the invalid field. It is empty if the cause is the request as a whole.
    #[schema(example = "/message/text")]
    pub pointer: String,
    /// A stable, machine-readable code, such as `missing_field`. For `policy_rejected`, it is that of the routing check.
    // Release 1.0 omits it, and a client may reach such a node.
    #[schema(required = false, example = "missing_field")]
    pub code: &'static str,
    /// A human-readable description of why the field is invalid.
    pub detail: String,
}

/// The code of an error response, which is kept in its extensions for middleware.
#[derive(Clone, Copy, Debug)]
pub struct ErrorCode(pub &'static str);

/// The default retry delay for 429 and 503 responses.
const RETRY_AFTER_MS: u64 = 1_000;

impl Problem {
    /// Creates an API error. For the statuses 429 and 503, it suggests a retry after one second.
    pub fn new(status: StatusCode, code: &'static str, detail: impl Into<String>) -> Self {
        let passes = matches!(status, StatusCode::TOO_MANY_REQUESTS | StatusCode::SERVICE_UNAVAILABLE);
        Self {
            kind: format!("urn:kaiwa:problem:{code}").into(),
            title: status.canonical_reason().unwrap_or("Error"),
            status: status.as_u16(),
            detail: detail.into(),
            code,
            errors: Vec::new(),
            retry_after_ms: passes.then_some(RETRY_AFTER_MS),
        }
    }

    /// Attributes the error to the field of the request body at the JSON Pointer `pointer`.
    pub fn at(mut self, pointer: impl Into<String>) -> Self {
        self.errors.push(FieldProblem {
            pointer: pointer.into(),
            code: self.code,
            detail: self.detail.clone(),
        });
        self
    }

    /// Creates a 400 error, for a request that cannot be parsed.
    pub fn bad_request(code: &'static str, detail: impl Into<String>) -> Self {
        Self::new(StatusCode::BAD_REQUEST, code, detail)
    }

    /// Creates a 422 error, for a request whose field at the JSON Pointer `pointer` is invalid.
    pub fn invalid(code: &'static str, pointer: impl Into<String>, detail: impl Into<String>) -> Self {
        Self::new(StatusCode::UNPROCESSABLE_ENTITY, code, detail).at(pointer)
    }

    /// Creates a 422 error, for a well-formed request that cannot be carried out.
    pub fn unprocessable(code: &'static str, detail: impl Into<String>) -> Self {
        Self::new(StatusCode::UNPROCESSABLE_ENTITY, code, detail)
    }

    /// Creates a 401 error, for missing or invalid credentials.
    pub fn unauthenticated(code: &'static str, detail: impl Into<String>) -> Self {
        Self::new(StatusCode::UNAUTHORIZED, code, detail)
    }

    /// Creates a 403 error with the code `forbidden`.
    pub fn forbidden(detail: impl Into<String>) -> Self {
        Self::new(StatusCode::FORBIDDEN, "forbidden", detail)
    }

    /// Creates a 404 error. `code` names the kind of object that was not found, as in `unknown_queue`.
    pub fn not_found(code: &'static str, detail: impl Into<String>) -> Self {
        Self::new(StatusCode::NOT_FOUND, code, detail)
    }

    /// Creates the 404 error `unknown_conversation`, which is used for both nonexistent and inaccessible conversations.
    pub fn no_such_conversation() -> Self {
        Self::not_found("unknown_conversation", "the conversation was not found")
    }

    /// Creates a generic 500 error that reveals no details to the client.
    pub fn internal() -> Self {
        Self::new(StatusCode::INTERNAL_SERVER_ERROR, "internal", "internal error")
    }
}

impl From<EngineError> for Problem {
    fn from(error: EngineError) -> Self {
        if let EngineError::Internal(why) = &error {
            tracing::error!(why = %why, "internal error");
            return Self::internal();
        }
        let status = StatusCode::from_u16(error.status()).unwrap_or(StatusCode::INTERNAL_SERVER_ERROR);
        if error.code() == "unknown_conversation" {
            return Self::no_such_conversation();
        }
        let mut problem = Self::new(status, error.code(), error.to_string());
        // Clients of release 1.0 expect `no_capacity`, so the specific code is only an addition.
        if matches!(&error, EngineError::Rejected(Rejection::NoCapacity { why }) if why == CHANNEL_NOT_SERVED) {
            problem.errors.push(FieldProblem {
                pointer: String::new(),
                code: "channel_not_served",
                detail: problem.detail.clone(),
            });
        }
        problem.retry_after_ms = match error {
            EngineError::Overloaded { retry_after_ms } | EngineError::RequestQuotaExceeded { retry_after_ms } => {
                Some(retry_after_ms.max(10))
            }
            EngineError::Rejected(Rejection::TooManyUploads) => Some(RETRY_AFTER_MS),
            EngineError::TenantThrottled { retry_after_ms } => Some(retry_after_ms),
            EngineError::NoLeader => Some(100),
            EngineError::SearchUnavailable => Some(RETRY_AFTER_MS),
            EngineError::OutcomeUnknown => Some(50),
            EngineError::Stopping => Some(500),
            EngineError::EncryptionKeyUnavailable => Some(RETRY_AFTER_MS),
            EngineError::ArchiveUnavailable(_) | EngineError::ArchiveBusy => Some(RETRY_AFTER_MS),
            EngineError::DiskFull => Some(DISK_FULL_RETRY_MS),
            EngineError::Rejected(_)
            | EngineError::UnknownTenant
            | EngineError::InvalidSearch(_)
            | EngineError::NotSwitchedOn { .. }
            | EngineError::ArchiveCorrupt(_)
            | EngineError::ArchiveNotCached
            | EngineError::Internal(_) => None,
        };
        problem
    }
}

impl From<Denied> for Problem {
    fn from(denied: Denied) -> Self {
        match denied {
            Denied::Hidden => Self::no_such_conversation(),
            Denied::Forbidden(why) => Self::forbidden(why),
            Denied::ReservedAttribute(why) => Self::new(StatusCode::FORBIDDEN, "reserved_attribute", why),
            Denied::EpochMissing => Self::invalid("epoch_missing", "/epoch", denied.to_string()),
        }
    }
}

impl Problem {
    /// Converts the error to a WebSocket `error` frame. `id` is that of the client's frame, if it could be parsed.
    pub fn frame(self, id: Option<u64>) -> ServerFrame {
        let specific = self.errors.first().filter(|first| first.code != self.code);
        ServerFrame::Error(ErrorFrame {
            id,
            code: self.code.to_owned(),
            reason: specific.map(|first| first.code.to_owned()),
            detail: self.detail,
            retry_after_ms: self.retry_after_ms,
        })
    }
}

impl IntoResponse for Problem {
    fn into_response(self) -> Response {
        let status = StatusCode::from_u16(self.status).unwrap_or(StatusCode::INTERNAL_SERVER_ERROR);
        let mut response = (status, axum::Json(&self)).into_response();
        response.extensions_mut().insert(ErrorCode(self.code));
        let headers = response.headers_mut();
        headers.insert(header::CONTENT_TYPE, HeaderValue::from_static(MEDIA_TYPE));
        headers.insert(header::CACHE_CONTROL, HeaderValue::from_static("no-store"));
        if let Some(wait_ms) = self.retry_after_ms {
            headers.insert(header::RETRY_AFTER, HeaderValue::from(wait_ms.div_ceil(1_000).max(1)));
        }
        if status == StatusCode::UNAUTHORIZED {
            let challenge = match self.code {
                "unauthenticated" => "Bearer realm=\"kaiwa\"",
                _ => "Bearer realm=\"kaiwa\", error=\"invalid_token\"",
            };
            headers.insert(header::WWW_AUTHENTICATE, HeaderValue::from_static(challenge));
        }
        response
    }
}

impl FromIterator<ValidationError> for Problem {
    /// Combines validation errors into one 422 error that lists them. Its code and message come from the first error.
    fn from_iter<I: IntoIterator<Item = ValidationError>>(faults: I) -> Self {
        let mut problem: Option<Self> = None;
        for fault in faults.into_iter().take(FIELD_ERRORS_MAX) {
            let detail = match fault.right.as_str() {
                "" => fault.wrong,
                right => format!("{}: {right}", fault.wrong),
            };
            let field = FieldProblem {
                pointer: fault.path,
                code: fault.code,
                detail,
            };
            let problem = problem
                .get_or_insert_with(|| Self::new(StatusCode::UNPROCESSABLE_ENTITY, fault.code, field.detail.clone()));
            problem.errors.push(field);
        }
        problem.unwrap_or_else(Self::internal)
    }
}

impl From<InitError> for Problem {
    fn from(error: InitError) -> Self {
        let (status, code) = match &error {
            InitError::NotAmongNodes(_) => (StatusCode::UNPROCESSABLE_ENTITY, "node_not_listed"),
            InitError::AlreadyInCluster(_) => (StatusCode::CONFLICT, "already_in_cluster"),
            InitError::Unreachable(..) => (StatusCode::BAD_GATEWAY, "node_unreachable"),
            InitError::Incompatible(..) => (StatusCode::CONFLICT, "incompatible_format"),
            InitError::NonVoting(_) => (StatusCode::CONFLICT, "node_non_voting"),
            InitError::NoLeader(_) => (StatusCode::SERVICE_UNAVAILABLE, "no_leader"),
            InitError::Start(_) => (StatusCode::INTERNAL_SERVER_ERROR, "internal"),
        };
        Self::new(status, code, error.to_string())
    }
}

impl From<MembershipError> for Problem {
    fn from(error: MembershipError) -> Self {
        let (status, code) = match &error {
            MembershipError::NoLeader(_) => (StatusCode::SERVICE_UNAVAILABLE, "no_leader"),
            MembershipError::UnknownNode(_) => (StatusCode::NOT_FOUND, "unknown_node"),
            MembershipError::Unreachable(..) => (StatusCode::BAD_GATEWAY, "node_unreachable"),
            MembershipError::Incompatible(..) => (StatusCode::CONFLICT, "incompatible_format"),
            MembershipError::QuorumAtRisk { .. } => (StatusCode::CONFLICT, "quorum_at_risk"),
            MembershipError::TooOld { .. } => (StatusCode::CONFLICT, "build_too_old"),
            MembershipError::Timeout(..) => (StatusCode::GATEWAY_TIMEOUT, "not_finished"),
            MembershipError::NonVotingNotEnabled(_) => (StatusCode::CONFLICT, "feature_not_enabled"),
            MembershipError::NonVoting(_) => (StatusCode::CONFLICT, "node_non_voting"),
            MembershipError::OtherCluster(_) => (StatusCode::CONFLICT, "cluster_mismatch"),
            MembershipError::Stopped => (StatusCode::SERVICE_UNAVAILABLE, "stopping"),
        };
        Self::new(status, code, error.to_string())
    }
}

impl From<BackupError> for Problem {
    fn from(error: BackupError) -> Self {
        let (status, code) = match &error {
            BackupError::NoReplica(_) => (StatusCode::NOT_FOUND, "unknown_shard"),
            BackupError::Read(_) | BackupError::NoSnapshot(..) => (StatusCode::SERVICE_UNAVAILABLE, "no_leader"),
        };
        Self::new(status, code, error.to_string())
    }
}

#[cfg(test)]
mod codes;

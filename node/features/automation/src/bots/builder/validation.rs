//! Lists everything that is wrong with an unsaved flow.

use axum::Json;
use axum::extract::State;
use engine::http::caller::Administrator;
use engine::http::input::{JsonBody, PathParams};
use engine::service::records::KeyRange;
use engine::{AppState, Reply, query};
use policy::resources::{Flow, Secret, id_of};
use policy::schema_reader::{self, NoNames, json_tree};
use routing::ids::TenantId;
use runtime::problem::Problem;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use utoipa::ToSchema;

use crate::bots::recordings::RECORDINGS;

/// A request to validate a flow.
#[derive(Debug, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct FlowValidationRequest {
    /// The flow. It does not need to match the schema of a flow.
    #[schema(value_type = std::collections::BTreeMap<String, Value>)]
    flow: Value,
}

/// The result of validating a flow.
#[derive(Debug, Serialize, ToSchema)]
pub(crate) struct FlowValidation {
    /// The problems, ordered by step.
    problems: Vec<FlowProblem>,
}

/// A problem in a flow.
#[derive(Debug, Serialize, ToSchema)]
pub(crate) struct FlowProblem {
    /// A JSON pointer into the flow.
    #[schema(example = "/steps/2/choose/options/0/next")]
    pointer: String,
    /// The index of the step, or `null` for the flow as a whole.
    step: Option<usize>,
    /// A stable code, such as `missing_message`, `unknown_step`, `invalid_expression` or `unreachable_step`.
    code: &'static str,
    /// A description in English.
    detail: String,
    /// Whether the problem prevents publishing.
    severity: FlowProblemSeverity,
}

/// The severity of a problem in a flow.
#[derive(Debug, Serialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub(crate) enum FlowProblemSeverity {
    /// The flow cannot be published.
    Error,
    /// The flow can be published, but may not do what its author intends.
    Warning,
}

impl FlowProblem {
    fn error(pointer: String, code: &'static str, detail: impl Into<String>) -> Self {
        let step = pointer
            .strip_prefix("/steps/")
            .and_then(|rest| rest.split('/').next()?.parse().ok());
        Self {
            pointer,
            step,
            code,
            detail: detail.into(),
            severity: FlowProblemSeverity::Error,
        }
    }
}

/// Validates a flow without saving it.
///
/// The response lists the problems of all steps. An invalid flow is not an error of the request.
///
/// # Errors
///
/// Returns 404 `unknown_tenant` if the tenant does not exist.
#[utoipa::path(
    post, path = "/v1/admin/tenants/{tenant}/flows/validate", tag = "automation", request_body = FlowValidationRequest,
    params(("tenant" = String, Path, description = "The ID of the tenant.")), responses((status = 200, body = FlowValidation)),
    extensions(("x-permission" = json!("settings:read | settings:write")), ("x-audit" = json!("none")))
)]
pub(crate) async fn validate_flow(
    State(state): State<AppState>,
    _: Administrator,
    PathParams(tenant): PathParams<TenantId>,
    JsonBody(request): JsonBody<FlowValidationRequest>,
) -> Reply<FlowValidation> {
    // A long flow has hundreds of expressions to compile.
    let checked = runtime::task::spawn_blocking(move || check(request.flow)).await;
    let (flow, mut problems) = checked.map_err(|_| Problem::internal())?;
    if let Some(flow) = flow {
        problems.extend(check_references(&state, tenant, &flow).await?);
    }
    problems.sort_by_key(|problem| problem.step);
    Ok(Json(FlowValidation { problems }))
}

/// Checks `source` against the schema of a flow.
fn parse(source: &Value) -> (Option<Flow>, Vec<FlowProblem>) {
    let mut errors = Vec::new();
    let flow = match json_tree(source.to_string().as_bytes()) {
        Ok(tree) => schema_reader::read(&tree, &NoNames, &mut errors),
        Err(error) => {
            return (
                None,
                vec![FlowProblem::error(String::new(), "invalid_value", error.to_string())],
            );
        }
    };
    let problems = errors.into_iter().map(|error| {
        let detail = format!("{}; {}", error.wrong, error.right);
        FlowProblem::error(error.path, error.code, detail.trim_end_matches("; "))
    });
    (flow, problems.collect())
}

fn check(mut source: Value) -> (Option<Flow>, Vec<FlowProblem>) {
    let (flow, mut problems) = parse(&source);
    for step in flow.iter().flat_map(Flow::unreachable_steps) {
        problems.push(FlowProblem {
            severity: FlowProblemSeverity::Warning,
            ..FlowProblem::error(
                format!("/steps/{step}"),
                "unreachable_step",
                "no step leads to this step",
            )
        });
    }
    for flow in flow.as_slice() {
        for (step, field, name) in flow.unverified_attributes() {
            if flow.reads_trusted(name) {
                let detail =
                    format!("the flow reads `trusted.{name}`, but this value derives from the customer's input");
                problems.push(FlowProblem {
                    severity: FlowProblemSeverity::Warning,
                    ..FlowProblem::error(format!("/steps/{step}/{field}/{name}"), "unverified_attribute", detail)
                });
            }
        }
    }
    let flow = flow.or_else(|| {
        // Placeholders for the malformed steps let the others be checked.
        for index in problems.iter().filter_map(|problem| problem.step) {
            let step = source.get_mut("steps")?.get_mut(index)?;
            *step = json!({"name": step["name"].as_str().filter(|name| !name.is_empty()), "end": {}});
        }
        parse(&source).0
    });
    for problem in flow.iter().flat_map(Flow::problems) {
        problems.push(FlowProblem::error(
            format!("/steps/{}{}", problem.step, problem.field),
            problem.code,
            problem.detail,
        ));
    }
    (flow, problems)
}

async fn check_references(state: &AppState, tenant: TenantId, flow: &Flow) -> Result<Vec<FlowProblem>, Problem> {
    let mut problems = Vec::new();
    let queues = state.query(tenant, query::Queues).await?;
    let recordings = state.records(tenant).keys(RECORDINGS, KeyRange::all()).await?;
    for (index, step) in flow.steps.iter().enumerate() {
        for (language, name) in &step.play {
            if recordings.iter().all(|(known, _)| known != name) {
                let detail = format!("the recording `{name}` does not exist");
                problems.push(FlowProblem {
                    severity: FlowProblemSeverity::Warning,
                    ..FlowProblem::error(format!("/steps/{index}/play/{language}"), "unknown_recording", detail)
                });
            }
        }
        if let Some((action, queue)) = step.queue()
            && queues.iter().all(|known| known.queue != queue)
        {
            problems.push(FlowProblem::error(
                format!("/steps/{index}/{action}/queue"),
                "unknown_queue",
                "the queue does not exist",
            ));
        }
    }
    for (alias, name) in flow.secrets.iter().take(routing::limits::RESOURCE_NEEDS_MAX) {
        let secret = state
            .query(
                tenant,
                query::Resource {
                    id: id_of::<Secret>(name),
                    version: None,
                },
            )
            .await?;
        if secret.is_none_or(|secret| secret.body.is_none()) {
            // The name is not repeated, because people enter the credential itself in its place.
            problems.push(FlowProblem::error(
                "/secrets".to_owned(),
                "unknown_secret",
                format!("the secret for `{alias}` does not exist"),
            ));
        }
    }
    Ok(problems)
}

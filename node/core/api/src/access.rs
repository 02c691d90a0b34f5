//! The layer that authenticates each request, and enforces the `x-permission` and `x-audit` of its route.

mod audit;

use std::collections::HashMap;
use std::sync::Arc;

use axum::extract::{FromRequestParts, MatchedPath, RawPathParams, Request, State};
use axum::http::request::Parts;
use axum::http::{Method, StatusCode, header};
use axum::middleware::Next;
use axum::response::{IntoResponse, Response};
use engine::http::body_budget::BodyCharge;
use engine::http::caller::{Administrator, Caller, authenticate_operator};
use engine::http::client_address::ClientAddress;
use engine::http::routes::{PERMISSION_EXTENSION, WORKSPACE_PREFIX, operations};
use engine::{AppState, freshness};
use policy::resources::Kind;
use protocol::access::{Audit, IdentityKind, Requirement};
use routing::ids::TenantId;
use runtime::budgets::address_key;
use runtime::metrics;
use runtime::problem::Problem;
use runtime::workload::{self, Party};
use utoipa::openapi::OpenApi;
use utoipa::openapi::path::Operation;

/// One of a node's two HTTP listeners.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Port {
    /// The port for customers, members of a workspace and API keys.
    Public,
    /// The port for the operator.
    Admin,
}

/// Returns the requirement that an operation declares, or `None` if it is missing or invalid.
pub(crate) fn requirement_of(operation: &Operation) -> Option<Requirement> {
    operation
        .extensions
        .as_ref()?
        .get(PERMISSION_EXTENSION)?
        .as_str()?
        .parse()
        .ok()
}

/// Returns whether an operation from a feature's `admin_routes` is also served on the public port.
pub(crate) fn administers_workspace(path: &str, operation: &Operation) -> bool {
    path.starts_with(WORKSPACE_PREFIX) && requirement_of(operation) != Some(Requirement::Operator)
}

/// Returns what reading or changing the resources of one kind requires.
pub(crate) fn resource_requirement(kind: &Kind, is_read: bool) -> Requirement {
    match is_read {
        true => kind.read_requirement(),
        false => kind.write_requirement(),
    }
}

/// How a port treats one method of a path.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Rule {
    /// The caller must meet the requirement.
    Require(Requirement),
    /// The route exists only on the admin port.
    Hidden,
    /// The route has no valid `x-permission`, so nobody may call it.
    Undeclared,
}

/// The requirements of all routes of one port.
pub(crate) struct AccessRules {
    port: Port,
    by_path: HashMap<String, Vec<(&'static str, Rule)>>,
    /// The methods of each path whose audit record this layer writes.
    audited: HashMap<String, Vec<(&'static str, Audit)>>,
}

impl AccessRules {
    /// Creates rules that refuse every route.
    pub(crate) fn new(port: Port) -> Self {
        let (by_path, audited) = (HashMap::new(), HashMap::new());
        Self { port, by_path, audited }
    }

    /// Adds the operations of `document`. Those for which `is_served` returns `false` appear not to exist.
    pub(crate) fn with(mut self, document: OpenApi, is_served: fn(&str, &Operation) -> bool) -> Self {
        for (path, mut item) in document.paths.paths {
            for (method, operation) in operations(&mut item) {
                if let Some(audit) = operation.as_ref().and_then(audit::written_by_layer) {
                    self.audited.entry(path.clone()).or_default().push((method, audit));
                }
            }
            let rules = operations(&mut item).into_iter().filter_map(|(method, operation)| {
                let operation = operation.as_ref()?;
                let rule = match is_served(&path, operation) {
                    true => requirement_of(operation).map_or(Rule::Undeclared, Rule::Require),
                    false => Rule::Hidden,
                };
                Some((method, rule))
            });
            self.by_path.entry(path.clone()).or_default().extend(rules);
        }
        self
    }

    /// Returns the declaration of a request whose audit record this layer writes.
    fn audit_of(&self, route: &str, method: &Method) -> Option<&Audit> {
        let mut methods = self.audited.get(route)?.iter();
        let found = methods.find(|(name, _)| *name == method.as_str() || (*name == "GET" && *method == Method::HEAD));
        found.map(|(_, audit)| audit)
    }

    /// Returns the requirement of a request that matched the route pattern `route`, or the response that refuses it.
    fn find(&self, route: &str, parts: &Parts) -> Result<Requirement, Box<Response>> {
        let undeclared = [(parts.method.as_str(), Rule::Undeclared)];
        let rules: &[(&str, Rule)] = match self.by_path.get(route) {
            Some(rules) => rules,
            None => &undeclared,
        };
        let rule_of = |method: &str| rules.iter().find(|(name, _)| *name == method).map(|(_, rule)| *rule);
        // axum answers HEAD with the GET handler.
        let rule = rule_of(parts.method.as_str()).or_else(|| rule_of("GET").filter(|_| parts.method == Method::HEAD));
        let served = rules
            .iter()
            .filter(|(_, rule)| *rule != Rule::Hidden)
            .map(|(method, _)| *method);
        Err(Box::new(match rule {
            Some(Rule::Require(requirement)) => return Ok(requirement),
            Some(Rule::Undeclared) => {
                tracing::error!(route, method = %parts.method, "refused a route that has no valid `x-permission`");
                Problem::internal().into_response()
            }
            None if served.clone().next().is_some() => method_not_allowed(&parts.method, served.collect()),
            Some(Rule::Hidden) | None => unknown_route(parts.uri.path(), self.port).into_response(),
        }))
    }
}

/// Returns the error for a path that `port` does not serve.
pub(crate) fn unknown_route(path: &str, port: Port) -> Problem {
    let path: String = path.chars().take(200).collect();
    let hint = if port == Port::Public && path.starts_with("/v1/admin/") {
        "the operator's routes are served by the admin listener (`node.admin_listen`)"
    } else {
        "see /openapi.json"
    };
    Problem::not_found("unknown_route", format!("no route matches {path}; {hint}"))
}

fn method_not_allowed(method: &Method, mut allowed: Vec<&str>) -> Response {
    allowed.sort_unstable();
    let allowed = allowed.join(", ");
    let detail = format!("this route does not support {method}; allowed methods: {allowed}");
    let problem = Problem::new(StatusCode::METHOD_NOT_ALLOWED, "method_not_allowed", detail);
    ([(header::ALLOW, allowed)], problem).into_response()
}

/// Middleware that admits a request only if its caller meets the route's requirement, and stores the caller for the
/// extractors.
pub(crate) async fn enforce(
    State((rules, state)): State<(Arc<AccessRules>, AppState)>,
    request: Request,
    next: Next,
) -> Response {
    // Other requests may write on another task and read the result, so each of their queries has its own barrier.
    let (is_read, serve) = (request.method().is_safe(), admit_and_run(rules, state, request, next));
    if is_read {
        freshness::as_of_now(serve).await
    } else {
        serve.await
    }
}

async fn admit_and_run(rules: Arc<AccessRules>, state: AppState, request: Request, next: Next) -> Response {
    // Without a matching route, only the fallback can run.
    let Some(route) = request.extensions().get::<MatchedPath>().cloned() else {
        return next.run(request).await;
    };
    let (mut parts, body) = request.into_parts();
    let requirement = match rules.find(route.as_str(), &parts) {
        Ok(requirement) => requirement,
        Err(refusal) => return *refusal,
    };
    let admitted = match rules.port {
        _ if requirement == Requirement::Public => Ok(()),
        Port::Admin => authenticate_operator(&parts.headers, &state).map(|name| {
            BodyCharge::exempt(&parts.extensions);
            parts.extensions.insert(Administrator::Operator(name));
        }),
        Port::Public => admit(&mut parts, &state, route.as_str(), requirement).await,
    };
    if let Err(problem) = admitted {
        return problem.into_response();
    }
    let operation = format!("{} {}", parts.method, route.as_str());
    if let Err(problem) = workload::admit(party_of(&parts), operation).await {
        return problem.into_response();
    }
    match rules.audit_of(route.as_str(), &parts.method) {
        // Boxed, so that the future of every other request stays small.
        Some(declared) => {
            let audited = Box::pin(audit::run(&state, declared, route.as_str(), (parts, body), next));
            audited.await.into_response()
        }
        None => next.run(Request::from_parts(parts, body)).await,
    }
}

/// Returns who pays for an admitted request. Anyone can get a visitor's token, so a customer does not count as the tenant.
fn party_of(parts: &Parts) -> Party {
    match parts.extensions.get::<Caller>() {
        Some(Caller(identity)) if identity.customer().is_none() => Party::Tenant(identity.tenant),
        _ => Party::Address(address_key(ClientAddress::of(&parts.extensions).0)),
    }
}

/// Authenticates and authorizes a request on the public port.
async fn admit(parts: &mut Parts, state: &AppState, route: &str, mut requirement: Requirement) -> Result<(), Problem> {
    let Caller(identity) = Caller::from_request_parts(parts, state).await?;
    if !matches!(identity.who, IdentityKind::Customer(_)) {
        BodyCharge::assign_to_tenant(&parts.extensions, identity.tenant);
    }
    let is_workspace = route.starts_with(WORKSPACE_PREFIX);
    if route.contains("{tenant}") {
        let params = RawPathParams::from_request_parts(parts, state).await;
        let params = params.map_err(|error| Problem::bad_request("bad_id", error.body_text()))?;
        let param = |wanted: &str| params.iter().find(|(name, _)| *name == wanted).map(|(_, value)| value);
        if param("tenant").and_then(|id| id.parse::<TenantId>().ok()) != Some(identity.tenant) {
            metrics::auth_failure("other_tenant");
            return Err(Problem::not_found("unknown_tenant", "the tenant was not found"));
        }
        // The resource routes are shared by all kinds, so they declare every permission that some kind accepts.
        if route.contains("/resources/{kind}")
            && let Some(kind) = param("kind").and_then(Kind::named)
        {
            requirement = resource_requirement(&kind, parts.method.is_safe());
        }
    }
    identity
        .check(requirement)
        .inspect_err(|_| metrics::auth_failure("permission"))?;
    if is_workspace && identity.customer().is_none() {
        parts.extensions.insert(Administrator::Workspace(identity));
    }
    Ok(())
}

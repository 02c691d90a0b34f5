//! Finds the users of a tag, team, queue or anything else that a setting can refer to, and keeps references intact.
//!
//! `routing::settings::references` and `policy::resources::references` find the references. This module applies two
//! rules before a command is proposed:
//!
//! - **What is in use cannot be deleted.** The search reads the bodies of resources, because release 1.0 stored only
//!   some of their dependencies. Other people's personal views do not count, since the caller cannot change them.
//! - **A new reference by ID must have a target.** A condition may name a tag, team or field that is not defined yet,
//!   a routing rule may prefer an agent who is added later, and a reference that already dangles may stay.
//!
//! From log version 2 the state machine repeats both checks, so a concurrent change cannot defeat them.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use axum::http::StatusCode;
use futures::future::BoxFuture;
use policy::resources::references::{self, Reference};
use policy::resources::{KINDS, Kind};
use protocol::access::{Identity, Permission, Requirement};
use routing::command::Command;
use routing::ids::TenantId;
use routing::limits::RESOURCE_NEEDS_MAX;
use routing::settings::Policy;
use routing::settings::references::{
    TYPED_REFERENCES_SINCE, of_agent, of_classification, of_queue, of_rule, of_sla, of_view, required_by_view,
};
use routing::settings::resources::{Needed, ResourceChange, ResourceId};
use routing::settings::roles::{ROLE_KIND, TEAM_KIND};
use routing::settings::saved_views::SavedView;
use runtime::error::EngineError;
use runtime::problem::Problem;
use serde::Serialize;
use serde_json::Value;
use utoipa::ToSchema;

use super::{AppState, display_names};
use crate::executor::list_resources;
use crate::query;

/// The most users that an error message names.
const NAMED_USERS_MAX: usize = 20;

/// A setting that refers to something.
#[derive(Clone, Debug, Serialize, ToSchema)]
pub struct Dependent {
    /// A kind of resource, or `agent`, `queue`, `routing_rule`, `sla` or `view`.
    #[schema(example = "automation_rule")]
    pub kind: String,
    /// The setting's name. The routing fallback is the routing rule `fallback`. If you may not read settings of this
    /// kind, the name is empty, and the ID and the title are omitted.
    pub name: String,
    /// The ID of an agent, queue or view.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub id: Option<String>,
    /// The title or display name of a setting that has one.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub title: Option<String>,
}

impl Dependent {
    fn new(kind: &str, name: &str, id: Option<String>) -> Self {
        Self {
            kind: kind.to_owned(),
            name: name.to_owned(),
            id,
            title: None,
        }
    }

    /// Removes everything but the kind, unless `by` may read settings of that kind.
    pub fn redacted_for(self, by: &Identity) -> Self {
        match check_readable(by, &self.kind) {
            Ok(()) => self,
            Err(_) => Self::new(&self.kind, "", None),
        }
    }
}

impl fmt::Display for Dependent {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.name.is_empty() {
            true => write!(f, "{} (name hidden)", self.kind),
            false => write!(f, "{} `{}`", self.kind, self.name),
        }
    }
}

/// The users of each target that has any.
type Uses = BTreeMap<Needed, Vec<Dependent>>;

/// Checks that `by` may read or change settings of a kind: a kind of resource, `agent`, `view` or a part of the routing policy.
///
/// # Errors
/// Returns `forbidden` (403) if they may do neither.
pub fn check_readable(by: &Identity, kind: &str) -> Result<(), Problem> {
    let requirement = match (Kind::named(kind), kind) {
        (Some(resource), _) if by.has(resource.write_permission) => return Ok(()),
        (Some(resource), _) => resource.read_requirement(),
        (None, "agent") => Requirement::any_of(&[Permission::MembersRead, Permission::MembersWrite]),
        (None, "view") => Requirement::any_of(&[Permission::ConversationsHandle, Permission::ConversationsRead]),
        (None, _) => Requirement::any_of(&[Permission::SettingsRead, Permission::SettingsWrite]),
    };
    by.check(requirement).map_err(Problem::from)
}

/// Returns every setting that refers to `target`, except other people's personal views. Apply
/// [`Dependent::redacted_for`] before showing one to the caller.
///
/// # Errors
/// Fails if the tenant is unknown or the cluster is unavailable.
pub fn users<'a>(
    state: &'a AppState,
    by: &'a Identity,
    target: Needed,
) -> BoxFuture<'a, Result<Vec<Dependent>, Problem>> {
    Box::pin(async move {
        let targets = BTreeSet::from([target]);
        let uses = search(state, by, &targets, Pending::default()).await?;
        Ok(uses.into_values().flatten().collect())
    })
}

/// Checks that no setting refers to `target`.
///
/// # Errors
/// Returns `in_use` (409) with the users. Also fails if the cluster is unavailable.
pub fn check_unused<'a>(state: &'a AppState, by: &'a Identity, target: Needed) -> BoxFuture<'a, Result<(), Problem>> {
    Box::pin(async move { check_deletions(state, by, BTreeSet::from([target]), Pending::default()).await })
}

/// Checks that nothing but its members refers to a team, before a caller removes them in order to delete it.
///
/// # Errors
/// Returns `in_use` (409) with the users. Also fails if the cluster is unavailable.
pub fn check_team<'a>(state: &'a AppState, by: &'a Identity, team: &str) -> BoxFuture<'a, Result<(), Problem>> {
    let gone = BTreeSet::from([Needed::resource(TEAM_KIND, team)]);
    let pending = Pending {
        removes_members: true,
        ..Pending::default()
    };
    Box::pin(check_deletions(state, by, gone, pending))
}

/// Checks that nothing outside the routing policy uses what a new policy omits.
///
/// `force` permits omitting an SLA policy. A tenant file replaces the policy before its report schedules, and could
/// otherwise never rename one.
///
/// # Errors
/// Returns `in_use` (409) with the users. Also fails if the cluster is unavailable.
pub fn check_policy<'a>(
    state: &'a AppState,
    by: &'a Identity,
    (before, after): (&Policy, &Policy),
    force: bool,
) -> BoxFuture<'a, Result<(), Problem>> {
    let mut gone = &defined_by(before) - &defined_by(after);
    gone.retain(|target| !(force && matches!(target, Needed::Sla(_))));
    let pending = Pending {
        replaces_policy: true,
        ..Pending::default()
    };
    Box::pin(check_deletions(state, by, gone, pending))
}

/// Checks the queues, agents and team that a change from `before` adds to a view's filter.
///
/// # Errors
/// Returns `invalid_value` (422) if one does not exist. Also fails if the cluster is unavailable.
pub fn check_view<'a>(
    state: &'a AppState,
    tenant: TenantId,
    before: Option<&'a SavedView>,
    after: &'a SavedView,
) -> BoxFuture<'a, Result<(), Problem>> {
    Box::pin(async move {
        let mut catalog = Catalog::new(state, tenant);
        for (parameter, target) in required_by_view(before, after) {
            if !catalog.has(&target).await? {
                let detail = format!("{target} was not found");
                return Err(Problem::invalid(
                    "invalid_value",
                    format!("/filter/{parameter}"),
                    detail,
                ));
            }
        }
        Ok(())
    })
}

/// Checks the references that a command adds or would break, and completes the dependencies of the resources in it.
///
/// The callers check agents and whole policies themselves, because some of them may overrule a user.
pub(super) fn check_command<'a>(
    state: &'a AppState,
    by: &'a Identity,
    command: &'a mut Command,
) -> BoxFuture<'a, Result<(), Problem>> {
    match command {
        Command::RemoveQueue { queue } => check_unused(state, by, Needed::Queue(*queue)),
        Command::RemoveCalendar { calendar } => check_unused(state, by, Needed::Calendar(*calendar)),
        Command::RemoveSkill { skill } => check_unused(state, by, Needed::Skill(skill.clone())),
        Command::ChangeResources { changes, .. } => Box::pin(check_changes(state, by, changes)),
        _ => Box::pin(std::future::ready(Ok(()))),
    }
}

async fn check_changes(state: &AppState, by: &Identity, changes: &mut [ResourceChange]) -> Result<(), Problem> {
    let (mut saved, mut gone) = (BTreeSet::new(), BTreeSet::new());
    for change in changes.iter() {
        let target = Needed::Resource(change.resource.clone());
        match change.content {
            Some(_) => saved.insert(target),
            None => gone.insert(target),
        };
    }
    // Nothing can name most kinds, such as an entry of the block list, so their deletion needs no search.
    gone.retain(|target: &Needed| {
        let is_role = matches!(target, Needed::Resource(id) if id.kind == ROLE_KIND);
        is_role || KINDS.iter().any(|kind| references::may_refer(kind.word, target))
    });
    let pending = Pending {
        changes: &*changes,
        ..Pending::default()
    };
    check_deletions(state, by, gone, pending).await?;

    let mut catalog = Catalog::new(state, by.tenant);
    for (index, change) in changes.iter_mut().enumerate() {
        let Some(content) = &mut change.content else { continue };
        let body = parse(&content.body);
        for Reference { target, pointer, .. } in references::of(&change.resource.kind, &body) {
            // The state machine checks the required references, which are already listed.
            if content.needs.contains(&target) {
                continue;
            }
            if saved.contains(&target) || catalog.has(&target).await? {
                // One that does not fit is still found in the body, and loses only the protection against a race.
                if content.needs.len() < RESOURCE_NEEDS_MAX && can_store(state, by.tenant, &target).await? {
                    content.needs.push(target);
                }
            } else if target.is_id() && is_enabled(&body) && !had(state, by.tenant, &change.resource, &target).await? {
                let detail = format!("{} refers to {target}, which was not found", change.resource);
                let pointer = format!("/changes/{index}/resource{pointer}");
                return Err(Problem::invalid("invalid_value", pointer, detail));
            }
        }
    }
    Ok(())
}

fn parse(body: &str) -> Value {
    serde_json::from_str(body).unwrap_or_default()
}

/// Returns whether a resource is in effect. A disabled rule is checked when it is enabled.
fn is_enabled(body: &Value) -> bool {
    body["enabled"].as_bool() != Some(false)
}

/// Returns whether the stored version of a resource is in effect and refers to `target`.
async fn had(state: &AppState, tenant: TenantId, id: &ResourceId, target: &Needed) -> Result<bool, Problem> {
    let question = query::Resource {
        id: id.clone(),
        version: None,
    };
    let stored = state.query(tenant, question).await?.and_then(|stored| stored.body);
    let body = parse(stored.as_deref().unwrap_or_default());
    let found = references::of(&id.kind, &body);
    Ok(is_enabled(&body) && found.iter().any(|reference| reference.target == *target))
}

/// Returns whether the tenant's log version can store a dependency on `target`.
async fn can_store(state: &AppState, tenant: TenantId, target: &Needed) -> Result<bool, Problem> {
    if target.is_in_version_1() {
        return Ok(true);
    }
    match state.backend.require_version(tenant, TYPED_REFERENCES_SINCE).await {
        Ok(()) => Ok(true),
        Err(EngineError::NotSwitchedOn { .. }) => Ok(false),
        Err(error) => Err(error.into()),
    }
}

async fn check_deletions(
    state: &AppState,
    by: &Identity,
    gone: BTreeSet<Needed>,
    pending: Pending<'_>,
) -> Result<(), Problem> {
    if gone.is_empty() {
        return Ok(());
    }
    let mut catalog = Catalog::new(state, by.tenant);
    for (target, users) in search(state, by, &gone, pending).await? {
        // The state machine answers for something that is already gone, perhaps with the receipt of a first attempt.
        if catalog.has(&target).await? {
            return Err(in_use(by, &target, &users));
        }
    }
    Ok(())
}

fn in_use(by: &Identity, target: &Needed, users: &[Dependent]) -> Problem {
    let name_of = |user: &Dependent| user.clone().redacted_for(by).to_string();
    let named: Vec<String> = users.iter().take(NAMED_USERS_MAX).map(name_of).collect();
    let more = match users.len() - named.len() {
        0 => String::new(),
        more => format!(" and {more} more"),
    };
    let named = named.join(", ");
    let detail = format!("cannot delete {target}: it is still in use by {named}{more}; change or delete those first");
    Problem::new(StatusCode::CONFLICT, "in_use", detail)
}

/// The changes that take effect together with a deletion.
#[derive(Clone, Copy, Default)]
struct Pending<'a> {
    changes: &'a [ResourceChange],
    /// Whether the routing policy is replaced. The state machine validates the references within the new one.
    replaces_policy: bool,
    /// Whether the agents stop referring to what is deleted.
    removes_members: bool,
}

/// Finds the users of `targets` in the settings as they will be after `pending`.
async fn search(
    state: &AppState,
    by: &Identity,
    targets: &BTreeSet<Needed>,
    pending: Pending<'_>,
) -> Result<Uses, Problem> {
    let mut bodies = BTreeMap::new();
    for kind in KINDS.map(|kind| kind.word) {
        if targets.iter().any(|target| references::may_refer(kind, target)) {
            for stored in list_resources(&*state.backend, by.tenant, kind).await? {
                bodies.insert(stored.resource, stored.body);
            }
        }
    }
    for change in pending.changes {
        let body = change.content.as_ref().map(|content| content.body.clone());
        bodies.insert(change.resource.clone(), body);
    }
    let settings = state.query(by.tenant, query::Settings).await?;
    let views = state.query(by.tenant, query::SavedViews(by.agent())).await?;

    let names = display_names::all(state, by.tenant).await?;

    let mut uses = Uses::new();
    let mut add = |mut user: Dependent, named: Vec<Needed>| {
        if let Some(text) = names.get(&user.kind).and_then(|of_kind| of_kind.get(&user.name)) {
            user.title = Some(text.clone());
        }
        for target in BTreeSet::from_iter(named) {
            if targets.contains(&target) {
                uses.entry(target).or_default().push(user.clone());
            }
        }
    };
    for (id, body) in &bodies {
        let body = parse(body.as_deref().unwrap_or_default());
        let user = Dependent {
            title: body["title"].as_str().map(str::to_owned),
            ..Dependent::new(&id.kind, &id.name, None)
        };
        let found = references::of(&id.kind, &body).into_iter();
        add(user, found.map(|reference| reference.target).collect());
    }
    for (id, view) in &views {
        add(Dependent::new("view", &view.name, Some(id.to_string())), of_view(view));
    }
    if !pending.replaces_policy {
        let policy = &settings.policy;
        for sla in &policy.slas {
            add(Dependent::new("sla", &sla.name, None), of_sla(sla));
        }
        for rule in &policy.rules {
            add(Dependent::new("routing_rule", &rule.name, None), of_rule(rule));
        }
        if let Some(fallback) = &policy.fallback {
            let user = Dependent::new("routing_rule", "fallback", None);
            add(user, of_classification(fallback));
        }
        for (id, queue) in &policy.queues {
            let user = Dependent::new("queue", &queue.name, Some(id.to_string()));
            add(user, of_queue(queue));
        }
    }
    if !pending.removes_members {
        for (id, agent) in &settings.agents {
            let user = Dependent::new("agent", &agent.name, Some(id.to_string()));
            add(user, of_agent(agent));
        }
    }
    Ok(uses)
}

/// Returns the queues, calendars, skills and SLA policies of a routing policy.
fn defined_by(policy: &Policy) -> BTreeSet<Needed> {
    let queues = policy.queues.keys().copied().map(Needed::Queue);
    let calendars = policy.calendars.keys().copied().map(Needed::Calendar);
    let skills = policy.skills.keys().cloned().map(Needed::Skill);
    let slas = policy.slas.iter().map(|sla| Needed::Sla(sla.name.clone()));
    queues.chain(calendars).chain(skills).chain(slas).collect()
}

/// What exists in a tenant. The policy, and the names of each kind of resource, are read at most once.
struct Catalog<'a> {
    state: &'a AppState,
    tenant: TenantId,
    known: BTreeSet<Needed>,
    has_read_policy: bool,
    read_kinds: BTreeSet<String>,
}

impl<'a> Catalog<'a> {
    fn new(state: &'a AppState, tenant: TenantId) -> Self {
        Self {
            state,
            tenant,
            known: BTreeSet::new(),
            has_read_policy: false,
            read_kinds: BTreeSet::new(),
        }
    }

    async fn has(&mut self, target: &Needed) -> Result<bool, Problem> {
        let (state, tenant) = (self.state, self.tenant);
        match target {
            Needed::Agent(id) => return Ok(state.query(tenant, query::Agent(*id)).await?.is_some()),
            Needed::Resource(id) if !self.read_kinds.contains(&id.kind) => {
                let kind = id.kind.clone();
                for (name, _) in state.query(tenant, query::ResourceHeads { kind }).await? {
                    self.known.insert(Needed::resource(&id.kind, &name));
                }
                self.read_kinds.insert(id.kind.clone());
            }
            Needed::Queue(_) | Needed::Calendar(_) | Needed::Skill(_) | Needed::Sla(_) if !self.has_read_policy => {
                if let Some(policy) = state.query(tenant, query::Policy { version: None }).await?.policy {
                    self.known.extend(defined_by(&policy));
                }
                self.has_read_policy = true;
            }
            _ => {}
        }
        Ok(self.known.contains(target))
    }
}

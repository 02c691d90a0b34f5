//! Checks of resource changes that need more than the resource itself: the caller's access, the node's settings, the
//! values of secrets, or other tenants' resources.

mod event_types;
mod secret_hosts;

use std::collections::BTreeMap;

use axum::http::StatusCode;
use futures::future::BoxFuture;
use policy::resources::{
    AiTool, AutomationAction, AutomationRule, Bot, Campaign, ChannelAccount, DisplayName, Flow, Integration, Kind,
    LlmProvider, Macro, McpServer, ReportSchedule, Resource, ResourceScope, Secret, Stream, VoiceLine, Webhook,
};
use protocol::access::{Identity, IdentityKind, Permission};
use protocol::weak_secret::{WeakSecret, check_inbound_secret};
use routing::ids::{QueueId, TenantId};
use routing::settings::resources::{ResourceChange, ResourceContent, ResourceVersion};
use runtime::problem::Problem;
use serde_json::Value;

use super::AppState;
use super::reads::load_secrets;
use super::scope::require_all_queues;
use crate::executor::list_resources;

/// The settings that hold a destination, as a resource kind and a JSON pointer.
const DESTINATIONS: [(&str, &str); 20] = [
    (Webhook::KIND, "/url"),
    (Bot::KIND, "/url"),
    (AiTool::KIND, "/http/url"),
    (McpServer::KIND, "/url"),
    (LlmProvider::KIND, "/url"),
    (VoiceLine::KIND, "/bridge_url"),
    (ChannelAccount::KIND, "/email/smtp"),
    (ChannelAccount::KIND, "/email/imap"),
    (ChannelAccount::KIND, "/email/oauth/token_url"),
    (ChannelAccount::KIND, "/http/send/url"),
    (ChannelAccount::KIND, "/driver/options/api_url"),
    (ChannelAccount::KIND, "/push/fcm/api_url"),
    (ChannelAccount::KIND, "/push/apns/api_url"),
    (ChannelAccount::KIND, "/push/apns/sandbox_url"),
    (Integration::KIND, "/lookup/url"),
    (Integration::KIND, "/notes/url"),
    (Integration::KIND, "/oauth/token_url"),
    (Webhook::KIND, "/oauth/token_url"),
    (McpServer::KIND, "/oauth/token_url"),
    (AiTool::KIND, "/http/oauth/token_url"),
];

/// Checks `changes` before they are proposed, while their secrets are still in plaintext.
///
/// # Errors
/// Returns `forbidden` (403), `already_exists` (409), `invalid_value`, `destination_not_allowed`, `weak_secret`, `secret_host_mismatch`,
/// `template_required` or `templates_unsupported` (422). Field errors have pointers into a batch, such as `/changes/0/resource/url`.
pub fn check<'a>(
    state: &'a AppState,
    by: &'a Identity,
    changes: &'a [ResourceChange],
) -> BoxFuture<'a, Result<(), Problem>> {
    Box::pin(async move {
        check_scope(state, by, changes).await?;
        let targets = renamed(by, changes)?;
        check_scope(state, by, &targets).await?;
        check_schedules(state, by, changes).await?;
        check_schedules(state, by, &targets).await?;
        check_access(by, changes)?;
        check_automation(by, changes)?;
        check_bots(state, by.tenant, changes).await?;
        check_destinations(state, changes)?;
        event_types::check(state.extension(), changes)?;
        secret_hosts::check(state, by.tenant, changes).await?;
        check_templates(state, by.tenant, changes).await?;
        check_inbound_secrets(state, by.tenant, changes).await?;
        check_mailboxes(state, by, changes).await
    })
}

/// Returns the items whose display names change, after checking that the caller has the permission to change each.
fn renamed(by: &Identity, changes: &[ResourceChange]) -> Result<Vec<ResourceChange>, Problem> {
    let mut targets = Vec::new();
    for (index, change) in changes.iter().enumerate() {
        if change.resource.kind != DisplayName::KIND {
            continue;
        }
        let target = DisplayName::target(&change.resource.name)
            .map_err(|detail| Problem::invalid("invalid_value", format!("/changes/{index}/name"), detail))?;
        by.check(DisplayName::requirement_for(&target))?;
        targets.push(ResourceChange {
            resource: target,
            expected: None,
            content: None,
        });
    }
    Ok(targets)
}

/// Returns whether `by` has the access that saving this version of a resource requires.
///
/// # Errors
/// Fails if a query fails.
pub fn could_save<'a>(
    state: &'a AppState,
    by: &'a Identity,
    kind: &Kind,
    stored: &ResourceVersion,
) -> BoxFuture<'a, Result<bool, Problem>> {
    let changes = [ResourceChange {
        resource: stored.resource.clone(),
        expected: None,
        content: stored.body.clone().map(|body| ResourceContent {
            body,
            needs: Vec::new(),
        }),
    }];
    let is_permitted = by.check(kind.write_requirement()).is_ok()
        && (by.queues.is_all() || kind.scope == ResourceScope::Shared)
        && check_access(by, &changes).is_ok()
        && check_automation(by, &changes).is_ok();
    let schedule = changed::<ReportSchedule>(&changes).into_values().flatten().next();
    Box::pin(async move {
        match schedule {
            Some(schedule) if is_permitted => may_address(state, by, &schedule).await,
            _ => Ok(is_permitted),
        }
    })
}

/// Returns whether `by` may send reports to all recipients. A scheduled report covers all queues, so without
/// `settings:write` each recipient must be an active member who can already read that.
async fn may_address(state: &AppState, by: &Identity, schedule: &ReportSchedule) -> Result<bool, Problem> {
    if by.has(Permission::SettingsWrite) {
        return Ok(true);
    }
    for address in &schedule.recipients {
        let member = {
            let metadata = state.backend.metadata();
            let agent = metadata.accounts.by_email(by.tenant, address).map(|(agent, _)| agent);
            agent.filter(|agent| !metadata.is_disabled(by.tenant, *agent))
        };
        let Some(agent) = member else { return Ok(false) };
        let access = state.query(by.tenant, crate::query::Access::ById(agent)).await?;
        if !access.is_some_and(|access| access.queues.is_none() && access.permissions.contains(Permission::ReportsRead))
        {
            return Ok(false);
        }
    }
    Ok(true)
}

/// Checks that a caller without `settings:write` changes only report schedules whose recipients can read reports.
async fn check_schedules(state: &AppState, by: &Identity, changes: &[ResourceChange]) -> Result<(), Problem> {
    if by.has(Permission::SettingsWrite) {
        return Ok(());
    }
    for (name, schedule) in changed::<ReportSchedule>(changes) {
        by.require(Permission::ReportsRead)?;
        let (id, version) = (policy::resources::id_of::<ReportSchedule>(&name), None);
        let stored = state.query(by.tenant, crate::query::Resource { id, version }).await?;
        // Its author must be able to remove a recipient who has left.
        let of_another = stored.filter(|stored| stored.by != by.principal());
        let before = of_another.and_then(|stored| serde_json::from_str::<ReportSchedule>(stored.body.as_deref()?).ok());
        if let Some(before) = before
            && !may_address(state, by, &before).await?
        {
            return Err(Problem::forbidden(
                "changing a schedule whose recipients cannot all read its report requires the `settings:write` permission",
            ));
        }
        if let Some(schedule) = schedule
            && !may_address(state, by, &schedule).await?
        {
            let detail = "without the `settings:write` permission, every recipient must be a member who can read the reports of all queues";
            let problem = Problem::unprocessable("invalid_value", detail);
            return Err(locate(problem, changes, ReportSchedule::KIND, &name, "/recipients"));
        }
    }
    Ok(())
}

/// Checks that the caller may read resources of `kind`, given the queues that their teams limit them to.
///
/// # Errors
/// Returns `forbidden` (403) if the kind names customers of all queues and the caller is limited.
pub fn check_read_scope(by: &Identity, kind: &Kind) -> Result<(), Problem> {
    match kind.scope {
        ResourceScope::Shared | ResourceScope::ListedQueues | ResourceScope::Workspace => Ok(()),
        ResourceScope::Customers => require_all_queues(by),
    }
}

/// Checks each change against the [`ResourceScope`] of its kind.
async fn check_scope(state: &AppState, by: &Identity, changes: &[ResourceChange]) -> Result<(), Problem> {
    if by.queues.is_all() {
        return Ok(());
    }
    for change in changes {
        match Kind::named(&change.resource.kind).map(|kind| kind.scope) {
            Some(ResourceScope::Shared) => {}
            Some(ResourceScope::ListedQueues) => {
                let (id, version) = (change.resource.clone(), None);
                let stored = state.query(by.tenant, crate::query::Resource { id, version }).await?;
                let before = stored.as_ref().and_then(|stored| stored.body.as_deref());
                let after = change.content.as_ref().map(|content| &*content.body);
                for body in before.into_iter().chain(after) {
                    let listed: ListedQueues = serde_json::from_str(body).map_err(|_| Problem::internal())?;
                    if !listed.queues.into_iter().all(|queue| by.queues.contains(queue)) {
                        let detail = format!("{} lists a queue outside those of your teams", change.resource);
                        return Err(Problem::forbidden(detail));
                    }
                }
            }
            Some(ResourceScope::Workspace | ResourceScope::Customers) | None => require_all_queues(by)?,
        }
    }
    Ok(())
}

/// The field that every kind with [`ResourceScope::ListedQueues`] has.
#[derive(serde::Deserialize)]
struct ListedQueues {
    #[serde(default)]
    queues: Vec<QueueId>,
}

/// Checks what some kinds require in addition to their write permission.
fn check_access(by: &Identity, changes: &[ResourceChange]) -> Result<(), Problem> {
    for change in changes {
        let kind = change.resource.kind.as_str();
        if kind == ReportSchedule::KIND && change.content.is_some() {
            by.require(Permission::ReportsRead)?;
        }
        // Whoever chooses a destination can read the conversations that are sent there. A flow's steps have their own.
        let has_destination =
            [Flow::KIND, Stream::KIND].contains(&kind) || DESTINATIONS.iter().any(|(other, _)| *other == kind);
        if has_destination && change.content.is_some() && !by.has(Permission::EventsRead) {
            return Err(Problem::forbidden(format!(
                "{} can send conversations to another system, so saving it also requires the `events:read` permission",
                change.resource
            )));
        }
    }
    Ok(())
}

/// Checks that the author of a rule could read and do by hand whatever the rule can.
fn check_automation(by: &Identity, changes: &[ResourceChange]) -> Result<(), Problem> {
    use Permission::{
        CampaignsSend, ContactsRead, ConversationsManage, ConversationsRead, ConversationsWrite, EventsRead,
        SettingsWrite,
    };
    for rule in changed::<AutomationRule>(changes).into_values().flatten() {
        require_all_queues(by)?;
        for permission in [ConversationsRead, ConversationsWrite, ConversationsManage, ContactsRead] {
            by.require(permission)?;
        }
        if matches!(rule.trigger, policy::resources::AutomationTrigger::Event { .. }) {
            by.require(EventsRead)?;
        }
        if rule
            .actions
            .iter()
            .any(|action| matches!(action, AutomationAction::StartConversation { .. }))
        {
            by.require(CampaignsSend)?;
        }
    }
    // A macro's other actions are checked against the permissions of its user.
    let mut actions = changed::<Macro>(changes)
        .into_values()
        .flatten()
        .flat_map(|saved| saved.actions);
    if actions.any(|action| matches!(action, AutomationAction::CallWebhook { .. })) {
        by.require(SettingsWrite)?;
    }
    Ok(())
}

/// Checks that each bot with `queues` can get an agent of its name, and that no other bot answers its conversations.
/// A bot cannot follow an IVR flow.
async fn check_bots(state: &AppState, tenant: TenantId, changes: &[ResourceChange]) -> Result<(), Problem> {
    for (name, bot) in changed::<Bot>(changes) {
        if let Some(wanted) = bot.as_ref().and_then(|bot| bot.flow.as_ref()) {
            let flows = resulting::<Flow>(state, tenant, changes).await?;
            if flows.iter().any(|(name, flow)| name == wanted && flow.voice) {
                let detail = format!("`{wanted}` is an IVR flow, which a chat bot cannot follow");
                let problem = Problem::unprocessable("invalid_value", detail);
                return Err(locate(problem, changes, Bot::KIND, &name, "/flow"));
            }
        }
        let Some(bot) = bot.filter(|bot| !bot.queues.is_empty()) else {
            continue;
        };
        let agent = state.query(tenant, crate::query::AgentByName(name.clone())).await?;
        if agent.is_some_and(|agent| !agent.settings.is_bot()) {
            let detail = format!("a member is already named `{name}`; choose another name for the bot");
            return Err(Problem::new(StatusCode::CONFLICT, "already_exists", detail));
        }
        let all = resulting::<Bot>(state, tenant, changes).await?;
        if let Some((other, _)) = all
            .iter()
            .find(|(other, settings)| *other != name && settings.overlaps(&bot))
        {
            let detail = format!(
                "the bots `{name}` and `{other}` would answer in the same queue and channel; disable one or choose another queue"
            );
            let problem = Problem::new(StatusCode::CONFLICT, "already_exists", detail);
            return Err(locate(problem, changes, Bot::KIND, &name, "/queues"));
        }
    }
    Ok(())
}

/// Checks that campaigns, flows and enabled rules use a message template exactly if their channel account needs one.
async fn check_templates(state: &AppState, tenant: TenantId, changes: &[ResourceChange]) -> Result<(), Problem> {
    // Each use is the resource's kind and name, a pointer into it, the account, and whether it has a template.
    let mut uses = Vec::new();
    for (name, campaign) in changed::<Campaign>(changes) {
        if let Some(Campaign { account, template, .. }) = campaign {
            uses.push((Campaign::KIND, name, String::new(), account, template.is_some()));
        }
    }
    for (name, rule) in changed::<AutomationRule>(changes) {
        let actions = rule
            .filter(|rule| rule.enabled)
            .into_iter()
            .flat_map(|rule| rule.actions);
        for (index, action) in actions.enumerate() {
            if let AutomationAction::StartConversation { account, template, .. } = action {
                let at = format!("/actions/{index}");
                uses.push((AutomationRule::KIND, name.clone(), at, account, template.is_some()));
            }
        }
    }
    for (name, flow) in changed::<Flow>(changes) {
        for (index, step) in flow.into_iter().flat_map(|flow| flow.steps).enumerate() {
            if let Some(message) = step.send_message {
                let at = format!("/steps/{index}/send_message");
                uses.push((Flow::KIND, name.clone(), at, message.account, false));
            }
        }
    }
    if uses.is_empty() {
        return Ok(());
    }
    let accounts = BTreeMap::from_iter(resulting::<ChannelAccount>(state, tenant, changes).await?);
    for (kind, name, at, account, is_template) in uses {
        if let Some(account) = accounts.get(&account) {
            let checked = state.channel_drivers().check_unsolicited(account, is_template);
            checked.map_err(|problem| locate(problem, changes, kind, &name, &format!("{at}/template")))?;
        }
    }
    Ok(())
}

/// Returns the resources of type `T` that `changes` save (`Some`) or delete (`None`), by name.
fn changed<T: Resource>(changes: &[ResourceChange]) -> BTreeMap<String, Option<T>> {
    let of_kind = changes.iter().filter(|change| change.resource.kind == T::KIND);
    of_kind
        .map(|change| {
            let content = change.content.as_ref();
            let resource = content.and_then(|content| serde_json::from_str(&content.body).ok());
            (change.resource.name.clone(), resource)
        })
        .collect()
}

/// Returns the tenant's resources of type `T` as they will be after `changes`.
async fn resulting<T: Resource>(
    state: &AppState,
    tenant: TenantId,
    changes: &[ResourceChange],
) -> Result<Vec<(String, T)>, Problem> {
    let stored = list_resources(&*state.backend, tenant, T::KIND).await?;
    let mut all = BTreeMap::<String, Option<T>>::new();
    for version in stored {
        let resource = version.body.as_deref().and_then(|body| serde_json::from_str(body).ok());
        all.insert(version.resource.name, resource);
    }
    all.extend(changed::<T>(changes));
    Ok(all
        .into_iter()
        .filter_map(|(name, resource)| Some((name, resource?)))
        .collect())
}

/// Marks `field`, a JSON pointer into the resource `kind`/`name`, as the cause of a problem.
fn locate(problem: Problem, changes: &[ResourceChange], kind: &str, name: &str, field: &str) -> Problem {
    let is_match = |change: &ResourceChange| change.resource.kind == kind && change.resource.name == name;
    match changes.iter().position(is_match) {
        Some(index) => problem.at(format!("/changes/{index}/resource{field}")),
        None => problem,
    }
}

/// Rejects private IP addresses early, for a clear error. The check that protects the node runs on every connection.
fn check_destinations(state: &AppState, changes: &[ResourceChange]) -> Result<(), Problem> {
    for change in changes {
        let Some(content) = &change.content else { continue };
        for (kind, pointer) in DESTINATIONS.iter().filter(|(kind, _)| change.resource.kind == *kind) {
            let body: Value = serde_json::from_str(&content.body).unwrap_or_default();
            let url = body.pointer(pointer).and_then(Value::as_str).and_then(fixed_url);
            state.egress.check_url(url.unwrap_or_default()).map_err(|error| {
                let problem =
                    Problem::unprocessable("destination_not_allowed", format!("{}: {error}", change.resource));
                locate(problem, changes, kind, &change.resource.name, pointer)
            })?;
        }
    }
    for (name, stream) in changed::<Stream>(changes) {
        for server in stream.into_iter().flat_map(|stream| stream.servers) {
            state.egress.check_url(&format!("tcp://{server}")).map_err(|error| {
                let problem = Problem::unprocessable("destination_not_allowed", format!("stream `{name}`: {error}"));
                locate(problem, changes, Stream::KIND, &name, "/servers")
            })?;
        }
    }
    Ok(())
}

/// Returns a plain URL, or the string literal that begins a URL expression if it includes the whole host.
fn fixed_url(setting: &str) -> Option<&str> {
    match setting.strip_prefix('\'') {
        Some(rest) => rest.split('\'').next().filter(|start| start.matches('/').count() >= 3),
        None => Some(setting),
    }
}

/// Rejects a guessable secret that would authenticate inbound requests, whether the secret or its user changes.
async fn check_inbound_secrets(state: &AppState, tenant: TenantId, changes: &[ResourceChange]) -> Result<(), Problem> {
    let kinds = [Secret::KIND, ChannelAccount::KIND, VoiceLine::KIND];
    if !changes
        .iter()
        .any(|change| kinds.contains(&change.resource.kind.as_str()))
    {
        return Ok(());
    }
    // Each use is the user's kind and name, the secret's name, and whether the secret may be short.
    let mut uses = Vec::new();
    for (name, account) in resulting::<ChannelAccount>(state, tenant, changes).await? {
        if let Some(secret) = account
            .http
            .as_ref()
            .and_then(|http| http.secrets.get(&http.signature.secret))
        {
            uses.push((ChannelAccount::KIND, name.clone(), secret.clone(), false));
        }
        // Only a custom driver knows which of its secrets authenticate inbound requests.
        for secret in account
            .driver
            .into_iter()
            .flat_map(|driver| driver.secrets.into_values())
        {
            uses.push((ChannelAccount::KIND, name.clone(), secret, true));
        }
    }
    for (name, line) in resulting::<VoiceLine>(state, tenant, changes).await? {
        uses.push((VoiceLine::KIND, name, line.secret, false));
    }
    let secrets = changed::<Secret>(changes);
    for (kind, name, secret, may_be_short) in uses {
        let is_changed = changes
            .iter()
            .any(|change| change.resource.kind == kind && change.resource.name == name);
        let value = match secrets.get(&secret) {
            Some(value) => value.clone(),
            None if is_changed => load_secrets(state, tenant, std::iter::once(secret.as_str()))
                .await?
                .remove(&secret),
            None => None,
        };
        let weakness = value.and_then(|value| check_inbound_secret(&value.value).err());
        if let Some(weakness) = weakness.filter(|weakness| !may_be_short || *weakness == WeakSecret::Placeholder) {
            let detail = format!("the secret `{secret}` cannot authenticate requests to {kind} `{name}`: {weakness}");
            let problem = Problem::unprocessable("weak_secret", detail);
            return Err(locate(problem, changes, Secret::KIND, &secret, "/value"));
        }
    }
    Ok(())
}

/// Rejects an LMTP address that another tenant has. Only the operator may add an address in another tenant's domain,
/// because a mail server may deliver the whole domain to the cluster.
async fn check_mailboxes(state: &AppState, by: &Identity, changes: &[ResourceChange]) -> Result<(), Problem> {
    let saved = changed::<ChannelAccount>(changes).into_values().flatten();
    let mut claimed: Vec<String> = saved.filter_map(|account| account.email?.lmtp_address()).collect();
    if claimed.is_empty() {
        return Ok(());
    }
    let own = lmtp_addresses(state, by.tenant).await?;
    claimed.retain(|address| !own.contains(address));
    if claimed.is_empty() {
        return Ok(());
    }
    let is_operator = matches!(by.who, IdentityKind::Operator(_));
    let tenants: Vec<TenantId> = state.backend.metadata().tenants.keys().copied().collect();
    for tenant in tenants {
        if tenant == by.tenant {
            continue;
        }
        for taken in lmtp_addresses(state, tenant).await? {
            let conflicts =
                |address: &&String| **address == taken || (!is_operator && domain(address) == domain(&taken));
            if let Some(address) = claimed.iter().find(conflicts) {
                let detail = format!(
                    "another workspace receives email for `{address}` or its domain; ask the operator, or use `imap`"
                );
                return Err(Problem::new(StatusCode::CONFLICT, "already_exists", detail));
            }
        }
    }
    Ok(())
}

async fn lmtp_addresses(state: &AppState, tenant: TenantId) -> Result<Vec<String>, Problem> {
    let accounts = resulting::<ChannelAccount>(state, tenant, &[]).await?;
    Ok(accounts
        .into_iter()
        .filter_map(|(_, account)| account.email?.lmtp_address())
        .collect())
}

fn domain(address: &str) -> &str {
    address.rsplit_once('@').map_or(address, |(_, domain)| domain)
}

//! The views of the inbox, with their counts.

mod export;
mod model;
mod saved;
mod topic;

use std::collections::BTreeSet;

use axum::extract::State;
use engine::executor::list_resources;
use engine::http::caller::Staff;
use engine::notifications::{Mark, marked_by};
use engine::query::SearchCriteria;
use engine::service::scope::{open_scope, served_queues};
use engine::{AppState, Reply, query, routes};
use futures::future::{join_all, try_join, try_join4};
use policy::resources::{ChannelAccount, Resource, Team, VoiceLine};
use protocol::access::{Identity, IdentityKind, Permission};
use protocol::frames::web_chat;
use routing::ids::{Channel, TenantId};
use runtime::problem::Problem;
use serde::Serialize;
use utoipa::ToSchema;
use utoipa_axum::router::OpenApiRouter;

use self::model::parse_filter;
pub use self::model::{View, ViewKind};
pub(crate) use self::topic::TOPIC;
use crate::conversation_list::sorts_by_activity;
use crate::directory::{queues, resource_names};

/// The most views that one request counts. Queues come last, because a tenant can have thousands.
const COUNTED_MAX: usize = 250;
/// The most IDs in [`View::conversations`].
const STARS_MAX: usize = 500;

/// A query parameter of the conversation list, as (name, value).
type Parameter = (&'static str, &'static str);

const ACTIVE: Parameter = ("status", "open,pending");

/// The ID of the view of the caller's replies. It has no count, which would cost every agent a search.
const SENT: &str = "sent";

/// The ID, name and filter of each built-in view.
const BUILT_IN: [(&str, &str, &[Parameter]); 12] = [
    ("mine", "Mine", &[ACTIVE, ("assignee", "me")]),
    ("unassigned", "Unassigned", &[ACTIVE, ("assignee", "none")]),
    ("mentions", "Mentions", &[("mentioned", "me")]),
    (
        "following",
        "Following",
        &[("status", "open,pending,snoozed"), ("following", "me")],
    ),
    ("starred", "Starred", &[("starred", "me")]),
    (SENT, "Sent", &[("replied", "me"), ("sort", "updated")]),
    ("pending", "Pending", &[("status", "pending")]),
    ("snoozed", "Snoozed", &[("status", "snoozed")]),
    ("all", "All", &[ACTIVE]),
    ("resolved", "Resolved", &[("status", "resolved")]),
    ("spam", "Spam", &[("status", "resolved"), ("spam", "true")]),
    ("trash", "Trash", &[("status", "resolved"), ("deleted", "true")]),
];

/// Returns the routes that list, save and export views.
pub fn routes() -> OpenApiRouter<AppState> {
    OpenApiRouter::new()
        .routes(routes!(list, saved::create))
        .routes(routes!(saved::replace, saved::delete))
        .routes(routes!(export::export_view))
}

/// The caller's views.
#[derive(Debug, Serialize, ToSchema)]
pub struct ViewList {
    /// The built-in views, followed by the saved, channel, team and queue views. These four groups are ordered by name.
    pub views: Vec<View>,
}

/// Returns the channels on which the tenant can receive conversations, and whether it has a mailbox.
async fn channels(state: &AppState, tenant: TenantId) -> Result<(BTreeSet<String>, bool), Problem> {
    let of_kind = |kind| list_resources(&*state.backend, tenant, kind);
    let (accounts, lines) = try_join(of_kind(ChannelAccount::KIND), of_kind(VoiceLine::KIND)).await?;
    let mut channels = BTreeSet::from([web_chat().0]);
    let accounts = accounts
        .iter()
        .filter_map(|one| serde_json::from_str::<ChannelAccount>(one.body.as_deref()?).ok());
    let has_mailbox = accounts.clone().any(|account| account.email.is_some());
    // Web Push accounts only send.
    channels.extend(
        accounts
            .filter(|account| account.push.is_none())
            .map(|account| account.channel),
    );
    channels.extend((!lines.is_empty()).then(|| "voice".to_owned()));
    let has_voicemail = lines
        .iter()
        .filter_map(|one| serde_json::from_str::<VoiceLine>(one.body.as_deref()?).ok())
        .any(|line| line.voicemail.is_some() || line.ivr.is_some());
    channels.extend(has_voicemail.then(|| Channel::VOICEMAIL.to_owned()));
    Ok((channels, has_mailbox))
}

async fn views_of(state: &AppState, identity: &Identity) -> Result<Vec<View>, Problem> {
    let tenant = identity.tenant;
    let (mut saved, (channels, has_mailbox), mut teams, mut queues) = try_join4(
        state.query(tenant, query::SavedViews(identity.agent())),
        channels(state, tenant),
        resource_names(state, tenant, Team::KIND),
        queues(state, tenant),
    )
    .await?;
    saved.sort_by_cached_key(|(_, view)| view.name.to_lowercase());
    let served = served_queues(identity);
    queues.retain(|queue| served.contains(queue.queue));
    teams.retain(|team| {
        served.is_all()
            || matches!(&identity.who, IdentityKind::Agent { settings, .. } if settings.teams.contains(team))
    });

    let mut views = Vec::new();
    for (id, name, filter) in BUILT_IN {
        if identity.agent().is_some() || filter.iter().all(|(_, value)| *value != "me") {
            views.push(View::fixed(ViewKind::BuiltIn, id.to_owned(), name, filter));
        }
    }
    if let Some(agent) = identity.agent() {
        let mut stars = Box::pin(marked_by(state, tenant, agent, Mark::Star)).await?;
        stars.truncate(STARS_MAX);
        if let Some(view) = views.iter_mut().find(|view| view.id == "starred") {
            view.conversations = Some(stars);
        }
    }
    if state.query(tenant, query::HasSlas).await? {
        let filter = [
            ("status", "open"),
            ("sla_at_risk", "true"),
            ("sort", "sla_due"),
            ("order", "asc"),
        ];
        let view = View::fixed(ViewKind::BuiltIn, "sla-at-risk".to_owned(), "SLA at risk", &filter);
        let position = views.iter().position(|view| view.id == "pending");
        views.insert(position.unwrap_or_default(), view);
    }
    if has_mailbox {
        let filter = [("status", "resolved"), ("quarantine", "true")];
        views.push(View::fixed(
            ViewKind::BuiltIn,
            "quarantine".to_owned(),
            "Quarantine",
            &filter,
        ));
    }
    views.extend(saved.into_iter().map(|(id, view)| View::saved(identity, id, view)));
    let per = |kind, parameter: &str, value: &str, name: &str| {
        View::fixed(
            kind,
            format!("{parameter}-{value}"),
            name,
            &[ACTIVE, (parameter, value)],
        )
    };
    views.extend(
        channels
            .iter()
            .map(|name| per(ViewKind::Channel, "channel", name, name)),
    );
    views.extend(teams.iter().map(|name| per(ViewKind::Team, "team", name, name)));
    views.extend(
        queues
            .iter()
            .map(|one| per(ViewKind::Queue, "queue", &one.queue.to_string(), &one.name)),
    );
    let order = match sorts_by_activity(state, tenant).await? {
        true => "activity",
        false => {
            // Its filter needs the same log version.
            views.retain(|view| view.id != SENT);
            "updated"
        }
    };
    for view in views.iter_mut().filter(|view| !matches!(view.kind, ViewKind::Saved)) {
        view.filter.entry("sort".to_owned()).or_insert_with(|| order.to_owned());
    }
    Ok(views)
}

/// Lists your views, with the number of unresolved conversations in each.
///
/// Counts include only the conversations that you may read. The request succeeds while the search index is down, but
/// some counts may then be absent.
///
/// # Errors
/// Returns `forbidden` if the caller is a customer or may not read conversations.
#[utoipa::path(
    get, path = "/v1/views", tag = "conversations", responses((status = 200, body = ViewList)),
    extensions(("x-permission" = json!("conversations:handle | conversations:read")), ("x-audit" = json!("none")))
)]
pub async fn list(State(state): State<AppState>, Staff(identity): Staff) -> Reply<ViewList> {
    let mut views = views_of(&state, &identity).await?;
    let searches = searches_of(&state, &identity, &views).await?;
    for (position, count) in count(&state, &identity, &searches).await? {
        views[position].count = Some(count);
    }
    Ok(axum::Json(ViewList { views }))
}

/// A view's position in the list, with the text and the other conditions of its filter.
type ViewSearch = (usize, (String, SearchCriteria));

/// Parses the filters of the views that are counted.
async fn searches_of(state: &AppState, identity: &Identity, views: &[View]) -> Result<Vec<ViewSearch>, Problem> {
    let counted = views.iter().take(COUNTED_MAX);
    let parsed: Vec<_> = counted
        .map(|view| parse_filter(state, identity, &view.filter))
        .collect();
    let mut searches = Vec::new();
    for (position, search) in join_all(parsed).await.into_iter().enumerate() {
        match search {
            Ok(_) if views[position].id == SENT => {}
            Ok(search) => searches.push((position, search)),
            Err(problem) if problem.retry_after_ms.is_some() => return Err(problem),
            // A filter can become invalid, for example when its company is deleted. Opening the view reports the error.
            Err(_) => {}
        }
    }
    Ok(searches)
}

/// Returns the position and the count of each view that can be counted.
async fn count(state: &AppState, identity: &Identity, searches: &[ViewSearch]) -> Result<Vec<(usize, u64)>, Problem> {
    let request = query::CountConversations {
        searches: searches.iter().map(|(_, search)| search.clone()).collect(),
        scope: open_scope(identity),
        reads_contacts: identity.has(Permission::ContactsRead),
    };
    let counts = searches.iter().zip(state.query(identity.tenant, request).await?);
    Ok(counts
        .filter_map(|((position, _), count)| Some((*position, count?)))
        .collect())
}

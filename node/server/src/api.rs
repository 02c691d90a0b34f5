//! REST: what customers, agents and administrators do by HTTP, and the OpenAPI document of it.
//!
//! Two routers for two listeners: [`public_router`] (tokens; the tenant comes from the token alone) and
//! [`admin_router`] (API keys). Every route is added with its documentation, so none can be missing from
//! `/openapi.json`, which describes both.
//!
//! A request runs through: who calls ([`caller`]) → may they ([`protocol::access`]) → one command or a few queries to the
//! engine → [`model`]. All that goes wrong is a [`problem::Problem`].
//!
//! Absent on purpose: any state. What a request needs to know it asks the engine, linearizably.

use std::sync::Arc;
use std::time::Instant;

use axum::Router;
use axum::extract::{DefaultBodyLimit, MatchedPath, Request};
use axum::http::{StatusCode, Uri, header};
use axum::middleware::{Next, from_fn};
use axum::response::{IntoResponse, Response};
use routing::command::Command;
use routing::event::ConversationView;
use routing::ids::{AgentId, ConversationId, TenantId};
use routing::limits::REMARK_MAX_BYTES;
use routing::settings::Classification;

use crate::channels::Channels;
use crate::classified::classify;
use crate::directory::DirectoryCommand;
use crate::files::Files;
use crate::limits::REQUEST_MAX_BYTES;
use crate::login::{Logins, new_key};
use crate::metrics;
use crate::query::{self, Query};
use crate::rates::Rates;
use crate::requests::{self, Asked, Start};
use crate::systems::Systems;
use policy::documents::{Document, id_of};
use policy::rules::{Classifier, Wishes};
use protocol::access::{Action, Identity};
use protocol::frames::{ClientFrame, Conversation};
use protocol::token::TenantKey;

pub mod act;
pub mod admin;
pub mod beside;
pub mod caller;
pub mod campaigns;
pub mod channels;
pub mod conversations;
pub mod customers;
pub mod documents;
pub mod export;
pub mod files;
pub mod forgetting;
pub mod handling;
pub mod health;
pub mod help;
pub mod input;
pub mod later;
pub mod login;
pub mod me;
pub mod mentions;
pub mod messages;
pub mod model;
pub mod openapi;
pub mod orders;
pub mod participants;
pub mod problem;
pub mod recipient;
pub mod reports;
pub mod seams;
pub mod search;
pub mod surveys;
pub mod tags;
pub mod telephone;
#[cfg(test)]
pub(crate) mod tests;
pub mod webrtc;
pub mod widget;

use caller::RequestKey;
use model::conversation::ReceiptBody;
use problem::Problem;
use reports::board::Boards;
use seams::{Authority, Backend, DrainSwitch, MetricsText, ReadinessProbe, ReloadSwitch};
use widget::Widgets;

/// What the routes need of the rest of the node. A cheap clone.
#[derive(Clone)]
pub struct ApiState {
    /// Commands and queries; an [`crate::engine::Engine`].
    pub backend: Arc<dyn Backend>,
    /// Tokens and API keys.
    pub authority: Arc<dyn Authority>,
    /// Staff who comes by the login of their company.
    pub logins: Logins,
    /// How fast customers and agents may ask; those of the gateway.
    pub rates: Rates,
    /// Where files go.
    pub files: Arc<Files>,
    /// The rules of all tenants; the node's only one, for its cache.
    pub classifier: Arc<Classifier>,
    /// Indexes of articles.
    pub articles: crate::articles::Articles,
    /// What pages of others show.
    pub widgets: Widgets,
    /// What wallboards show.
    pub boards: Boards,
    /// Accounts that messaging services call.
    pub channels: Channels,
    /// Other systems that know customers.
    pub systems: Systems,
    /// For `/readyz`.
    pub readiness: ReadinessProbe,
    /// For `/metrics`.
    pub metrics: MetricsText,
    /// For `/v1/admin/node/drain`.
    pub drain: DrainSwitch,
    /// For `/v1/admin/node/reload`.
    pub reload: ReloadSwitch,
    /// Of a cluster that is made here, unless it is said how many it is to have.
    pub shard_count: u32,
}

/// What a handler gives back.
pub type Reply<T> = Result<axum::Json<T>, Problem>;

/// The router of the public listener.
pub fn public_router(state: ApiState) -> Router {
    finish(openapi::public_routes().split_for_parts().0, state)
}

/// The router of the admin listener.
pub fn admin_router(state: ApiState) -> Router {
    finish(openapi::admin_routes().split_for_parts().0, state)
}

fn finish(routes: Router<ApiState>, state: ApiState) -> Router {
    routes
        .fallback(no_such_route)
        .method_not_allowed_fallback(no_such_method)
        .layer(DefaultBodyLimit::max(REQUEST_MAX_BYTES))
        .layer(from_fn(counted))
        .with_state(state)
}

/// The answer to a path that is not in the document.
pub async fn no_such_route(uri: Uri) -> Problem {
    let path: String = uri.path().chars().take(200).collect();
    Problem::not_found(
        "unknown_route",
        format!("there is nothing at {path}; see /openapi.json"),
    )
}

async fn no_such_method(method: axum::http::Method, uri: Uri) -> Response {
    let allowed = openapi::methods_of(uri.path());
    let detail = format!("{method} is not possible here; possible: {allowed}");
    let mut response = Problem::new(StatusCode::METHOD_NOT_ALLOWED, "method_not_allowed", detail).into_response();
    if let Ok(allowed) = allowed.parse() {
        response.headers_mut().insert(header::ALLOW, allowed);
    }
    response
}

/// Counts a request under the path of its route, never under its own, and measures it.
async fn counted(request: Request, next: Next) -> Response {
    let began = Instant::now();
    let route = request.extensions().get::<MatchedPath>().cloned();
    let method = request.method().clone();
    let answer = next.run(request).await;
    let route = route.as_ref().map_or("none", MatchedPath::as_str);
    metrics::http_request(&method, route, answer.status(), began.elapsed());
    answer
}

impl ApiState {
    /// Runs a query and returns its output.
    pub(crate) async fn ask<Q: Query>(&self, tenant: TenantId, query: Q) -> Result<Q::Output, Problem> {
        Ok(self.backend.query(tenant, query).await?)
    }

    /// The conversation as it is, whoever asks.
    pub(crate) async fn view(
        &self,
        tenant: TenantId,
        conversation: ConversationId,
    ) -> Result<ConversationView, Problem> {
        let view = self.ask(tenant, query::Conversation(conversation)).await?;
        view.ok_or_else(Problem::no_such_conversation)
    }

    /// The conversation, if the caller may do this to it.
    pub(crate) async fn permitted(
        &self,
        identity: &Identity,
        action: Action,
        conversation: ConversationId,
    ) -> Result<ConversationView, Problem> {
        requests::view(&*self.backend, identity, conversation, action).await
    }

    /// The conversation, if the caller may read what was said in it. When it is not theirs, that is noted.
    pub(crate) async fn to_read(
        &self,
        identity: &Identity,
        conversation: ConversationId,
    ) -> Result<ConversationView, Problem> {
        requests::to_read(&*self.backend, identity, conversation).await
    }

    /// What a document of a tenant says now.
    pub(crate) async fn document<T: Document>(&self, tenant: TenantId, name: &str) -> Result<Option<T>, Problem> {
        let question = query::Resource {
            id: id_of::<T>(name),
            version: None,
        };
        let found = self.ask(tenant, question).await?;
        let said = found.and_then(|version| version.body);
        said.map(|said| serde_json::from_str(&said).map_err(|_| Problem::internal()))
            .transpose()
    }

    /// The conversation as the caller may see it.
    pub(crate) fn shown(&self, identity: &Identity, view: &ConversationView) -> Conversation {
        let settings_of = |agent| self.backend.settings_of(identity.tenant, agent);
        Conversation::of(view, identity.eyes()).with_agent(settings_of)
    }

    /// What the tenant's rules make of a new conversation.
    pub(crate) async fn classify(
        &self,
        identity: &Identity,
        start: &mut Start,
        wishes: &Wishes,
    ) -> Result<Classification, Problem> {
        let (core, directory) = (&*self.backend, self.backend.directory());
        classify(core, &self.classifier, &directory, identity.tenant, start, wishes).await
    }

    /// Has carried out what a WebSocket client would say as this frame.
    pub(crate) async fn carry_out(
        &self,
        identity: &Identity,
        key: RequestKey,
        frame: ClientFrame,
    ) -> Reply<ReceiptBody> {
        let asked = Asked {
            frame,
            instance: key.instance,
            known: None,
        };
        let receipt = requests::carry_out(&*self.backend, identity, asked).await?;
        Ok(axum::Json(receipt.into()))
    }

    /// A key with which the cluster signs something for a tenant; made when it is first needed. Two nodes may do so at the same moment: what the
    /// one that loses has signed is refused, and whoever has it asks again.
    pub(crate) async fn own_key(&self, tenant: TenantId, kid: String) -> Result<TenantKey, Problem> {
        if let Some((_, key)) = self.backend.directory().keys.get(&kid) {
            return Ok(key.clone());
        }
        let key = new_key(kid);
        let put = DirectoryCommand::PutKey {
            tenant,
            key: key.clone(),
        };
        self.backend.direct_and_see(put).await?;
        Ok(key)
    }

    /// To be called before something is changed that is the tenant's and not in its log: its audit log has that first.
    pub(crate) async fn note_change(&self, by: &Identity, did: &str, to: impl ToString) -> Result<(), Problem> {
        let mut to = to.to_string();
        // The address of a login may be longer than a record has room for.
        to.truncate(to.floor_char_boundary(REMARK_MAX_BYTES));
        let command = Command::NoteChange {
            did: did.to_owned(),
            to,
            by: by.principal(),
        };
        requests::note(&*self.backend, by, command).await
    }

    /// The same of whether an agent may work.
    pub(crate) async fn note_access(&self, by: &Identity, agent: AgentId, disabled: bool) -> Result<(), Problem> {
        if self.backend.directory().is_disabled(by.tenant, agent) == disabled {
            return Ok(());
        }
        let did = if disabled { "disable_agent" } else { "enable_agent" };
        self.note_change(by, did, agent).await
    }

    /// Notes of an agent what is given: whether they are disabled, and what the company's directory calls them.
    pub(crate) async fn note_member(
        &self,
        (tenant, agent): (TenantId, AgentId),
        disabled: Option<bool>,
        external_id: Option<Option<String>>,
    ) -> Result<(), Problem> {
        let command = DirectoryCommand::PutMember {
            tenant,
            agent,
            disabled,
            external_id,
        };
        Ok(self.backend.direct_and_see(command).await?)
    }

    /// Removes an agent, and what is noted of them.
    pub(crate) async fn remove_agent(&self, by: &Identity, key: RequestKey, agent: AgentId) -> Reply<ReceiptBody> {
        let removed = self.act(by, key, Command::RemoveAgent { agent }).await?;
        let member = (by.tenant, agent);
        if self.backend.directory().staff.contains_key(&member) {
            self.note_member(member, Some(false), Some(None)).await?;
        }
        Ok(removed)
    }

    /// Has the command carried out; the receipt is the acknowledgement.
    pub(crate) async fn act(&self, identity: &Identity, key: RequestKey, command: Command) -> Reply<ReceiptBody> {
        let key = Some(identity.key(key.instance, key.number));
        let receipt = requests::submit(&*self.backend, identity, key, command).await?;
        Ok(axum::Json(receipt.into()))
    }
}

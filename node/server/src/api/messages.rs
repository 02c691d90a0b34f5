//! What is said in a conversation: transcript, messages, notes, read cursors, attributes and the push subscription.

use std::collections::BTreeMap;

use axum::extract::State;
use policy::documents::ChannelAccount;
use routing::command::Command;
use routing::features::PushSubscription;
use routing::ids::{AgentId, ConversationId, Epoch, Seq};
use serde::Deserialize;
use utoipa::{IntoParams, ToSchema};
use utoipa_axum::router::OpenApiRouter;
use utoipa_axum::routes;

use super::act::Act;
use super::caller::Caller;
use super::conversations::page_limit;
use super::input::{Asked, At};
use super::model::conversation::ReceiptBody;
use super::problem::Problem;
use super::{ApiState, Reply};
use crate::channels::registry;
use crate::limits::ENTRIES_PAGE_MAX;
use crate::query::{self, is_full};
use protocol::access::{Action, Identity};
use protocol::attribute::{Attribute, AttributeOrNull};
use protocol::conversation::{EntryPage, TranscriptEntry};
use protocol::frames::{ClientFrame, Text};

/// The routes of this file.
pub fn routes() -> OpenApiRouter<ApiState> {
    OpenApiRouter::new()
        .routes(routes!(entries))
        .routes(routes!(post_message))
        .routes(routes!(post_note))
        .routes(routes!(mark_read))
        .routes(routes!(set_attributes))
        .routes(routes!(set_push_subscription))
}

/// Which entries.
#[derive(Debug, Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
#[serde(deny_unknown_fields)]
pub struct Since {
    /// Those after this seq; from the first unless given.
    pub after: Option<u64>,
    /// Rows, 1–500; 100 unless given.
    #[param(minimum = 1, maximum = 500)]
    pub limit: Option<usize>,
}

/// The transcript, in order. Customers see neither notes nor moves; `prev` tells each caller of gaps.
#[utoipa::path(
    get, path = "/v1/conversations/{conversation}/entries", tag = "messages",
    params(("conversation" = String, Path, description = "`conv_…`"), Since),
    responses((status = 200, body = EntryPage))
)]
pub async fn entries(
    State(state): State<ApiState>,
    Caller(identity): Caller,
    At(conversation): At<ConversationId>,
    Asked(since): Asked<Since>,
) -> Reply<EntryPage> {
    let limit = page_limit(since.limit, ENTRIES_PAGE_MAX)?;
    state.to_read(&identity, conversation).await?;
    let (entries, next_after) = seen(&state, &identity, conversation, since.after.unwrap_or(0), limit).await?;
    Ok(axum::Json(EntryPage { entries, next_after }))
}

/// A page of what the caller may see of a transcript after `after`, and after what the next begins, if there may be one.
pub(super) async fn seen(
    state: &ApiState,
    identity: &Identity,
    conversation: ConversationId,
    mut after: Seq,
    limit: usize,
) -> Result<(Vec<TranscriptEntry>, Option<Seq>), Problem> {
    loop {
        let question = query::Entries {
            conversation,
            after,
            limit,
        };
        let found = state.ask(identity.tenant, question).await?;
        let full = is_full(&found, limit);
        let last = found.last().map(|entry| entry.seq);
        let entries: Vec<_> = found
            .iter()
            .filter_map(|entry| TranscriptEntry::of(entry, identity.eyes()))
            .map(|entry| entry.named(|agent| state.backend.agent_name(identity.tenant, agent)))
            .collect();
        match last {
            // A page of which the caller may see nothing is not the end.
            Some(last) if full && entries.is_empty() && last > after => after = last,
            _ => return Ok((entries, last.filter(|_| full))),
        }
    }
}

/// A message.
#[derive(Debug, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct MessageBody {
    /// What it says.
    pub body: Text,
    /// Of the owner's assignment: refused when it is another one by now. Left out: as it is.
    pub epoch: Option<u64>,
}

/// Posts a message; `receipt.seq` is its place.
#[utoipa::path(
    post, path = "/v1/conversations/{conversation}/messages", tag = "messages", request_body = MessageBody,
    params(("conversation" = String, Path, description = "`conv_…`")),
    responses((status = 200, body = ReceiptBody))
)]
pub async fn post_message(Act(on, MessageBody { body, epoch }): Act<MessageBody>) -> Reply<ReceiptBody> {
    let frame = ClientFrame::Message {
        number: on.number(),
        conversation: on.conversation,
        body,
        epoch: epoch.map(Epoch),
    };
    on.carry_out(frame).await
}

/// A note.
#[derive(Debug, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct NoteBody {
    /// What it says.
    pub body: Text,
    /// Colleagues who should look at it: they are told, and may read the conversation from then on.
    #[serde(default)]
    #[schema(max_items = 16)]
    pub mentions: Vec<AgentId>,
}

/// Posts a note that customers never see. For the conversation's agent, and supervisors.
#[utoipa::path(
    post, path = "/v1/conversations/{conversation}/notes", tag = "messages", request_body = NoteBody,
    params(("conversation" = String, Path, description = "`conv_…`")),
    responses((status = 200, body = ReceiptBody))
)]
pub async fn post_note(Act(on, NoteBody { body, mentions }): Act<NoteBody>) -> Reply<ReceiptBody> {
    let frame = ClientFrame::Note {
        number: on.number(),
        conversation: on.conversation,
        body,
        mentions,
    };
    on.carry_out(frame).await
}

/// Up to where the caller has read.
#[derive(Debug, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct ReadUpTo {
    /// The last entry read.
    pub seq: u64,
}

/// Moves the caller's read cursor; it never goes back.
#[utoipa::path(
    put, path = "/v1/conversations/{conversation}/read", tag = "messages", request_body = ReadUpTo,
    params(("conversation" = String, Path, description = "`conv_…`")),
    responses((status = 200, body = ReceiptBody))
)]
pub async fn mark_read(Act(on, ReadUpTo { seq }): Act<ReadUpTo>) -> Reply<ReceiptBody> {
    let conversation = on.conversation;
    on.carry_out(ClientFrame::Read { conversation, seq }).await
}

/// Attributes to set.
#[derive(Debug, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct AttributeChanges {
    /// By key; `null` removes one. Those not named stay.
    #[schema(value_type = BTreeMap<String, AttributeOrNull>)]
    pub attributes: BTreeMap<String, Option<Attribute>>,
}

/// Sets attributes of the conversation. What staff set has `staff.` before its name: customers neither see nor change it.
#[utoipa::path(
    patch, path = "/v1/conversations/{conversation}/attributes", tag = "messages", request_body = AttributeChanges,
    params(("conversation" = String, Path, description = "`conv_…`")),
    responses((status = 200, body = ReceiptBody))
)]
pub async fn set_attributes(Act(on, AttributeChanges { attributes }): Act<AttributeChanges>) -> Reply<ReceiptBody> {
    on.permitted(Action::SetAttributes).await?;
    let changes = attributes.into_iter().map(|(key, value)| (key, value.map(Into::into)));
    let command = Command::SetAttributes {
        conversation: on.conversation,
        attributes: on.identity.attribute_changes(changes.collect())?,
    };
    on.submit(command).await
}

/// A change of the customer's Web Push subscription.
#[derive(Debug, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct PushSubscriptionBody {
    /// The new subscription. Omit it to unsubscribe.
    pub subscription: Option<PushSubscription>,
}

/// Sets or removes the Web Push subscription that is notified of replies after the customer has left the page. For the customer only. No
/// response contains the subscription. Fails with 404 `unknown_channel` if the account does not send notifications.
#[utoipa::path(
    put, path = "/v1/conversations/{conversation}/push-subscription", tag = "messages", request_body = PushSubscriptionBody,
    params(("conversation" = String, Path, description = "`conv_…`")),
    responses((status = 200, body = ReceiptBody))
)]
pub async fn set_push_subscription(
    State(state): State<ApiState>,
    Act(on, PushSubscriptionBody { subscription }): Act<PushSubscriptionBody>,
) -> Reply<ReceiptBody> {
    on.permitted(Action::SetPushSubscription).await?;
    if let Some(PushSubscription { account, .. }) = &subscription {
        let found: Option<ChannelAccount> = state.document(on.identity.tenant, account).await?;
        if found.is_none_or(|found| !registry::capabilities(&found).is_notification_only()) {
            let detail = format!("there is no channel account `{account}` that sends push notifications");
            return Err(Problem::not_found("unknown_channel", detail).at("/subscription/account"));
        }
    }
    let command = Command::SetPushSubscription {
        conversation: on.conversation,
        subscription,
    };
    on.submit(command).await
}

//! The routes and the topic with which members read and configure their notifications.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use axum::Json;
use axum::extract::State;
use axum::http::StatusCode;
use channels::push::web::are_valid_keys;
use engine::http::caller::Caller;
use engine::http::input::{JsonBody, PathParams, QueryParams};
use engine::notifications::{Mark, NotificationKind};
use engine::service::records::{Batch, RecordStore, retry_on_conflict};
use engine::service::workspace;
use engine::watch::{Interest, Items, Loaded, Source, Topic, WatchRequest};
use engine::{AppState, Reply, query, routes};
use futures::future::BoxFuture;
use protocol::access::{Action, Identity, Requirement};
use routing::command::Command;
use routing::event::{ConversationView, EntryKind};
use routing::ids::{AgentId, ConversationId};
use runtime::clock::now_ms;
use runtime::problem::Problem;
use serde::{Deserialize, Serialize};
use serde_json::json;
use utoipa::{IntoParams, ToSchema};
use utoipa_axum::router::OpenApiRouter;
use xxhash_rust::xxh3::xxh3_64;

use crate::email::{self, Route};
use crate::inbox::{self, INBOXES, ITEMS_MAX, Inbox, Item, NotificationDelivery};
use crate::preferences::{Device, EmailDigest, NotificationChoice, NotificationEvent, PEOPLE, Person, QuietHours};
use crate::push::{self, Standing};
use crate::reading::{Member, Views, own_agent};
use crate::{feed, marks};

/// The most devices of one member. A new one replaces the oldest.
const DEVICES_MAX: usize = 10;
/// The most notifications that the topic has in full.
const LATEST_MAX: usize = 3;
/// How often the topic looks whether an unread notification has become obsolete.
const RECHECK_INTERVAL: Duration = Duration::from_secs(60);

pub(crate) fn router() -> OpenApiRouter<AppState> {
    OpenApiRouter::new()
        .routes(routes!(list))
        .routes(routes!(mark))
        .routes(routes!(get_preferences))
        .routes(routes!(update_preferences))
        .routes(routes!(create_push_key))
        .routes(routes!(add_device))
        .routes(routes!(remove_device))
        .routes(routes!(list_followers))
        .routes(routes!(add_follower))
        .routes(routes!(remove_follower))
        .routes(routes!(add_star))
        .routes(routes!(remove_star))
}

/// A notification of a member.
#[derive(Serialize, ToSchema)]
struct StaffNotification {
    /// Its ID among the member's notifications. A notification that replaces another has a new one.
    id: u64,
    /// What happened.
    kind: NotificationKind,
    /// The time of the notification, in Unix milliseconds.
    at_ms: u64,
    /// What happened, in words.
    title: String,
    /// The number, customer and subject of the conversation, if there is one.
    context: Option<String>,
    /// The start of the message or note, or another detail.
    text: Option<String>,
    /// The page of the web application that it opens.
    path: String,
    /// The conversation that it is about.
    conversation: Option<ConversationId>,
    /// The member who caused it.
    by: Option<AgentId>,
    /// Whether it was marked as read, its entry was read, or its cause is gone.
    read: bool,
    /// Its delivery by Web Push.
    push: NotificationDelivery,
    /// Its delivery by email.
    email: NotificationDelivery,
}

impl StaffNotification {
    async fn of(
        state: &AppState,
        member: &Member,
        language: &str,
        item: &Item,
        view: Option<&ConversationView>,
    ) -> Result<Self, Problem> {
        let wording = member.word(state, language, item, view).await?;
        Ok(Self {
            id: item.id,
            kind: item.kind,
            at_ms: item.at_ms,
            title: wording.title,
            context: wording.context,
            text: wording.text,
            path: wording.path,
            conversation: item.conversation,
            by: item.by,
            read: member.is_done_with(item, view),
            push: item.push.state,
            email: item.email.state,
        })
    }
}

/// A member's notifications.
#[derive(Serialize, ToSchema)]
struct StaffNotificationList {
    /// Up to 100 notifications, newest first.
    notifications: Vec<StaffNotification>,
}

#[derive(Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
#[serde(deny_unknown_fields)]
struct ListParams {
    /// The language of the titles and of the reasons for failed deliveries, as a BCP 47 tag. Defaults to that of your preferences.
    language: Option<String>,
}

/// Lists your notifications.
///
/// It leaves out those about conversations that you may no longer see. The topic `notifications` pushes the unread ones.
#[utoipa::path(
    get, path = "/v1/me/notifications", tag = "me", params(ListParams),
    responses((status = 200, body = StaffNotificationList)),
    extensions(("x-permission" = json!("staff")), ("x-audit" = json!("none")))
)]
async fn list(
    State(state): State<AppState>,
    Caller(identity): Caller,
    QueryParams(params): QueryParams<ListParams>,
) -> Reply<StaffNotificationList> {
    let (tenant, store) = (identity.tenant, state.records(identity.tenant));
    // The inbox is read first, so that the list of mentions is at least as recent.
    let (_, mut inbox) = Inbox::load(&store, own_agent(&identity)?).await?;
    let member = Member::of(&state, identity).await?;
    let person = Person::load(&store, member.agent).await?.unwrap_or_default();
    let language = params.language.as_deref().unwrap_or(person.language());
    let (mut views, mut notifications) = (Views::default(), Vec::new());
    let is_listed = |item: &Item| item.kind != NotificationKind::Offer && person.wants(item.kind).0;
    inbox.items.retain(is_listed);
    inbox.items.reverse();
    for item in inbox.items {
        let view = views.get(&state, tenant, item.conversation).await?;
        if !member.may_see(&state, &item, view.as_deref()) {
            continue;
        }
        notifications.push(StaffNotification::of(&state, &member, language, &item, view.as_deref()).await?);
    }
    Ok(Json(StaffNotificationList { notifications }))
}

/// Has one item, `summary`. Its `unread` lists the `id`, `kind` and `conversation` of each unread notification. `latest`
/// has the newest of them in full, so that a client announces them without a request. `language` is `null` until the
/// member has saved one. A client that shows an offer marks its notification as read, which cancels the push.
pub(crate) const TOPIC: Topic = Topic {
    name: "notifications",
    requirement: Requirement::Staff,
    open: open_topic,
};

fn open_topic(request: &WatchRequest) -> BoxFuture<'_, Result<Box<dyn Source>, Problem>> {
    let agent = request.without_params().and_then(|()| own_agent(&request.identity));
    let source = agent.map(|agent| Box::new(Unread(agent)) as Box<dyn Source>);
    Box::pin(std::future::ready(source))
}

struct Unread(AgentId);

impl Source for Unread {
    fn interest(&self) -> Option<Interest> {
        None
    }

    fn record(&self) -> Option<(&'static str, String)> {
        Some((INBOXES.name(), self.0.to_string()))
    }

    fn load<'a>(&'a mut self, request: &'a WatchRequest, _: Duration) -> BoxFuture<'a, Result<Loaded, Problem>> {
        Box::pin(async move {
            let (state, tenant) = (&request.state, request.identity.tenant);
            let store = state.records(tenant);
            let (_, mut inbox) = Inbox::load(&store, self.0).await?;
            let member = Member::of(state, request.identity.clone()).await?;
            let person = Person::load(&store, self.0).await?.unwrap_or_default();
            inbox.items.retain(|item| !item.is_read && person.wants(item.kind).0);
            inbox.items.reverse();
            let (mut views, mut unread, mut latest) = (Views::default(), Vec::new(), Vec::new());
            for item in inbox.items {
                let view = views.get(state, tenant, item.conversation).await?;
                if member.may_see(state, &item, view.as_deref()) && !member.is_done_with(&item, view.as_deref()) {
                    unread.push(json!({"id": item.id, "kind": item.kind, "conversation": item.conversation}));
                    let is_fresh = now_ms() < item.at_ms + RECHECK_INTERVAL.as_millis() as u64;
                    // A client that follows the conversation already has a reply, and an offer has its own frame.
                    let is_known = matches!(item.kind, NotificationKind::Reply | NotificationKind::Offer);
                    if is_fresh && !is_known && latest.len() < LATEST_MAX {
                        latest.push(
                            StaffNotification::of(state, &member, person.language(), &item, view.as_deref()).await?,
                        );
                    }
                }
            }
            let mut items = Items::default();
            items.insert(
                "summary",
                &json!({"unread": unread, "latest": latest, "language": person.language}),
            );
            Ok(Loaded {
                items: Arc::new(items),
                reload_after: (!unread.is_empty()).then_some(RECHECK_INTERVAL),
            })
        })
    }
}

/// What a member has seen of their notifications. Unknown IDs are ignored.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
struct NotificationMarks {
    /// The IDs of the notifications that they have read. These are no longer sent by push or email.
    #[serde(default)]
    #[schema(max_items = 100)]
    read: Vec<u64>,
    /// The IDs of the notifications that are on a visible screen. These wait a minute before they are sent, as they do
    /// for an agent who is online.
    #[serde(default)]
    #[schema(max_items = 100)]
    shown: Vec<u64>,
}

/// Marks your notifications as read or shown.
///
/// # Errors
/// Returns `too_large` (422) if a list has more than 100 IDs.
#[utoipa::path(
    patch, path = "/v1/me/notifications", tag = "me", request_body = NotificationMarks,
    responses((status = 204, description = "The notifications are marked.")),
    extensions(("x-permission" = json!("staff")), ("x-audit" = json!("none")))
)]
async fn mark(
    State(state): State<AppState>,
    Caller(identity): Caller,
    JsonBody(marks): JsonBody<NotificationMarks>,
) -> Result<StatusCode, Problem> {
    let (tenant, agent) = (identity.tenant, own_agent(&identity)?);
    if marks.read.len().max(marks.shown.len()) > ITEMS_MAX {
        return Err(Problem::unprocessable("too_large", "a list can have at most 100 IDs"));
    }
    let change = |inbox: &mut Inbox| {
        for item in &mut inbox.items {
            item.is_shown |= item.is_pending() && marks.shown.contains(&item.id);
            if marks.read.contains(&item.id) {
                item.mark_read();
            }
        }
    };
    let inbox = inbox::update(&state.records(tenant), agent, &change).await?;
    // `/v1/me/mentions` can only be cleared from its start.
    let read: BTreeSet<u64> = (inbox.items.iter().filter(|item| item.is_read))
        .filter_map(|item| item.mention)
        .collect();
    let unseen = state.query(tenant, query::Mentions(agent)).await?;
    let until = (unseen.iter().map(|mention| mention.agent_seq))
        .take_while(|position| read.contains(position))
        .last();
    if let Some(until) = until {
        let seen = Command::MarkMentionsSeen { agent, until };
        state.backend.command(tenant, None, seen).await?;
    }
    Ok(StatusCode::NO_CONTENT)
}

/// A browser that gets a member's push notifications.
#[derive(Serialize, ToSchema)]
struct NotificationDevice {
    /// Its ID, which derives from its endpoint.
    id: String,
    /// Its name.
    name: String,
    /// The time at which it was added, in Unix milliseconds.
    added_at_ms: u64,
}

impl From<&Device> for NotificationDevice {
    fn from(device: &Device) -> Self {
        Self {
            id: device.id.clone(),
            name: device.name.clone(),
            added_at_ms: device.added_at_ms,
        }
    }
}

/// What a member is notified of, where and when.
#[derive(Serialize, ToSchema)]
struct NotificationPreferences {
    /// The choice for every event.
    events: Vec<NotificationChoice>,
    /// The language of push notifications and emails, as a BCP 47 tag.
    language: String,
    /// The IANA time zone of the quiet hours and the digest.
    time_zone: String,
    /// The times at which nothing is sent.
    quiet_hours: QuietHours,
    /// How often emails are sent.
    digest: EmailDigest,
    /// The browsers that get push notifications.
    devices: Vec<NotificationDevice>,
    /// The address of the member's account, if it has one.
    email: Option<String>,
    /// Whether emails can be sent to `email`. That needs the operator's mail server or a mailbox with another address,
    /// and `is_email_allowed`.
    can_send_email: bool,
    /// Whether the workspace's staff policy has `notification_emails`.
    is_email_allowed: bool,
}

async fn preferences(state: &AppState, identity: &Identity, person: Person) -> Reply<NotificationPreferences> {
    let (tenant, now_ms) = (identity.tenant, now_ms());
    let email = email::address(state, tenant, own_agent(identity)?, true);
    let can_send_email = Route::find(state, tenant, email.clone()).await?.is_some();
    let is_email_allowed = workspace::staff_policy(state, tenant).await?.notification_emails;
    let devices = (person.devices.iter())
        .filter(|device| push::standing(state, tenant, device, now_ms) != Standing::SignedOut)
        .map(NotificationDevice::from);
    Ok(Json(NotificationPreferences {
        events: NotificationEvent::ALL.map(|event| person.choice(event)).into(),
        language: person.language().to_owned(),
        time_zone: person.time_zone.clone().unwrap_or_else(|| "UTC".to_owned()),
        quiet_hours: person.quiet_hours.clone(),
        digest: person.digest,
        devices: devices.collect(),
        email,
        can_send_email,
        is_email_allowed,
    }))
}

/// Retrieves your notification preferences.
#[utoipa::path(
    get, path = "/v1/me/notification-preferences", tag = "me",
    responses((status = 200, body = NotificationPreferences)),
    extensions(("x-permission" = json!("staff")), ("x-audit" = json!("none")))
)]
async fn get_preferences(State(state): State<AppState>, Caller(identity): Caller) -> Reply<NotificationPreferences> {
    let person = Person::load(&state.records(identity.tenant), own_agent(&identity)?).await?;
    preferences(&state, &identity, person.unwrap_or_default()).await
}

/// A change to notification preferences. What is left out stays as it is.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
struct NotificationPreferencesUpdate {
    /// The choices to replace.
    #[serde(default)]
    #[schema(max_items = 32)]
    events: Vec<NotificationChoice>,
    /// The language of push notifications and emails, as a BCP 47 tag. English is used for one without a translation.
    #[schema(pattern = "^[A-Za-z0-9-]{2,35}$", example = "ja")]
    language: Option<String>,
    /// The IANA time zone of the quiet hours and the digest.
    #[schema(max_length = 64, example = "Asia/Tokyo")]
    time_zone: Option<String>,
    /// The times at which nothing is sent.
    quiet_hours: Option<QuietHours>,
    /// How often emails are sent.
    digest: Option<EmailDigest>,
}

impl NotificationPreferencesUpdate {
    fn check(&self) -> Result<(), Problem> {
        let is_tag =
            |tag: &str| (2..=35).contains(&tag.len()) && tag.bytes().all(|c| c.is_ascii_alphanumeric() || c == b'-');
        let is_zone = |name: &str| policy::time_zones::current().get(name).is_some();
        let (pointer, detail) = if !self.language.as_deref().is_none_or(is_tag) {
            ("/language", "the language must be a BCP 47 tag, such as `ja`")
        } else if !self.time_zone.as_deref().is_none_or(is_zone) {
            ("/time_zone", "the time zone must be an IANA name, such as `Asia/Tokyo`")
        } else if !self.quiet_hours.as_ref().is_none_or(QuietHours::is_valid) {
            (
                "/quiet_hours",
                "a minute must be below 1440, and `days` can have up to six days from 0 to 6",
            )
        } else if !self.digest.is_none_or(EmailDigest::is_valid) {
            ("/digest/minute", "the minute must be below 1440")
        } else {
            return Ok(());
        };
        Err(Problem::invalid("invalid_value", pointer, detail))
    }

    fn apply(&self, person: &mut Person) {
        for choice in &self.events {
            person.events.retain(|old| old.event != choice.event);
            person.events.push(*choice);
        }
        person.language = self.language.clone().or(person.language.take());
        person.time_zone = self.time_zone.clone().or(person.time_zone.take());
        person.digest = self.digest.unwrap_or(person.digest);
        if let Some(quiet_hours) = &self.quiet_hours {
            person.quiet_hours = quiet_hours.clone();
        }
    }
}

/// Changes your notification preferences.
///
/// Conversations cause notifications in a workspace once any member has made this request, even with an empty body. The
/// web application makes it when it is first opened.
///
/// # Errors
/// Returns `invalid_value` (422) for an unknown time zone, a malformed language or a value out of range.
#[utoipa::path(
    patch, path = "/v1/me/notification-preferences", tag = "me", request_body = NotificationPreferencesUpdate,
    responses((status = 200, body = NotificationPreferences)),
    extensions(("x-permission" = json!("staff")), ("x-audit" = json!("none")))
)]
async fn update_preferences(
    State(state): State<AppState>,
    Caller(identity): Caller,
    JsonBody(update): JsonBody<NotificationPreferencesUpdate>,
) -> Reply<NotificationPreferences> {
    update.check()?;
    let change = |person: &mut Person| update.apply(person);
    let person = Box::pin(update_person(&state, &identity, &change)).await?;
    preferences(&state, &identity, person).await
}

/// Changes the caller's settings, and makes their watches and deliveries follow them.
async fn update_person(
    state: &AppState,
    identity: &Identity,
    change: &(dyn Fn(&mut Person) + Sync),
) -> Result<Person, Problem> {
    let (tenant, agent) = (identity.tenant, own_agent(identity)?);
    let (store, key) = (state.records(tenant), agent.to_string());
    feed::activate(state, tenant).await?;
    let earlier = earlier_mentions(state, identity, &store).await?;
    retry_on_conflict(|| async {
        let found = store.get(PEOPLE, &key).await?;
        let (version, before) = found.map(|record| (record.version, record.value)).unwrap_or_default();
        let mut person = before.clone();
        change(&mut person);
        if version == 0 || person != before {
            let (inbox_version, mut inbox) = Inbox::load(&store, agent).await?;
            inbox.counter += 1;
            for item in &earlier {
                inbox.add(item.clone());
            }
            let mut batch = Batch::default();
            batch.expect(PEOPLE, &key, version).put(PEOPLE, &key, &person);
            inbox.stage(&mut batch, agent, inbox_version);
            store.commit(batch).await?;
        }
        Ok(person)
    })
    .await
}

/// Returns the unseen mentions and failures of a member who has no settings yet, as after an upgrade. They are not sent.
async fn earlier_mentions(state: &AppState, identity: &Identity, store: &RecordStore) -> Result<Vec<Item>, Problem> {
    let (agent, mut items) = (own_agent(identity)?, Vec::new());
    if store.version(PEOPLE, &agent.to_string()).await? != 0 {
        return Ok(items);
    }
    for mention in state.query(identity.tenant, query::Mentions(agent)).await? {
        let entry = query::Entries {
            conversation: mention.conversation,
            after: mention.seq.saturating_sub(1),
            limit: 1,
        };
        let entries = state.query(identity.tenant, entry).await?;
        let kind = match entries.first().map(|entry| &entry.kind) {
            Some(EntryKind::Note { .. }) => NotificationKind::Mention,
            Some(EntryKind::Undelivered { .. }) => NotificationKind::DeliveryFailed,
            Some(EntryKind::Automation(_)) => NotificationKind::AutomationFailed,
            _ => continue,
        };
        items.push(Item::of_mention(kind, mention.at_ms, &mention));
    }
    Ok(items)
}

/// An empty object.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
struct EmptyNotificationRequest {}

/// The key with which a member's browser subscribes to Web Push.
#[derive(Serialize, ToSchema)]
struct StaffPushKey {
    /// The workspace's VAPID public key in base64url, for use as `applicationServerKey`.
    key: String,
}

/// Returns the workspace's Web Push key for staff, which the first request generates.
#[utoipa::path(
    post, path = "/v1/me/push-key", tag = "me", request_body = EmptyNotificationRequest,
    responses((status = 200, body = StaffPushKey)),
    extensions(("x-permission" = json!("staff")), ("x-audit" = json!("none")))
)]
async fn create_push_key(
    State(state): State<AppState>,
    Caller(identity): Caller,
    JsonBody(EmptyNotificationRequest {}): JsonBody<EmptyNotificationRequest>,
) -> Reply<StaffPushKey> {
    own_agent(&identity)?;
    let key = push::client(&state, identity.tenant).await?.public_key().to_owned();
    Ok(Json(StaffPushKey { key }))
}

/// A browser's Web Push subscription, made with the key from `POST /v1/me/push-key`.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
struct NewNotificationDevice {
    /// A name by which the member recognizes the browser.
    #[schema(
        min_length = 1,
        max_length = 100,
        pattern = r"[^\s\x00-\x1f\x7f-\x9f]",
        example = "Chrome on Android"
    )]
    name: String,
    /// The URL that the browser's push service issued.
    #[schema(max_length = 2048, pattern = "^https?://[^ ]+$")]
    endpoint: String,
    /// The browser's public key, an uncompressed point on the curve P-256, in base64url.
    #[schema(pattern = "^[A-Za-z0-9_-]{87}=?$")]
    p256dh: String,
    /// The browser's authentication secret of 16 bytes, in base64url.
    #[schema(pattern = "^[A-Za-z0-9_-]{22}(==)?$")]
    auth: String,
}

/// Adds a browser that gets your push notifications, or ties a known one to the current session.
///
/// Signing out of that session or revoking it stops the notifications. After it has expired, they have no content. You
/// can have 10 devices, and a further one replaces the oldest.
///
/// # Errors
/// Returns `invalid_value` (422) if a field is malformed, and `destination_not_allowed` (422) for an unknown push service.
#[utoipa::path(
    post, path = "/v1/me/push-devices", tag = "me", request_body = NewNotificationDevice,
    responses((status = 200, body = NotificationDevice)),
    extensions(("x-permission" = json!("staff")), ("x-audit" = json!("none")))
)]
async fn add_device(
    State(state): State<AppState>,
    Caller(identity): Caller,
    JsonBody(new): JsonBody<NewNotificationDevice>,
) -> Reply<NotificationDevice> {
    own_agent(&identity)?;
    if !are_valid_keys(&new.p256dh, &new.auth) {
        let detail = "`p256dh` and `auth` must be the keys of a push subscription, in base64url";
        return Err(Problem::invalid("invalid_value", "/p256dh", detail));
    }
    if new.endpoint.len() > 2_048 || !push::client(&state, identity.tenant).await?.allows(&new.endpoint) {
        let detail = "the browser's push service is unknown; add it to `allowed_endpoints` of a push account";
        return Err(Problem::invalid("destination_not_allowed", "/endpoint", detail));
    }
    let session = match identity.session {
        Some(id) => {
            let metadata = state.backend.metadata();
            let session = metadata.accounts.session(identity.tenant, id);
            Some((id, session.map_or(0, |session| session.expires_at_ms)))
        }
        None => None,
    };
    let device = Device {
        id: format!("{:016x}", xxh3_64(new.endpoint.as_bytes())),
        name: new.name.trim().to_owned(),
        endpoint: new.endpoint,
        p256dh: new.p256dh,
        auth: new.auth,
        added_at_ms: now_ms(),
        session,
    };
    let change = |person: &mut Person| {
        if let Some(known) = person.devices.iter_mut().find(|known| known.id == device.id) {
            let added_at_ms = known.added_at_ms;
            *known = Device {
                added_at_ms,
                ..device.clone()
            };
            return;
        }
        if person.devices.len() >= DEVICES_MAX {
            person.devices.remove(0);
        }
        person.devices.push(device.clone());
    };
    let person = Box::pin(update_person(&state, &identity, &change)).await?;
    let stored = person.devices.iter().find(|known| known.id == device.id);
    Ok(Json(stored.unwrap_or(&device).into()))
}

/// Stops your push notifications to a browser.
#[utoipa::path(
    delete, path = "/v1/me/push-devices/{device}", tag = "me",
    params(("device" = String, Path, description = "The ID of the device.")),
    responses((status = 204, description = "The device gets no more notifications.")),
    extensions(("x-permission" = json!("staff")), ("x-audit" = json!("none")))
)]
async fn remove_device(
    State(state): State<AppState>,
    Caller(identity): Caller,
    PathParams(id): PathParams<String>,
) -> Result<StatusCode, Problem> {
    let change = |person: &mut Person| person.devices.retain(|device| device.id != id);
    Box::pin(update_person(&state, &identity, &change)).await?;
    Ok(StatusCode::NO_CONTENT)
}

/// The followers of a conversation.
#[derive(Serialize, ToSchema)]
struct ConversationFollowers {
    /// The members who follow it, and may see it now.
    followers: Vec<AgentId>,
}

async fn may_follow(state: &AppState, by: &Identity, agent: AgentId, view: &ConversationView) -> Result<bool, Problem> {
    if by.agent() == Some(agent) {
        return Ok(true);
    }
    let member = Box::pin(Member::load(state, by.tenant, agent)).await?;
    Ok(member.is_some_and(|member| member.identity.may_see(view)))
}

/// Leaves out the followers who have lost their access, because they are not notified.
async fn present_followers(
    state: &AppState,
    identity: &Identity,
    view: &ConversationView,
    all: BTreeSet<AgentId>,
) -> Reply<ConversationFollowers> {
    let mut followers = Vec::new();
    for agent in all {
        if may_follow(state, identity, agent, view).await? {
            followers.push(agent);
        }
    }
    Ok(Json(ConversationFollowers { followers }))
}

async fn set_follower(
    state: &AppState,
    identity: &Identity,
    conversation: ConversationId,
    agent: AgentId,
    follows: bool,
) -> Reply<ConversationFollowers> {
    let by = own_agent(identity)?;
    // A member who may add a note can already notify a colleague, with a mention.
    let action = if agent == by { Action::Read } else { Action::PostNote };
    let view = state.authorize(identity, action, conversation).await?;
    if follows {
        if !may_follow(state, identity, agent, &view).await? {
            let detail = format!("agent {agent} may not see the conversation; mention them in a note to share it");
            return Err(Problem::unprocessable("follower_without_access", detail));
        }
        feed::activate(state, identity.tenant).await?;
    }
    let change = |all: &mut BTreeSet<AgentId>| match follows {
        true => _ = all.insert(agent),
        false => _ = all.remove(&agent),
    };
    let store = state.records(identity.tenant);
    let all = marks::update(&store, conversation, Mark::Follow, Some(by), &change).await?;
    present_followers(state, identity, &view, all).await
}

/// Lists the followers of a conversation.
///
/// # Errors
/// Returns `unknown_conversation` (404) if you may not see it.
#[utoipa::path(
    get, path = "/v1/conversations/{conversation}/followers", tag = "conversations",
    params(("conversation" = String, Path, description = "The conversation ID (`conv_…`)")),
    responses((status = 200, body = ConversationFollowers)),
    extensions(("x-permission" = json!("staff")), ("x-audit" = json!("none")))
)]
async fn list_followers(
    State(state): State<AppState>,
    Caller(identity): Caller,
    PathParams(conversation): PathParams<ConversationId>,
) -> Reply<ConversationFollowers> {
    let view = state.authorize(&identity, Action::Read, conversation).await?;
    let all = marks::holders(&state.records(identity.tenant), conversation, Mark::Follow).await?;
    present_followers(&state, &identity, &view, all).await
}

/// Adds a follower to a conversation.
///
/// A follower is notified of its messages, notes and SLA alerts for as long as they may see it. Following grants no
/// access. You can add yourself to any conversation that you may see, and a colleague if you may add a note. The
/// colleague is notified.
///
/// # Errors
/// Returns `unknown_conversation` (404) if you may not see it, `forbidden` if you may not add a colleague, and
/// `follower_without_access` if the agent is not a member who may see it.
#[utoipa::path(
    put, path = "/v1/conversations/{conversation}/followers/{agent}", tag = "conversations",
    request_body = EmptyNotificationRequest,
    params(
        ("conversation" = String, Path, description = "The conversation ID (`conv_…`)"),
        ("agent" = String, Path, description = "The follower's agent ID")
    ),
    responses((status = 200, body = ConversationFollowers)),
    extensions(("x-permission" = json!("staff")), ("x-audit" = json!("none")))
)]
async fn add_follower(
    State(state): State<AppState>,
    Caller(identity): Caller,
    PathParams((conversation, agent)): PathParams<(ConversationId, AgentId)>,
    JsonBody(EmptyNotificationRequest {}): JsonBody<EmptyNotificationRequest>,
) -> Reply<ConversationFollowers> {
    Box::pin(set_follower(&state, &identity, conversation, agent, true)).await
}

/// Removes a follower from a conversation.
///
/// You can remove yourself, and a colleague if you may add a note.
///
/// # Errors
/// Returns `unknown_conversation` (404) if you may not see it, and `forbidden` if you may not remove a colleague.
#[utoipa::path(
    delete, path = "/v1/conversations/{conversation}/followers/{agent}", tag = "conversations",
    params(
        ("conversation" = String, Path, description = "The conversation ID (`conv_…`)"),
        ("agent" = String, Path, description = "The follower's agent ID")
    ),
    responses((status = 200, body = ConversationFollowers)),
    extensions(("x-permission" = json!("staff")), ("x-audit" = json!("none")))
)]
async fn remove_follower(
    State(state): State<AppState>,
    Caller(identity): Caller,
    PathParams((conversation, agent)): PathParams<(ConversationId, AgentId)>,
) -> Reply<ConversationFollowers> {
    Box::pin(set_follower(&state, &identity, conversation, agent, false)).await
}

async fn set_star(
    state: &AppState,
    identity: &Identity,
    conversation: ConversationId,
    is_starred: bool,
) -> Result<StatusCode, Problem> {
    let agent = own_agent(identity)?;
    state.authorize(identity, Action::Read, conversation).await?;
    // The feed moves the star if the conversation is merged.
    feed::activate(state, identity.tenant).await?;
    let change = |all: &mut BTreeSet<AgentId>| match is_starred {
        true => _ = all.insert(agent),
        false => _ = all.remove(&agent),
    };
    let store = state.records(identity.tenant);
    marks::update(&store, conversation, Mark::Star, None, &change).await?;
    Ok(StatusCode::NO_CONTENT)
}

/// Stars a conversation.
///
/// Only you see the star, and it causes no notifications. It moves to the target of a merge. List your starred
/// conversations with `starred=me`.
///
/// # Errors
/// Returns `unknown_conversation` (404) if you may not see it.
#[utoipa::path(
    put, path = "/v1/conversations/{conversation}/star", tag = "conversations", request_body = EmptyNotificationRequest,
    params(("conversation" = String, Path, description = "The conversation ID (`conv_…`)")),
    responses((status = 204, description = "The conversation is starred")),
    extensions(("x-permission" = json!("staff")), ("x-audit" = json!("none")))
)]
async fn add_star(
    State(state): State<AppState>,
    Caller(identity): Caller,
    PathParams(conversation): PathParams<ConversationId>,
    JsonBody(EmptyNotificationRequest {}): JsonBody<EmptyNotificationRequest>,
) -> Result<StatusCode, Problem> {
    Box::pin(set_star(&state, &identity, conversation, true)).await
}

/// Removes your star from a conversation.
///
/// # Errors
/// Returns `unknown_conversation` (404) if you may not see it.
#[utoipa::path(
    delete, path = "/v1/conversations/{conversation}/star", tag = "conversations",
    params(("conversation" = String, Path, description = "The conversation ID (`conv_…`)")),
    responses((status = 204, description = "The conversation is not starred")),
    extensions(("x-permission" = json!("staff")), ("x-audit" = json!("none")))
)]
async fn remove_star(
    State(state): State<AppState>,
    Caller(identity): Caller,
    PathParams(conversation): PathParams<ConversationId>,
) -> Result<StatusCode, Problem> {
    Box::pin(set_star(&state, &identity, conversation, false)).await
}

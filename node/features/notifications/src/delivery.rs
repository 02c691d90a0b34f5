//! Sends unread notifications by Web Push and by email.

use std::collections::{BTreeMap, VecDeque};
use std::time::{Duration, Instant};

use channels::channel::SendResult;
use engine::actors::sink::Subscription;
use engine::notifications::NotificationKind as Kind;
use engine::notifications::escalation::{Situation, Step};
use engine::service::records::KeyRange;
use engine::{AppState, query};
use futures::StreamExt;
use futures::future::BoxFuture;
use futures::stream::FuturesUnordered;
use routing::ids::{AgentId, Millis, TenantId};
use routing::view::Presence;
use runtime::clock::now_ms;
use runtime::metrics;
use runtime::problem::Problem;

use crate::email::{self, PREFERENCES_PATH, Route};
use crate::inbox::{self, Attempts, DUE, Inbox, Item, NotificationDelivery};
use crate::preferences::{Device, PEOPLE, Person};
use crate::push::{self, Standing};
use crate::reading::{Member, Views, Wording};

/// The time in which an open application reports that it shows a notification, in milliseconds. The status of a member
/// who takes no conversations does not say whether they are looking.
const GRACE_MS: Millis = 5_000;
/// Like [`GRACE_MS`] for an offer, which expires after 20 seconds by default.
const OFFER_GRACE_MS: Millis = 2_000;
/// The least time between two emails to one member, in milliseconds.
const EMAIL_GAP_MS: Millis = 2 * 60_000;
/// The delay after the first failed attempt, in milliseconds. It doubles after each further one.
const RETRY_MS: Millis = 15_000;
/// The attempts to push, after which the email takes over.
const PUSH_ATTEMPTS: u32 = 3;
/// The attempts to send an email, which span about an hour.
const EMAIL_ATTEMPTS: u32 = 9;
/// The members who are served at a time.
const CONCURRENCY: usize = 8;
/// The time between two looks for work.
const TICK: Duration = Duration::from_secs(1);

/// Serves the members who have something to send. The subscription is stopped when there are none.
pub(crate) async fn run(state: &AppState, subscription: &mut Subscription) -> Result<(), Problem> {
    let (tenant, store) = (subscription.tenant, state.records(subscription.tenant));
    // The version of each member's record, and the time at which to serve them next.
    let mut due = BTreeMap::<AgentId, (u64, Millis)>::new();
    let mut running = FuturesUnordered::<BoxFuture<'_, (AgentId, u64, Millis)>>::new();
    let (mut ready, mut busy) = (VecDeque::<(AgentId, u64)>::new(), Vec::<AgentId>::new());
    let (mut revision, mut looked_at) = (None, None::<Instant>);
    while !subscription.is_stopping() {
        // Every delivery changes the revision, so a look after each would cost the square of the number of members.
        if ready.is_empty() && looked_at.is_none_or(|at| at.elapsed() >= TICK) {
            looked_at = Some(Instant::now());
            let current = Some(subscription.revision(DUE.name()));
            if std::mem::replace(&mut revision, current) != current {
                let before = std::mem::take(&mut due);
                for (key, version) in store.keys(DUE, KeyRange::all()).await? {
                    if let Ok(agent) = key.parse::<AgentId>() {
                        let known = before.get(&agent).copied().filter(|(old, _)| *old == version);
                        due.insert(agent, known.unwrap_or((version, 0)));
                    }
                }
            }
            let now = now_ms();
            for (agent, (version, at_ms)) in &due {
                if *at_ms <= now && !busy.contains(agent) {
                    ready.push_back((*agent, *version));
                }
            }
        }
        while busy.len() < CONCURRENCY
            && let Some((agent, version)) = ready.pop_front()
        {
            busy.push(agent);
            running.push(Box::pin(
                async move { (agent, version, serve(state, tenant, agent).await) },
            ));
        }
        let finished = tokio::select! {
            Some(finished) = running.next() => Some(finished),
            _ = subscription.sleep(TICK) => None,
        };
        if let Some((agent, version, next_ms)) = finished {
            busy.retain(|other| *other != agent);
            if let Some(entry) = due.get_mut(&agent).filter(|entry| entry.0 == version) {
                entry.1 = next_ms;
            }
        }
    }
    Ok(())
}

/// Like [`deliver`], but one member's failure does not hold up the others.
async fn serve(state: &AppState, tenant: TenantId, agent: AgentId) -> Millis {
    match deliver(state, tenant, agent, now_ms()).await {
        Ok(next_ms) => next_ms,
        Err(problem) => {
            tracing::warn!(%tenant, %agent, code = problem.code, "failed to deliver notifications; retrying");
            now_ms() + RETRY_MS
        }
    }
}

fn retry_time(attempts: Attempts) -> Millis {
    match attempts.failures {
        0 => 0,
        failures => attempts.at_ms + (RETRY_MS << (failures - 1).min(EMAIL_ATTEMPTS)),
    }
}

/// Records the result of an attempt, and returns whether it was the last one and failed.
fn record(attempts: &mut Attempts, step: Step, result: &SendResult, now_ms: Millis) -> bool {
    let (channel, limit) = match step {
        Step::Push => ("push", PUSH_ATTEMPTS),
        Step::Email => ("email", EMAIL_ATTEMPTS),
    };
    let is_temporary = matches!(
        result,
        SendResult::Retry(..) | SendResult::RecipientDeferred(_) | SendResult::Unknown(_)
    );
    let (state, outcome) = match result {
        SendResult::Accepted(_) => (NotificationDelivery::Sent, "sent"),
        _ if is_temporary && attempts.failures + 1 < limit => (NotificationDelivery::Pending, "retried"),
        _ => (NotificationDelivery::Failed, "failed"),
    };
    let failures = attempts.failures + u32::from(state != NotificationDelivery::Sent);
    *attempts = Attempts {
        state,
        failures,
        at_ms: now_ms,
    };
    metrics::staff_notifications(channel, outcome, 1);
    state == NotificationDelivery::Failed
}

/// Returns the next step for an unread item and its time, in Unix milliseconds.
fn plan(
    item: &Item,
    person: &Person,
    is_online: bool,
    emailed_at_ms: Millis,
    now_ms: Millis,
) -> Option<(Step, Millis)> {
    let ago = |at_ms: Millis| Duration::from_millis(now_ms.saturating_sub(at_ms));
    // A member with an offer is always online, so only an unread offer shows that they are not looking.
    let is_offer = item.kind == Kind::Offer;
    let (step, wait) = Situation {
        age: ago(item.since_ms),
        is_read: item.is_read,
        is_present: !is_offer && (is_online || item.is_shown),
        can_push: item.push.is_pending(),
        pushed_ago: (item.push.state == NotificationDelivery::Sent).then(|| ago(item.push.at_ms)),
        can_email: item.email.is_pending(),
    }
    .next()?;
    let earliest_ms = match step {
        Step::Push => retry_time(item.push),
        Step::Email => retry_time(item.email)
            .max(person.digest_time(item.since_ms))
            .max(emailed_at_ms + EMAIL_GAP_MS),
    };
    let at_ms = (now_ms + wait.as_millis() as u64).max(earliest_ms);
    let grace_ms = if is_offer { OFFER_GRACE_MS } else { GRACE_MS };
    Some((step, person.after_quiet_hours(at_ms.max(item.since_ms + grace_ms))))
}

/// The item that notifies a member that they could not be reached at `target`, an address or the name of a device.
fn failure(kind: Kind, target: &str, now_ms: Millis) -> Item {
    Item {
        reference: target.to_owned(),
        detail: Some(target.to_owned()),
        path: Some(PREFERENCES_PATH.to_owned()),
        ..Item::new(kind, now_ms)
    }
}

/// Sends what is due for a member at `now_ms`. Returns the time at which more is due, unless their inbox changes first.
pub(crate) async fn deliver(
    state: &AppState,
    tenant: TenantId,
    agent: AgentId,
    now_ms: Millis,
) -> Result<Millis, Problem> {
    let store = state.records(tenant);
    let (_, mut stored) = Inbox::load(&store, agent).await?;
    stored.items.retain(Item::is_pending);
    let member = Member::load(state, tenant, agent).await?;
    let saved = Person::load(&store, agent).await?;
    let address = email::address(state, tenant, agent, saved.is_some());
    let route = Route::find(state, tenant, address).await?;
    let mut person = saved.unwrap_or_default();
    let mut gone = std::mem::take(&mut person.devices);
    let is_usable = |device: &mut Device| push::standing(state, tenant, device, now_ms) != Standing::SignedOut;
    person.devices = gone.extract_if(.., is_usable).collect();
    let presence = state
        .query(tenant, query::Agent(agent))
        .await?
        .map(|record| record.presence);
    let is_online = matches!(
        presence,
        Some(Presence::Available | Presence::Draining | Presence::Away(_))
    );

    let (mut views, mut next_ms) = (Views::default(), Millis::MAX);
    let (mut changed, mut pushes, mut emails) = (Vec::new(), Vec::new(), Vec::new());
    for mut item in stored.items {
        let view = views.get(state, tenant, item.conversation).await?;
        let reader = member.as_ref().filter(|it| it.may_see(state, &item, view.as_deref()));
        if reader.is_some_and(|it| it.is_done_with(&item, view.as_deref())) {
            item.mark_read();
        }
        let (_, push, email) = person.wants(item.kind);
        item.push
            .require(reader.is_some() && push && !person.devices.is_empty());
        item.email.require(reader.is_some() && email && route.is_some());
        match (reader, plan(&item, &person, is_online, stored.emailed_at_ms, now_ms)) {
            (Some(reader), Some((step, at_ms))) if at_ms <= now_ms => {
                let wording = reader
                    .word_for_sending(state, person.language(), &item, view.as_deref())
                    .await?;
                match step {
                    Step::Push => pushes.push((item, wording)),
                    Step::Email => emails.push((item, wording)),
                }
                next_ms = now_ms;
            }
            (_, planned) => {
                next_ms = planned.map_or(next_ms, |(_, at_ms)| next_ms.min(at_ms));
                changed.push(item);
            }
        }
    }

    let (mut failures, mut emailed_at_ms) = (Vec::new(), stored.emailed_at_ms);
    if !pushes.is_empty() {
        let results = push_to_all(state, tenant, &person, &pushes, now_ms).await?;
        let best = results.iter().min_by_key(|result| match result {
            SendResult::Accepted(_) => 0,
            SendResult::Retry(..) => 1,
            _ => 2,
        });
        let (best, mut has_failed) = (best.ok_or_else(Problem::internal)?, false);
        for (mut item, _) in pushes {
            has_failed |= record(&mut item.push, Step::Push, best, now_ms);
            changed.push(item);
        }
        for (device, result) in person.devices.iter().zip(&results) {
            let is_gone = matches!(result, SendResult::AddressGone(_));
            if is_gone || has_failed {
                tracing::info!(%tenant, %agent, ?result, "a push notification to a member failed");
                failures.push(failure(Kind::PushFailed, &device.name, now_ms));
            }
            gone.extend(is_gone.then(|| device.clone()));
        }
    }
    if let (Some(route), false) = (&route, emails.is_empty()) {
        let result = route.send(state, tenant, person.language(), &emails).await?;
        match &result {
            SendResult::Accepted(_) => emailed_at_ms = now_ms,
            result => tracing::warn!(%tenant, %agent, ?result, "failed to send a notification email"),
        }
        for (mut item, _) in emails {
            if record(&mut item.email, Step::Email, &result, now_ms) {
                failures.push(failure(Kind::EmailFailed, &route.to, now_ms));
            }
            changed.push(item);
        }
    }

    if !gone.is_empty() {
        let remove = |person: Option<Person>| {
            let mut person = person.unwrap_or_default();
            person.devices.retain(|device| !gone.contains(device));
            Ok(person)
        };
        store.update(PEOPLE, &agent.to_string(), remove).await?;
    }
    // This comes last, because the subscription stops once nothing is pending.
    let save = |inbox: &mut Inbox| {
        inbox.emailed_at_ms = emailed_at_ms;
        for item in &mut inbox.items {
            if let Some(new) = changed.iter().find(|new| new.id == item.id) {
                (item.push, item.email) = (new.push, new.email);
                if item.is_read || new.is_read {
                    item.mark_read();
                }
            }
        }
        for item in &failures {
            inbox.add(item.clone());
        }
    };
    inbox::update(&store, agent, &save).await?;
    Ok(next_ms)
}

/// Returns the result for each of the member's devices.
async fn push_to_all(
    state: &AppState,
    tenant: TenantId,
    person: &Person,
    due: &[(Item, Wording)],
    now_ms: Millis,
) -> Result<Vec<SendResult>, Problem> {
    let (client, mut results) = (push::client(state, tenant).await?, Vec::new());
    for device in &person.devices {
        let messages = push::messages(person.language(), due, push::standing(state, tenant, device, now_ms));
        let result = push::send(&client, device, &messages).await;
        results.push(result.err().unwrap_or(SendResult::Accepted(None)));
    }
    Ok(results)
}

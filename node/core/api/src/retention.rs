//! Applies a tenant's [`RetentionPolicy`] on its shard's leader.
//!
//! Contacts are examined once a day, and when the policy is saved. Each step takes one page and stores its position, so a
//! new leader continues the pass. The expired contacts of a page are erased together, with one audit record and no receipt.
//!
//! This erasure is automatic, so it removes less than a request does. What only mentions a contact and has a
//! retention period of its own, such as an entry in a call campaign, may be in use and stays.
//!
//! For report data, this module only advances the [cutoff](report_cutoff) and calls the features. The archive's workers
//! remove KPIs, presence changes and feedback.

use std::time::Duration;

use engine::actors::sink::{Sink, Subscription};
use engine::query::{ExpiredContact, InactiveContacts};
use engine::service::records::{Batch, Collection, KeyRange, RecordStore};
use engine::service::request_key::RequestKey;
use engine::service::subjects::{ErasureReceipt, Inventory};
use engine::service::{address_index, privacy, report_cutoff};
use engine::store::report_rows::DAY_MS;
use engine::{AppState, query};
use futures::future::BoxFuture;
use policy::resources::{Resource, RetentionPolicy, id_of};
use protocol::access::Identity;
use routing::command::{Command, PrivacyCommand};
use routing::ids::{CustomerId, Millis, TenantId};
use routing::platform::contacts::{EXPIRING_COLLECTION, expiring_key};
use routing::platform::keys::CustomerNumber;
use runtime::clock::{now_ms, written};
use runtime::limits::MERGED_MAX;
use runtime::metrics;
use runtime::problem::Problem;
use serde::{Deserialize, Serialize};

use crate::erasure::references;

/// The name under which the audit log records what the policy removes.
const ACTOR: &str = "retention";
/// The number of contacts that one step examines, and of marks that one command writes.
const PAGE_CONTACTS: usize = 200;
/// The pause between the steps of a pass.
const STEP_PAUSE: Duration = Duration::from_millis(200);
/// The interval at which the sink checks whether a new day has begun.
const IDLE_PAUSE: Duration = Duration::from_secs(600);

const EXPIRING: Collection<bool> = Collection::new(EXPIRING_COLLECTION);
const PASS: Collection<Pass> = Collection::new("retention.contact_pass");
/// The key of the only record in [`PASS`].
const PASS_KEY: &str = "current";

/// The progress of the latest pass over the contacts.
#[derive(Default, Serialize, Deserialize)]
struct Pass {
    /// The version of the policy that it applies.
    policy_version: u64,
    /// The UTC day on which it began, in days since the Unix epoch.
    day: u64,
    /// The hash of the last contact that it has examined, or `None` if it is complete.
    after: Option<[u8; 16]>,
}

/// The sink that applies the policy.
pub(crate) struct RetentionSink(pub AppState);

impl Sink for RetentionSink {
    fn kind(&self) -> &'static str {
        RetentionPolicy::KIND
    }

    fn run<'a>(&'a self, subscription: &'a mut Subscription) -> BoxFuture<'a, anyhow::Result<()>> {
        let failed = |problem: Problem| anyhow::anyhow!(problem.detail);
        Box::pin(async move {
            let (state, tenant, mut reports_day) = (&self.0, subscription.tenant, 0);
            loop {
                let at_ms = now_ms();
                if reports_day != at_ms / DAY_MS && !must_wait(subscription) {
                    expire_report_data(state, tenant, at_ms).await.map_err(failed)?;
                    reports_day = at_ms / DAY_MS;
                }
                let has_more = expire_contacts(state, tenant, at_ms).await.map_err(failed)?;
                if !subscription.sleep(if has_more { STEP_PAUSE } else { IDLE_PAUSE }).await {
                    return Ok(());
                }
            }
        })
    }
}

fn must_wait(subscription: &Subscription) -> bool {
    let state = subscription.leader.state.read();
    let tenant = state.tenant(subscription.tenant);
    tenant.is_some_and(|tenant| query::delays_retention(state.version(), tenant))
}

/// Returns the policy and its version. A tenant without one has the default, which removes nothing.
async fn load_policy(state: &AppState, tenant: TenantId) -> Result<(RetentionPolicy, u64), Problem> {
    let id = id_of::<RetentionPolicy>(RetentionPolicy::NAME);
    let stored = state.query(tenant, query::Resource { id, version: None }).await?;
    let Some((body, version)) = stored.and_then(|stored| stored.body.zip(Some(stored.version))) else {
        return Ok((RetentionPolicy::default(), 0));
    };
    let policy = serde_json::from_str(&body).map_err(|_| Problem::internal())?;
    Ok((policy, version))
}

/// Expires the report data that the policy no longer keeps at `at_ms`.
///
/// # Errors
/// Fails if the cluster is unavailable. The call can be repeated.
pub async fn expire_report_data(state: &AppState, tenant: TenantId, at_ms: Millis) -> Result<(), Problem> {
    let (policy, _) = load_policy(state, tenant).await?;
    let mut cutoff_ms = report_cutoff::get(state, tenant).await?;
    if let Some(due_ms) = policy.report_cutoff_ms(at_ms).filter(|due_ms| *due_ms > cutoff_ms) {
        let identity = Identity::operator(tenant, ACTOR);
        state
            .audit_change(&identity, "expire_report_data", written(due_ms))
            .await?;
        report_cutoff::advance(state, tenant, due_ms).await?;
        cutoff_ms = due_ms;
    }
    if cutoff_ms == 0 {
        return Ok(());
    }
    let inventory = state.extension::<Inventory>();
    inventory.expire_report_data(state, tenant, cutoff_ms).await
}

/// Takes the next step of the pass over the contacts that is due at `at_ms`, if any. Returns whether another follows.
///
/// # Errors
/// Fails if the cluster is unavailable. The call can be repeated.
pub async fn expire_contacts(state: &AppState, tenant: TenantId, at_ms: Millis) -> Result<bool, Problem> {
    let (policy, policy_version) = load_policy(state, tenant).await?;
    let Some(before_ms) = policy.contact_cutoff_ms(at_ms) else {
        return Ok(false);
    };
    let (store, day) = (state.records(tenant), at_ms / DAY_MS);
    let stored = store.get(PASS, PASS_KEY).await?;
    let mut pass = stored.map(|record| record.value).unwrap_or_default();
    if pass.policy_version != policy_version || (pass.after.is_none() && pass.day < day) {
        pass = Pass {
            policy_version,
            day,
            after: None,
        };
    } else if pass.after.is_none() {
        return Ok(false);
    }
    // Only the index knows a contact's messages in other customers' conversations, which keep the contact.
    if !address_index::is_complete(state, tenant).await? {
        return Ok(false);
    }
    let next = InactiveContacts {
        before_ms,
        after: pass.after.map(|hash| CustomerNumber(u128::from_be_bytes(hash))),
        limit: PAGE_CONTACTS,
    };
    let mut page = state.query(tenant, next).await?;
    let mut room = state.quotas.room_to_expire(page.erased_ids);
    let over_quota = page.fit(&mut room);
    if over_quota > 0 {
        metrics::retention::contacts_skipped("quota", over_quota);
        tracing::warn!(%tenant, "expired contacts are kept, because the tenant has reached `quotas.erased_contacts`");
        if room == 0 {
            page.last = None;
        }
    }
    let by = Identity::operator(tenant, ACTOR);
    for batch in batches(&page.expired) {
        if batch.len() > 1 && Box::pin(try_expire(state, &by, batch, before_ms)).await?.is_ok() {
            continue;
        }
        // One contact must not hold up the others.
        for one in batch.chunks(1) {
            match Box::pin(try_expire(state, &by, one, before_ms)).await? {
                Ok(()) => {}
                Err("stale_version" | "legal_hold") => metrics::retention::contacts_skipped("active", 1),
                Err(code) => {
                    metrics::retention::contacts_skipped("failed", 1);
                    tracing::warn!(%tenant, code, "failed to expire a contact");
                }
            }
        }
    }
    // The marks of a contact that was erased or kept are no longer needed, including those of an interrupted step.
    remove_marks(&store).await?;
    pass.after = page.last.map(|last| last.0.to_be_bytes());
    store.put(PASS, PASS_KEY, &pass).await?;
    Ok(pass.after.is_some())
}

/// Splits contacts into batches of at most [`MERGED_MAX`] customer IDs. A contact with more is a batch of its own.
fn batches(contacts: &[ExpiredContact]) -> Vec<&[ExpiredContact]> {
    let (mut all, mut start, mut ids) = (Vec::new(), 0, 0);
    for (position, contact) in contacts.iter().enumerate() {
        ids += contact.customers.len();
        if ids > MERGED_MAX && position > start {
            all.push(&contacts[start..position]);
            (start, ids) = (position, contact.customers.len());
        }
    }
    if start < contacts.len() {
        all.push(&contacts[start..]);
    }
    all
}

/// Like [`expire`], but the inner result has the code of a refusal. The outer one has errors that should end the step.
async fn try_expire(
    state: &AppState,
    by: &Identity,
    contacts: &[ExpiredContact],
    before_ms: Millis,
) -> Result<Result<(), &'static str>, Problem> {
    match expire(state, by, contacts, before_ms).await {
        Err(problem) if problem.status >= 500 || problem.status == 429 => Err(problem),
        result => Ok(result.map_err(|problem| problem.code)),
    }
}

/// Erases those of `contacts` that are still as they were read. Fails with `stale_version` or `legal_hold` if one is
/// changed or held meanwhile. Nothing is deleted before the erasure is committed.
async fn expire(
    state: &AppState,
    by: &Identity,
    contacts: &[ExpiredContact],
    before_ms: Millis,
) -> Result<(), Problem> {
    let (store, mut revision) = (state.records(by.tenant), 0);
    let numbers: Vec<CustomerNumber> = contacts.iter().flat_map(|one| one.numbers.clone()).collect();
    for some in numbers.chunks(PAGE_CONTACTS) {
        let mut batch = Batch::default();
        for number in some {
            batch.put(EXPIRING, &expiring_key(*number), &true);
        }
        revision = store.commit(batch).await?;
    }
    let mut customers: Vec<CustomerId> = Vec::new();
    let (mut addresses, mut useless_blocks, mut count) = (Vec::new(), Vec::new(), 0);
    let mut receipt = ErasureReceipt::default();
    for contact in contacts {
        let current = state
            .query(by.tenant, InactiveContacts::only(contact, before_ms))
            .await?;
        if current.expired.first() != Some(contact) {
            metrics::retention::contacts_skipped("active", 1);
            continue;
        }
        let (profile, ids) = (&contact.profile, &contact.customers);
        useless_blocks.extend(references::preserve_blocks(state, by, profile, ids, &mut receipt).await?);
        // A name or an unverified address in a view may be another person's.
        addresses.extend(privacy::verified_addresses(profile));
        customers.extend(ids.iter().cloned());
        count += 1;
    }
    if count == 0 {
        return Ok(());
    }
    for some in customers.rchunks(MERGED_MAX) {
        let command = Command::Privacy(PrivacyCommand::EraseContacts {
            customers: some.to_vec(),
            marked_at: Some(revision),
            by: by.principal(),
        });
        state.submit(by, RequestKey::own(), command).await.map(drop)?;
    }
    metrics::retention::removed("contacts", count);
    references::delete_matching_views(state, by, customers, addresses).await?;
    // Two contacts can claim the address of one entry.
    useless_blocks.sort_by(|a, b| a.resource.name.cmp(&b.resource.name));
    useless_blocks.dedup_by(|a, b| a.resource.name == b.resource.name);
    references::change_blocklist(state, by, &useless_blocks).await
}

async fn remove_marks(store: &RecordStore) -> Result<(), Problem> {
    let marks = store.keys(EXPIRING, KeyRange::all()).await?;
    for some in marks.chunks(PAGE_CONTACTS) {
        let mut batch = Batch::default();
        for (key, _) in some {
            batch.delete(EXPIRING, key);
        }
        store.commit(batch).await?;
    }
    Ok(())
}

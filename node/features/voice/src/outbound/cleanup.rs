//! Retention of campaign lists, and the export and erasure of a contact's entries.

use std::collections::BTreeSet;
use std::time::Duration;

use engine::AppState;
use engine::actors::sink::{Sink, Subscription};
use engine::query::customers::Profile;
use engine::service::privacy::{Subject, is_address_held};
use engine::service::records::{KeyRange, retry_on_conflict};
use engine::service::subjects::{ErasureReceipt, ExportedRecord, KeptReason};
use futures::future::BoxFuture;
use policy::resources::{CallCampaign, Resource, VoiceLine};
use protocol::access::Identity;
use routing::ids::TenantId;
use runtime::clock::now_ms;
use runtime::problem::Problem;
use serde_json::json;

use super::call_list::{
    BATCH_CONTACTS, CONTACTS, CallList, CallListStatus, POSITIONS, find, prefix_of, remove, remove_at,
};
use super::dial::resources;
use crate::destinations::{DO_NOT_CALL, NumberKeys, parse};

const INTERVAL: Duration = Duration::from_secs(60);
const DAY_MS: u64 = 86_400_000;

/// Ends abandoned reservations, and deletes old contacts and the lists of deleted campaigns.
pub(crate) struct ListCleanup(pub AppState);

impl Sink for ListCleanup {
    fn kind(&self) -> &'static str {
        "call_list_cleanup"
    }

    fn collection(&self) -> Option<&'static str> {
        Some(CONTACTS.name())
    }

    fn run<'a>(&'a self, subscription: &'a mut Subscription) -> BoxFuture<'a, anyhow::Result<()>> {
        Box::pin(async move {
            let tenant = subscription.tenant;
            loop {
                let campaigns = campaign_versions(subscription);
                match retry_on_conflict(|| clean(&self.0, tenant)).await {
                    Ok(()) => {}
                    Err(problem) if problem.code == "unknown_tenant" => return Ok(()),
                    Err(problem) => anyhow::bail!("failed to clean up call lists: {}", problem.detail),
                }
                // A deleted campaign's list must go before a new campaign takes its name.
                let changed = async {
                    while campaign_versions(subscription) == campaigns && subscription.changed().await.is_some() {}
                };
                let _ = tokio::time::timeout(INTERVAL, changed).await;
                if subscription.is_stopping() {
                    return Ok(());
                }
            }
        })
    }
}

fn campaign_versions(subscription: &Subscription) -> Option<Vec<u64>> {
    let state = subscription.leader.state.read();
    let tenant = state.tenant(subscription.tenant)?;
    Some(
        tenant
            .resources(CallCampaign::KIND, "")
            .map(|(_, version)| version)
            .collect(),
    )
}

async fn clean(state: &AppState, tenant: TenantId) -> Result<(), Problem> {
    let (store, mut rest) = (state.records(tenant), KeyRange::all());
    while let Some(first) = store.list(CONTACTS, rest.clone(), 1).await?.pop() {
        let (name, revision) = (first.value.campaign, store.revision(CONTACTS).await?);
        match CallList::load(state, tenant, &name).await {
            Ok(list) => {
                list.expire_reservations().await?;
                let until_ms = now_ms().saturating_sub(u64::from(list.settings.retention_days) * DAY_MS);
                for status in [
                    CallListStatus::Completed,
                    CallListStatus::Unreachable,
                    CallListStatus::Excluded,
                ] {
                    remove_range(state, tenant, status.before(&name, until_ms), revision).await?;
                }
            }
            Err(problem) if problem.code == "unknown_campaign" => {
                remove_range(state, tenant, KeyRange::prefix(prefix_of(&name)), revision).await?;
            }
            Err(problem) => return Err(problem),
        }
        rest = rest.after(prefix_of(&name) + "~");
    }
    Ok(())
}

/// Deletes the contacts in `range` up to `revision`. Newer ones may belong to a new campaign with the same name. A
/// finished contact under a legal hold stays.
async fn remove_range(state: &AppState, tenant: TenantId, mut range: KeyRange, revision: u64) -> Result<(), Problem> {
    let store = state.records(tenant);
    loop {
        let records = store.list(CONTACTS, range.clone(), BATCH_CONTACTS).await?;
        let Some(last) = records.last() else { return Ok(()) };
        range = range.after(&last.key);
        let mut due = Vec::new();
        for record in records {
            let contact = &record.value.contact;
            // A new campaign with the same name would call an unfinished one.
            let is_finished = matches!(
                contact.status,
                CallListStatus::Completed | CallListStatus::Unreachable | CallListStatus::Excluded
            );
            if record.version <= revision && !(is_finished && is_address_held(state, tenant, &contact.number).await?) {
                due.push(record);
            }
        }
        if !due.is_empty() {
            remove(&store, &due).await?;
        }
    }
}

/// Deletes the subject's entries in campaigns.
pub(crate) fn erase_entries<'a>(
    state: &'a AppState,
    by: &'a Identity,
    subject: &'a Subject,
    receipt: &'a mut ErasureReceipt,
) -> BoxFuture<'a, Result<(), Problem>> {
    Box::pin(async move {
        let (store, contact) = (state.records(by.tenant), &subject.contact);
        if store.revision(CONTACTS).await? == 0 {
            return Ok(());
        }
        let mut numbers: Vec<&str> = contact.addresses.keys().map(|(_, address)| address.as_str()).collect();
        numbers.extend(contact.text("phone"));
        numbers.extend(contact.provided.get("phone").map(|it| it.value.as_str()));
        let mut count = 0;
        for id in entry_ids(state, by.tenant, &numbers).await? {
            for (position, _) in store.keys(POSITIONS, KeyRange::prefix(format!("{id}/"))).await? {
                // The number may be one that the subject only typed, and that belongs to a held contact.
                if let Some(entry) = find(&store, &position).await?
                    && is_address_held(state, by.tenant, &entry.value.contact.number).await?
                {
                    receipt.keep(CONTACTS.name(), KeptReason::LegalHold, None);
                    continue;
                }
                remove_at(&store, &position).await?;
                count += 1;
            }
        }
        receipt.remove(CONTACTS.name(), count);
        Ok(())
    })
}

/// Returns the subject's entries in the campaigns of the caller's queues.
pub(crate) fn export_entries<'a>(
    state: &'a AppState,
    caller: &'a Identity,
    subject: &'a Subject,
) -> BoxFuture<'a, Result<Vec<ExportedRecord>, Problem>> {
    Box::pin(async move {
        let (store, mut exported) = (state.records(caller.tenant), Vec::new());
        if store.revision(CONTACTS).await? == 0 {
            return Ok(exported);
        }
        let campaigns = resources::<CallCampaign>(state, caller.tenant).await?;
        for id in entry_ids(state, caller.tenant, &verified_addresses(&subject.contact)).await? {
            for (position, _) in store.keys(POSITIONS, KeyRange::prefix(format!("{id}/"))).await? {
                if let Some(entry) = find(&store, &position).await?.map(|record| record.value)
                    && let Some(campaign) = campaigns.get(&entry.campaign)
                    && caller.queues.contains(campaign.queue)
                {
                    exported.push(ExportedRecord {
                        kind: "call_campaign".to_owned(),
                        data: json!({"campaign": entry.campaign, "contact": entry.contact}),
                    });
                }
            }
        }
        Ok(exported)
    })
}

/// Reports the subject's entries in the do-not-call list. They stay, or the numbers could be called.
pub(crate) fn keep_exclusions<'a>(
    state: &'a AppState,
    by: &'a Identity,
    subject: &'a Subject,
    receipt: &'a mut ErasureReceipt,
) -> BoxFuture<'a, Result<(), Problem>> {
    Box::pin(async move {
        for _ in export_exclusions(state, by, subject).await? {
            receipt.keep(DO_NOT_CALL.name(), KeptReason::DoNotCall, None);
        }
        Ok(())
    })
}

/// Returns the subject's entries in the do-not-call list.
pub(crate) fn export_exclusions<'a>(
    state: &'a AppState,
    caller: &'a Identity,
    subject: &'a Subject,
) -> BoxFuture<'a, Result<Vec<ExportedRecord>, Problem>> {
    Box::pin(async move {
        let (store, mut exported) = (state.records(caller.tenant), Vec::new());
        if store.revision(DO_NOT_CALL).await? == 0 {
            return Ok(exported);
        }
        for id in entry_ids(state, caller.tenant, &verified_addresses(&subject.contact)).await? {
            if let Some(record) = store.get(DO_NOT_CALL, &id).await? {
                exported.push(ExportedRecord {
                    kind: "do_not_call".to_owned(),
                    data: json!(record.value),
                });
            }
        }
        Ok(exported)
    })
}

/// Returns the contact's addresses and `phone` field, except unverified ones, which may be someone else's.
fn verified_addresses(contact: &Profile) -> Vec<&str> {
    let verified = contact.addresses.iter().filter(|(_, source)| source.is_verified());
    let has_phone = contact
        .field_sources
        .get("phone")
        .is_some_and(|source| source.is_verified());
    let phone = contact.text("phone").filter(|_| has_phone);
    verified
        .map(|((_, address), _)| address.as_str())
        .chain(phone)
        .collect()
}

/// Returns the IDs under which lists would store `numbers`, as they are written and as each voice line dials them.
async fn entry_ids(state: &AppState, tenant: TenantId, numbers: &[&str]) -> Result<BTreeSet<String>, Problem> {
    let keys = NumberKeys::load(&state.records(tenant)).await?;
    let lines = resources::<VoiceLine>(state, tenant).await?;
    let mut ids = BTreeSet::new();
    for typed in numbers {
        ids.insert(keys.of(typed));
        for line in lines.values() {
            ids.extend(parse(&line.country, typed).map(|number| keys.of(&number)));
        }
    }
    Ok(ids)
}

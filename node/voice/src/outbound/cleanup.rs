//! Retention and erasure of campaign lists.

use std::collections::BTreeSet;
use std::time::Duration;

use async_trait::async_trait;
use engine::AppState;
use engine::actors::sink::{Sink, Subscription};
use engine::query::customers::Profile;
use engine::service::privacy::ContactRecords;
use engine::service::records::{KeyRange, RecordStore, retry_on_conflict};
use policy::resources::{CallCampaign, Resource, VoiceLine};
use routing::ids::TenantId;
use runtime::clock::now_ms;
use runtime::problem::Problem;

use super::call_list::{BATCH_CONTACTS, CONTACTS, CallList, CallListStatus, POSITIONS, prefix_of, remove, remove_at};
use super::dial::resources;
use crate::destinations::{NumberKeys, parse};

const INTERVAL: Duration = Duration::from_secs(60);
const DAY_MS: u64 = 86_400_000;

/// Ends abandoned reservations, and deletes old contacts and the lists of deleted campaigns.
pub(crate) struct ListCleanup(pub AppState);

#[async_trait]
impl Sink for ListCleanup {
    fn kind(&self) -> &'static str {
        "call_list_cleanup"
    }

    fn collection(&self) -> Option<&'static str> {
        Some(CONTACTS.name())
    }

    async fn run(&self, subscription: &mut Subscription) -> anyhow::Result<()> {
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
                    remove_range(&store, status.before(&name, until_ms), revision).await?;
                }
            }
            Err(problem) if problem.code == "unknown_campaign" => {
                remove_range(&store, KeyRange::prefix(prefix_of(&name)), revision).await?;
            }
            Err(problem) => return Err(problem),
        }
        rest = rest.after(prefix_of(&name) + "~");
    }
    Ok(())
}

/// Deletes the contacts in `range` up to `revision`. Newer ones may belong to a new campaign with the same name.
async fn remove_range(store: &RecordStore, mut range: KeyRange, revision: u64) -> Result<(), Problem> {
    loop {
        let mut records = store.list(CONTACTS, range.clone(), BATCH_CONTACTS).await?;
        let Some(last) = records.last() else { return Ok(()) };
        range = range.after(&last.key);
        records.retain(|record| record.version <= revision);
        if !records.is_empty() {
            remove(store, &records).await?;
        }
    }
}

/// Removes an erased contact's numbers from all campaigns. The do-not-call list keeps them, or they could be called.
pub(crate) struct Eraser;

#[async_trait]
impl ContactRecords for Eraser {
    async fn erase(&self, state: &AppState, tenant: TenantId, contact: &Profile) -> Result<(), Problem> {
        let store = state.records(tenant);
        if store.revision(CONTACTS).await? == 0 {
            return Ok(());
        }
        let keys = NumberKeys::load(&store).await?;
        let mut ids = BTreeSet::new();
        for line in resources::<VoiceLine>(state, tenant).await?.values() {
            let addresses = contact.addresses.keys().map(|(_, address)| address.as_str());
            let provided = contact.provided.get("phone").map(|it| it.value.as_str());
            for typed in addresses.chain(contact.text("phone")).chain(provided) {
                ids.extend(parse(&line.country, typed).map(|number| keys.of(&number)));
            }
        }
        for id in ids {
            for (position, _) in store.keys(POSITIONS, KeyRange::prefix(format!("{id}/"))).await? {
                remove_at(&store, &position).await?;
            }
        }
        Ok(())
    }
}

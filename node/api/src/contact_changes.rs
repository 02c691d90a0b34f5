//! Authorizes and audits the changes that staff make to contacts.

use std::collections::{BTreeMap, BTreeSet};

use engine::service::scope::{check_contact, served_queues};
use engine::{AppState, query};
use protocol::access::Identity;
use routing::contacts::ContactUpdate;
use routing::ids::CustomerId;
use runtime::problem::Problem;

/// Checks that the updates touch only contacts that the caller may see.
pub(crate) async fn authorize(
    state: &AppState,
    identity: &Identity,
    updates: &[(CustomerId, ContactUpdate)],
) -> Result<(), Problem> {
    if served_queues(identity).is_all() {
        return Ok(());
    }
    let (mut touched, mut address_owners) = (BTreeSet::new(), BTreeSet::new());
    for (customer, update) in updates {
        touched.insert(customer.clone());
        match update {
            ContactUpdate::Merge { other, .. } => _ = touched.insert(other.clone()),
            ContactUpdate::Address {
                channel,
                address,
                theirs: true,
                ..
            } => {
                let (channel, address) = (channel.clone(), address.clone());
                let owners = state
                    .query(identity.tenant, query::ContactsByAddress { channel, address })
                    .await?;
                address_owners.extend(owners.into_iter().map(|owner| owner.customer));
            }
            _ => {}
        }
    }
    for customer in &touched {
        check_contact(&*state.backend, identity, customer).await?;
    }
    // Taking over an address would divert its owner's messages to a contact that the caller can read.
    for owner in &address_owners {
        match check_contact(&*state.backend, identity, owner).await {
            Err(problem) if problem.status == 404 => {
                return Err(Problem::forbidden(
                    "the address belongs to a contact that you cannot see",
                ));
            }
            result => result?,
        }
    }
    Ok(())
}

/// Writes one audit record for each kind of change to addresses and merges among the updates.
///
/// The audit log cannot be erased, so it holds no customer IDs or addresses. A single contact is identified by their
/// newest conversation instead.
pub(crate) async fn audit(
    state: &AppState,
    identity: &Identity,
    updates: &[(CustomerId, ContactUpdate)],
) -> Result<(), Problem> {
    let mut actions: BTreeMap<&str, BTreeSet<&CustomerId>> = BTreeMap::new();
    for (customer, update) in updates {
        let action = match update {
            ContactUpdate::Address { theirs: true, .. } => "add_address",
            ContactUpdate::Address { .. } => "remove_address",
            ContactUpdate::Merge { merged: true, .. } => "merge_contacts",
            ContactUpdate::Merge { .. } => "unmerge_contacts",
            _ => continue,
        };
        actions.entry(action).or_default().insert(customer);
    }
    for (action, customers) in actions {
        let target = match customers.len() {
            1 => {
                let newest = query::ContactHistory {
                    customers: customers.into_iter().cloned().collect(),
                    before: None,
                    limit: 1,
                };
                match state.query(identity.tenant, newest).await?.first() {
                    Some(view) => format!("the contact of conversation {}", view.conversation),
                    None => "a contact without conversations".to_owned(),
                }
            }
            count => format!("{count} contacts"),
        };
        state.audit_change(identity, action, target).await?;
    }
    Ok(())
}

//! Authorizes and audits the changes that staff make to contacts.

use std::collections::{BTreeMap, BTreeSet};

use engine::service::companies::visible_company;
use engine::service::privacy::{check_held_fields, conversations_of, must_not_be_held};
use engine::service::scope::{check_contact, served_queues};
use engine::{AppState, query};
use protocol::access::{Identity, Permission};
use routing::command::Value;
use routing::ids::CustomerId;
use routing::platform::contacts::{COMPANY_ID, ContactUpdate};
use routing::platform::holds::HoldTarget;
use runtime::problem::Problem;

/// Checks that the caller has `permission`, or may edit contacts in a shared inbox.
pub(crate) fn require_unless_shared(identity: &Identity, permission: Permission) -> Result<(), Problem> {
    if !(identity.shares_inbox() && identity.has(Permission::ContactsWrite)) {
        identity.require(permission)?;
    }
    Ok(())
}

/// Checks that the caller may make the updates, and that no legal hold forbids them.
pub(crate) async fn authorize(
    state: &AppState,
    identity: &Identity,
    updates: &[(CustomerId, ContactUpdate)],
) -> Result<(), Problem> {
    check_visibility(state, identity, updates).await?;
    check_companies(state, identity, updates).await?;
    // The submission checks this too, but by then the change is audited.
    check_held_fields(state, identity.tenant, updates).await?;
    let mut restructured = BTreeSet::new();
    for (customer, update) in updates {
        match update {
            ContactUpdate::Address { theirs: false, .. } => _ = restructured.insert(customer),
            ContactUpdate::Merge { other, merged } => {
                if *merged {
                    check_merge(state, identity, customer, other).await?;
                }
                restructured.extend([customer, other]);
            }
            _ => {}
        }
    }
    let mut ids = Vec::new();
    for customer in restructured {
        ids.extend(contact_ids(state, identity, customer).await?);
    }
    let served = served_queues(identity);
    if !served.is_all() {
        let conversations = conversations_of(state, identity.tenant, &ids).await?;
        if !conversations
            .iter()
            .all(|view| served.covers(view.queue.or(view.entered)))
        {
            return Err(Problem::forbidden("the contact has conversations outside your queues"));
        }
    }
    let targets: Vec<HoldTarget> = ids.into_iter().map(HoldTarget::Contact).collect();
    must_not_be_held(state, identity.tenant, &targets).await
}

/// Checks that no update changes a company, and that contacts join only companies that the caller sees.
pub(crate) async fn check_companies(
    state: &AppState,
    identity: &Identity,
    updates: &[(CustomerId, ContactUpdate)],
) -> Result<(), Problem> {
    let mut checked = BTreeSet::new();
    for (customer, update) in updates {
        if customer.is_company() {
            return Err(Problem::not_found(
                "unknown_customer",
                "this is the ID of a company, not of a contact",
            ));
        }
        if let ContactUpdate::Fields(fields) = update
            && let Some(Some(Value::Text(company))) = fields.get(COMPANY_ID)
            && !company.is_empty()
            && checked.insert(company)
        {
            visible_company(state, identity, company).await?;
        }
    }
    Ok(())
}

/// Returns all IDs of the contact that `customer` belongs to.
async fn contact_ids(state: &AppState, identity: &Identity, customer: &CustomerId) -> Result<Vec<CustomerId>, Problem> {
    let contact = state.query(identity.tenant, query::Contact(customer.clone())).await?;
    let primary = contact.map_or_else(|| customer.clone(), |contact| contact.customer);
    let ids = state.query(identity.tenant, query::ContactIds(primary)).await?;
    Ok(ids)
}

/// Checks that merging `other` into `customer` does not give a verified address to someone who holds a token, unless
/// the caller sees all queues. The token would read the address's later messages, whichever queue they go to.
async fn check_merge(
    state: &AppState,
    identity: &Identity,
    customer: &CustomerId,
    other: &CustomerId,
) -> Result<(), Problem> {
    if served_queues(identity).is_all() {
        return Ok(());
    }
    let target_ids = contact_ids(state, identity, customer).await?;
    let Some(merged) = state.query(identity.tenant, query::Contact(other.clone())).await? else {
        return Ok(());
    };
    // Staff write to a contact under its primary ID, whose token would read what was meant for the merged account.
    let has_token = |id: &CustomerId| !id.is_address() && !id.is_staff_created();
    if !identity.has(Permission::ContactsMerge)
        && merged.ids().any(|id| has_token(id) && !id.is_visitor())
        && target_ids.iter().any(has_token)
    {
        return Err(Problem::forbidden(
            "merging a customer account into a visitor or another account requires `contacts:merge`",
        ));
    }
    // An ID that was generated from an address gets that address with its first message.
    let mut merged_ids = merged.others.iter().chain([&merged.customer]);
    let has_address = merged_ids.any(|id| id.is_address() && !id.is_unverified())
        || merged.addresses.values().any(|source| source.is_verified());
    match has_address && !target_ids.iter().all(CustomerId::is_address) {
        true => Err(Problem::forbidden(
            "merging a verified address into a visitor or a customer account requires access to all queues",
        )),
        false => Ok(()),
    }
}

/// Checks that the updates touch only contacts that the caller may see.
async fn check_visibility(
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

/// Writes one audit record for each kind of change to fields, addresses and merges among the updates.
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
            ContactUpdate::Fields(_) => "update_contact",
            ContactUpdate::Feedback(_) => continue,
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
                // The change is already committed, so it must be audited even if the archive is unavailable.
                match state.query(identity.tenant, newest).await.as_deref() {
                    Ok([view, ..]) => format!("the contact of conversation {}", view.conversation),
                    Ok([]) => "a contact without conversations".to_owned(),
                    Err(_) => "a contact whose conversations could not be read".to_owned(),
                }
            }
            count => format!("{count} contacts"),
        };
        state.audit_change(identity, action, target).await?;
    }
    Ok(())
}

//! Limits lists, searches and contacts to what the caller may see. [`protocol::access`] decides for one conversation.

use std::collections::BTreeSet;

use futures::future::try_join_all;
use protocol::access::{Identity, IdentityKind, Permission, QueueScope};
use protocol::limits::PAGE_MAX;
use routing::conversation::channels::TELEPHONE_LINE;
use routing::conversation::verification::VerificationSource;
use routing::event::ConversationView;
use routing::ids::{Channel, ConversationId, CustomerId, TenantId};
use runtime::problem::Problem;

use crate::executor::CommandExecutor;
use crate::query::customers::Profile;
use crate::query::{self, Query, SearchScope, is_full};

/// How many pages one request reads while it looks for visible conversations.
const SCAN_PAGES_MAX: usize = 20;

/// Checks that the caller is not limited to some queues. Use it for tenant-wide data that cannot be filtered.
///
/// # Errors
/// Returns `forbidden` (403) if the caller's teams limit their queues.
pub fn require_all_queues(identity: &Identity) -> Result<(), Problem> {
    match identity.queues.is_all() {
        true => Ok(()),
        false => Err(Problem::forbidden(
            "this covers all queues, and your teams limit you to some of them",
        )),
    }
}

/// Returns the queues whose customers the caller works with. For a person who only handles conversations, these are
/// their own queues and those of their teams.
pub fn served_queues(identity: &Identity) -> QueueScope {
    let only_handles = identity.has(Permission::ConversationsHandle) && !identity.has(Permission::ConversationsRead);
    match &identity.who {
        IdentityKind::Customer(_) => QueueScope::only([]),
        IdentityKind::Agent { settings, .. } if only_handles && identity.queues.is_all() => {
            QueueScope::only(settings.queues.keys().copied())
        }
        _ => identity.queues.clone(),
    }
}

/// Returns whether an address that the caller adds to a contact counts as verified. A verified address brings its
/// messages in every queue to the contact, whose token can read them, so this takes as much trust as any merge.
pub fn may_verify_addresses(identity: &Identity) -> bool {
    identity.has(Permission::ContactsMerge) && served_queues(identity).is_all()
}

/// Returns the queues whose conversations the caller sees in a contact's history.
pub fn history_queues(identity: &Identity) -> QueueScope {
    let handles = identity.agent().is_some() && identity.has(Permission::ConversationsHandle);
    match handles || identity.has(Permission::ConversationsRead) {
        true => served_queues(identity),
        false => QueueScope::only([]),
    }
}

/// Returns the conversations that the caller may search and read, or `None` if they may read everything.
///
/// An agent in a phone call may also read the history of the contacts that have its caller ID as a verified address.
///
/// # Errors
/// Returns an error if a query fails.
pub async fn search_scope(core: &dyn CommandExecutor, identity: &Identity) -> Result<Option<SearchScope>, Problem> {
    let Some((mut scope, caller_ids)) = scope_of(core, identity, history_queues(identity)).await? else {
        return Ok(None);
    };
    // A caller ID can be spoofed. A person can confirm who is calling before disclosing anything, but a bot cannot.
    if matches!(&identity.who, IdentityKind::Agent { settings, .. } if settings.is_bot()) {
        return Ok(Some(scope));
    }
    for number in caller_ids {
        for channel in ["voice", "sms"] {
            let (channel, address) = (Channel(channel.to_owned()), number.clone());
            let question = query::ContactsByAddress { channel, address };
            for owner in core.query(identity.tenant, question).await? {
                scope.customers.insert(owner.customer);
                scope.customers.extend(owner.others);
            }
        }
    }
    Ok(Some(scope))
}

/// Returns the scope that selects the contacts that the caller may see, or `None` if they may see all.
///
/// # Errors
/// Returns an error if a query fails.
pub async fn contact_scope(core: &dyn CommandExecutor, identity: &Identity) -> Result<Option<SearchScope>, Problem> {
    let found = scope_of(core, identity, served_queues(identity)).await?;
    Ok(found.map(|(scope, _)| scope))
}

/// Returns the scope of an agent's current work, and the caller IDs of their phone calls.
async fn scope_of(
    core: &dyn CommandExecutor,
    identity: &Identity,
    queues: QueueScope,
) -> Result<Option<(SearchScope, Vec<String>)>, Problem> {
    let Some(mut scope) = scope_without_history(identity, queues) else {
        return Ok(None);
    };
    let (tenant, after) = (identity.tenant, u64::MAX);
    let desk = match identity.agent() {
        Some(agent) => core.query(tenant, query::AgentEvents { agent, after }).await?.desk,
        None => Vec::new(),
    };
    let (mut callers, mut caller_ids) = (Vec::new(), Vec::new());
    for view in desk.into_iter().filter(|view| identity.may_see(view)) {
        if view.attributes.contains_key(TELEPHONE_LINE) {
            callers.push(view.customer.clone());
        }
        scope.conversations.insert(view.conversation);
        scope.customers.insert(view.customer);
    }
    // Concurrent queries share a read barrier.
    let contacts: Vec<_> = scope
        .customers
        .iter()
        .map(|id| core.query(tenant, query::Contact(id.clone())))
        .collect();
    for contact in try_join_all(contacts).await?.into_iter().flatten() {
        for ((_, address), source) in contact.addresses {
            if matches!(source, VerificationSource::CallerId) && callers.contains(&contact.customer) {
                caller_ids.push(address);
            }
        }
        scope.customers.insert(contact.customer);
        scope.customers.extend(contact.others);
    }
    Ok(Some((scope, caller_ids)))
}

/// Like [`search_scope`], for a search that excludes closed conversations. It needs no query.
pub fn open_scope(identity: &Identity) -> Option<SearchScope> {
    scope_without_history(identity, history_queues(identity))
}

fn scope_without_history(identity: &Identity, queues: QueueScope) -> Option<SearchScope> {
    let own_queues = match &identity.who {
        IdentityKind::Agent { settings, .. } if identity.has(Permission::ConversationsHandle) => {
            settings.queues.keys().copied().collect()
        }
        _ => BTreeSet::new(),
    };
    (!queues.is_all()).then(|| SearchScope {
        own_queues,
        agent: identity.agent(),
        conversations: BTreeSet::new(),
        customers: BTreeSet::new(),
        queues,
        reads_queues: identity.reads_queues(),
    })
}

/// Returns the contact that a customer ID belongs to.
///
/// # Errors
/// Returns `unknown_customer` (404) if the contact does not exist or is hidden from the caller. Also fails if a query
/// fails.
pub async fn visible_contact(
    core: &dyn CommandExecutor,
    identity: &Identity,
    customer: CustomerId,
) -> Result<Profile, Problem> {
    let unknown = Problem::not_found("unknown_customer", format!("contact `{}` was not found", customer.0));
    let found = match contact_scope(core, identity).await? {
        Some(scope) => {
            core.query(identity.tenant, query::ContactInScope { customer, scope })
                .await?
        }
        None => core.query(identity.tenant, query::Contact(customer)).await?,
    };
    found.filter(|found| !found.customer.is_company()).ok_or(unknown)
}

/// Checks that the caller may write to a customer ID. Only a caller who sees all contacts can create one.
///
/// # Errors
/// Returns `unknown_customer` (404) if the caller does not see the contact. Also fails if a query fails.
pub async fn check_contact(
    core: &dyn CommandExecutor,
    identity: &Identity,
    customer: &CustomerId,
) -> Result<(), Problem> {
    match served_queues(identity).is_all() {
        true => Ok(()),
        false => visible_contact(core, identity, customer.clone()).await.map(drop),
    }
}

/// Returns up to `limit` conversations that satisfy `is_visible`, and the cursor of the next page. `query` builds the
/// query for a cursor and a page size.
///
/// The work per request is limited, so a page can be short although it has a cursor.
///
/// # Errors
/// Returns an error if a query fails.
pub async fn visible_page<Q: Query<Output = Vec<ConversationView>>>(
    core: &dyn CommandExecutor,
    tenant: TenantId,
    (mut cursor, limit): (Option<ConversationId>, usize),
    query: impl Fn(Option<ConversationId>, usize) -> Q,
    is_visible: impl Fn(&ConversationView) -> bool,
) -> Result<(Vec<ConversationView>, Option<ConversationId>), Problem> {
    let (mut page, mut size) = (Vec::new(), limit);
    for _ in 0..SCAN_PAGES_MAX {
        let views = core.query(tenant, query(cursor, size)).await?;
        let has_more = is_full(&views, size);
        for view in views {
            cursor = Some(view.conversation);
            if is_visible(&view) {
                page.push(view);
                if is_full(&page, limit) {
                    return Ok((page, cursor));
                }
            }
        }
        if !has_more {
            return Ok((page, None));
        }
        size = PAGE_MAX;
    }
    Ok((page, cursor))
}

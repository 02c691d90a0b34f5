//! Stores companies, and keeps their names and domains unique.
//!
//! The replicated state holds no companies, so it cannot reject a duplicate. Instead, a name or domain belongs to the
//! company that claimed it first in the log. A request checks its claims again after the commit, and undoes its change
//! if a concurrent request on any node came first.

use std::collections::{BTreeMap, BTreeSet};

use engine::query::customers::{COMPANY_DOMAIN, COMPANY_NAME, Profile};
use engine::service::addresses::is_domain;
use engine::service::companies::visible_company;
use engine::service::receipt::ReceiptBody;
use engine::service::request_key::RequestKey;
use engine::{AppState, Reply, query};
use protocol::access::Identity;
use routing::command::{Command, Value};
use routing::ids::{Channel, CustomerId};
use routing::limits::ADDRESS_MAX_BYTES;
use routing::platform::contacts::{ContactUpdate, NAME, NOTES};
use runtime::problem::Problem;

use super::{Company, CompanyRequest};
use crate::contact_input::conflict;

/// Returns the ID of the company with this name, and creates the company if there is none.
pub(crate) async fn find_or_create(state: &AppState, identity: &Identity, name: &str) -> Result<String, Problem> {
    if let Some(found) = owner(state, identity, COMPANY_NAME, name_key(name)?).await? {
        return Ok(found.0);
    }
    let request = CompanyRequest {
        name: Some(name.to_owned()),
        ..CompanyRequest::default()
    };
    let id = CustomerId::company(rand::random());
    match save(state, identity, id, request).await {
        Err(problem) if problem.code == "company_exists" => {
            let winner = owner(state, identity, COMPANY_NAME, name_key(name)?).await?;
            winner.map(|winner| winner.0).ok_or(problem)
        }
        saved => Ok(saved?.company),
    }
}

/// Returns the form in which names are compared.
fn name_key(name: &str) -> Result<String, Problem> {
    let key = name.split_whitespace().collect::<Vec<_>>().join(" ").to_lowercase();
    if key.is_empty() || key.len() > ADDRESS_MAX_BYTES {
        let detail = format!("a company's name must have 1 to {ADDRESS_MAX_BYTES} bytes");
        return Err(Problem::invalid("invalid_value", "/name", detail));
    }
    Ok(key)
}

fn normalize_domain(input: &str) -> Result<String, Problem> {
    let domain = input.trim().trim_start_matches('@').to_lowercase();
    if !is_domain(&domain) {
        let detail = format!("`{input}` is not a domain such as `acme.example`");
        return Err(Problem::invalid("invalid_value", "/domains", detail));
    }
    Ok(domain)
}

/// Returns the company that has a name key or domain.
async fn owner(state: &AppState, by: &Identity, channel: &str, address: String) -> Result<Option<CustomerId>, Problem> {
    let channel = Channel(channel.to_owned());
    let found = state
        .query(by.tenant, query::ContactsByAnyAddress { channel, address })
        .await?;
    Ok(found.into_iter().map(|one| one.customer).find(CustomerId::is_company))
}

/// Stores the difference between the request and the company, so that a repeated request changes nothing.
pub(super) async fn save(
    state: &AppState,
    by: &Identity,
    id: CustomerId,
    request: CompanyRequest,
) -> Result<Company, Problem> {
    let before = state.query(by.tenant, query::Contact(id.clone())).await?;
    let mut lookups: Vec<(&str, BTreeSet<String>)> = Vec::new();
    if let Some(name) = &request.name {
        lookups.push((COMPANY_NAME, [name_key(name)?].into()));
    }
    if let Some(domains) = &request.domains {
        let domains = domains.iter().map(|domain| normalize_domain(domain));
        lookups.push((COMPANY_DOMAIN, domains.collect::<Result<_, _>>()?));
    }
    let mut fields = BTreeMap::new();
    for (field, text) in [(NAME, request.name), (NOTES, request.notes)] {
        let current = before.as_ref().and_then(|before| before.text(field));
        if let Some(text) = text.filter(|text| Some(text.trim()) != current) {
            fields.insert(field.to_owned(), Some(Value::Text(text.trim().to_owned())));
        }
    }
    let mut updates = Vec::new();
    if !fields.is_empty() {
        updates.push((id.clone(), ContactUpdate::Fields(fields)));
    }
    for (channel, wanted) in lookups {
        let current: BTreeSet<String> = match &before {
            Some(before) => before.addresses_on(channel).map(str::to_owned).collect(),
            None => BTreeSet::new(),
        };
        for address in &wanted ^ &current {
            let theirs = wanted.contains(&address);
            let update = ContactUpdate::Address {
                channel: Channel(channel.to_owned()),
                address,
                theirs,
                source: (&by.principal()).into(),
            };
            updates.push((id.clone(), update));
        }
    }
    if let Some(problem) = find_conflict(state, by, &updates).await? {
        return Err(problem);
    }
    if !updates.is_empty() {
        state.audit_change(by, "update_company", &id.0).await?;
    }
    submit(state, by, updates.clone()).await?;
    if let Some(problem) = find_conflict(state, by, &updates).await? {
        match &before {
            Some(before) => submit(state, by, inverse(updates, before)).await?,
            None => erase(state, by, id).await.map(drop)?,
        }
        return Err(problem);
    }
    Ok(visible_company(state, by, &id.0).await?.into())
}

/// Returns the error for the first name or domain that `updates` claim and another company has.
async fn find_conflict(
    state: &AppState,
    by: &Identity,
    updates: &[(CustomerId, ContactUpdate)],
) -> Result<Option<Problem>, Problem> {
    for (id, update) in updates {
        let ContactUpdate::Address {
            channel,
            address,
            theirs: true,
            ..
        } = update
        else {
            continue;
        };
        let first = owner(state, by, &channel.0, address.clone()).await?;
        if first.is_some_and(|first| first != *id) {
            let code = match channel.0.as_str() {
                COMPANY_NAME => "company_exists",
                _ => "domain_in_use",
            };
            return Ok(Some(conflict(code, format!("another company already has `{address}`"))));
        }
    }
    Ok(None)
}

/// Returns the updates that undo `updates`.
fn inverse(mut updates: Vec<(CustomerId, ContactUpdate)>, before: &Profile) -> Vec<(CustomerId, ContactUpdate)> {
    for (_, update) in &mut updates {
        match update {
            ContactUpdate::Fields(fields) => {
                for (name, value) in fields {
                    *value = before.fields.get(name).cloned();
                }
            }
            ContactUpdate::Address { theirs, .. } => *theirs = !*theirs,
            ContactUpdate::Merge { .. } | ContactUpdate::Feedback(_) => {}
        }
    }
    updates
}

pub(super) async fn submit(
    state: &AppState,
    identity: &Identity,
    updates: Vec<(CustomerId, ContactUpdate)>,
) -> Result<(), Problem> {
    if updates.is_empty() {
        return Ok(());
    }
    let by = identity.principal();
    let command = Command::UpdateContacts { updates, by };
    state.submit(identity, RequestKey::own(), command).await.map(drop)
}

pub(super) async fn erase(state: &AppState, identity: &Identity, id: CustomerId) -> Reply<ReceiptBody> {
    let command = Command::Erase {
        conversations: Vec::new(),
        customers: vec![id],
        by: identity.principal(),
    };
    state.submit(identity, RequestKey::own(), command).await
}

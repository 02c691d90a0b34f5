//! Decides who sees a company, and finds its contacts. [`routing::platform::contacts`] describes how companies are stored.

use protocol::access::Identity;
use protocol::limits::PAGE_MAX;
use routing::ids::CustomerId;
use runtime::problem::Problem;

use super::{AppState, scope};
use crate::query::customers::Profile;
use crate::query::{self, ContactSelection, SearchContacts, SearchScope};

/// The largest number of contacts in a company by which conversations can be filtered.
const FILTER_MEMBERS_MAX: u64 = 10_000;

/// Returns the number of a company's contacts that are within `scope`.
///
/// # Errors
/// Returns `search_unavailable` if the search index is down.
pub async fn member_count(
    state: &AppState,
    identity: &Identity,
    scope: Option<SearchScope>,
    company: &Profile,
) -> Result<u64, Problem> {
    let search = SearchContacts {
        selection: ContactSelection::members_of(company),
        scope,
        limit: 1,
        ..SearchContacts::default()
    };
    Ok(state.query(identity.tenant, search).await?.page.total)
}

/// Returns a company. A caller whose teams limit their queues sees only the companies of the contacts that they see.
///
/// # Errors
/// Returns `unknown_company` (404) if the company does not exist or is hidden from the caller.
pub async fn visible_company(state: &AppState, identity: &Identity, company: &str) -> Result<Profile, Problem> {
    let unknown = || Problem::not_found("unknown_company", format!("company `{company}` was not found"));
    let id = CustomerId(company.to_owned());
    let found = state.query(identity.tenant, query::Contact(id)).await?;
    let found = found.filter(|found| found.customer.is_company()).ok_or_else(unknown)?;
    if !identity.queues.is_all() {
        let scope = scope::contact_scope(&*state.backend, identity).await?;
        if member_count(state, identity, scope, &found).await? == 0 {
            return Err(unknown());
        }
    }
    Ok(found)
}

/// Returns all customer IDs of a company's contacts, including those that the caller cannot see. Use them only to
/// narrow a query that checks access itself.
///
/// # Errors
/// Returns `unknown_company` (404) if the caller does not see the company, and `too_large` (422) if it has more than
/// 10,000 contacts.
pub async fn member_ids(state: &AppState, identity: &Identity, company: &str) -> Result<Vec<CustomerId>, Problem> {
    let mut search = SearchContacts {
        selection: ContactSelection::members_of(&visible_company(state, identity, company).await?),
        limit: PAGE_MAX,
        ..SearchContacts::default()
    };
    let mut ids = Vec::new();
    loop {
        let members = state.query(identity.tenant, search.clone()).await?;
        if members.page.total > FILTER_MEMBERS_MAX {
            let detail = format!("cannot filter by a company with more than {FILTER_MEMBERS_MAX} contacts");
            return Err(Problem::unprocessable("too_large", detail));
        }
        for member in members.found {
            ids.push(member.customer);
            ids.extend(member.others);
        }
        search.cursor = members.page.next;
        if search.cursor.is_none() {
            return Ok(ids);
        }
    }
}

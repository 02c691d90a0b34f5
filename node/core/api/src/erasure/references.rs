//! Cleans up the saved views and block list entries that refer to a contact who is being erased.

use engine::executor::list_resources;
use engine::query::customers::Profile;
use engine::service::addresses::is_email;
use engine::service::request_key::RequestKey;
use engine::{AppState, query};
use policy::resources::{BlocklistEntry, Resource};
use protocol::access::Identity;
use routing::command::Command;
use routing::ids::CustomerId;
use routing::settings::resources::ResourceChange;
use runtime::clock::now_ms;
use runtime::problem::Problem;

/// Returns the contact's addresses, including an email address that the customer provided.
fn addresses(contact: &Profile) -> Vec<String> {
    let provided = contact.provided.values().map(|detail| &detail.value);
    let stored = contact.addresses.keys().map(|(_, address)| address);
    stored
        .chain(provided.filter(|value| is_email(value)))
        .cloned()
        .collect()
}

/// Deletes every agent's views that filter by the contact, and returns their number.
pub(super) async fn delete_views(
    state: &AppState,
    by: &Identity,
    contact: &Profile,
    ids: &[CustomerId],
) -> Result<usize, Problem> {
    let mut terms = addresses(contact);
    // A single word, such as "Bill", would match unrelated views.
    let full_name = contact.name().filter(|name| name.trim().contains(char::is_whitespace));
    terms.extend(full_name.map(str::to_owned));
    let customers = ids.to_vec();
    let views = state
        .query(by.tenant, query::ViewsOfContact { customers, terms })
        .await?;
    for &(agent, view) in &views {
        let command = Command::PutView {
            agent,
            view,
            saved: None,
        };
        state.submit(by, RequestKey::own(), command).await.map(drop)?;
    }
    Ok(views.len())
}

/// Deletes the contact's block list entries that can no longer block anyone, and returns the names of the others. Those
/// stay, because an abusive customer could otherwise lift a block by requesting erasure.
pub(super) async fn prune_blocklist(
    state: &AppState,
    by: &Identity,
    contact: &Profile,
    ids: &[CustomerId],
) -> Result<Vec<String>, Problem> {
    let (known, mut kept, mut changes) = (addresses(contact), Vec::new(), Vec::new());
    for stored in list_resources(&*state.backend, by.tenant, BlocklistEntry::KIND).await? {
        let Some(body) = stored.body else { continue };
        let entry: BlocklistEntry = serde_json::from_str(&body).map_err(|_| Problem::internal())?;
        let id = ids.iter().find(|id| entry.contact.as_ref() == Some(&id.0));
        let address = entry.email.or(entry.phone).unwrap_or_default();
        if id.is_none() && !known.iter().any(|own| own.eq_ignore_ascii_case(&address)) {
            continue;
        }
        let has_expired = entry.expires_at_ms.is_some_and(|at_ms| at_ms <= now_ms());
        // After the erasure, no token or address leads to an ID that was generated for staff.
        if has_expired || id.is_some_and(CustomerId::is_staff_created) {
            changes.push(ResourceChange {
                resource: stored.resource,
                expected: None,
                content: None,
            });
        } else {
            kept.push(stored.resource.name);
        }
    }
    if !changes.is_empty() {
        let command = Command::ChangeResources {
            changes,
            by: by.principal(),
            note: String::new(),
        };
        state.submit(by, RequestKey::own(), command).await.map(drop)?;
    }
    Ok(kept)
}

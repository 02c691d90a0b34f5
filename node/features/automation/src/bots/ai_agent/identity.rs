//! The customer's verified details, which alone decide whose data a tool touches.

use std::collections::BTreeMap;

use engine::{AppState, query};
use protocol::attribute::Attribute;
use protocol::attribute::origin::{for_rules, verification_of};
use routing::event::ConversationView;
use routing::ids::TenantId;
use runtime::problem::Problem;
use serde_json::{Value, json};

/// Verified details by path: `id`, `name`, `email`, `phone`, `fields.*`, `addresses.*` and `attributes.*`.
#[derive(Clone, Debug, Default)]
pub(super) struct VerifiedContact(pub BTreeMap<String, Value>);

/// The paths from which each common detail is taken, best first.
const COMMON_DETAILS: [(&str, &[&str]); 3] = [
    ("name", &["attributes.name", "fields.name"]),
    ("email", &["attributes.email", "addresses.email", "addresses.mail"]),
    (
        "phone",
        &[
            "attributes.phone",
            "addresses.sms",
            "addresses.whatsapp",
            "addresses.voice",
        ],
    ),
];

impl VerifiedContact {
    pub(super) async fn of(state: &AppState, tenant: TenantId, view: &ConversationView) -> Result<Self, Problem> {
        let mut details = BTreeMap::new();
        // An anonymous or unverified ID proves nothing, even if a merge links it to a contact.
        if !view.customer.is_visitor() && !view.customer.is_unverified() {
            details.insert("id".to_owned(), json!(view.customer.0));
            if let Some(contact) = state.query(tenant, query::Contact(view.customer.clone())).await? {
                for (name, value) in &contact.fields {
                    if contact
                        .field_sources
                        .get(name)
                        .is_some_and(|source| source.is_verified())
                    {
                        details.insert(format!("fields.{name}"), json!(Attribute::from(value)));
                    }
                }
                for ((channel, address), source) in &contact.addresses {
                    if source.is_verified() {
                        details.insert(format!("addresses.{}", channel.0), json!(address));
                    }
                }
            }
        }
        // Rules also trust a value whose source a bot did not state, but that may be what the customer typed.
        let sources = verification_of(&view.attributes, &view.features.automated_attributes);
        let mut attributes = (*view.attributes).clone();
        attributes.retain(|name, _| sources.get(name).is_some_and(|source| source.verified));
        for (name, value) in for_rules(&attributes, &view.features.automated_attributes).1 {
            details.insert(format!("attributes.{name}"), json!(Attribute::from(value)));
        }
        Ok(Self::new(details))
    }

    pub(super) fn new(mut details: BTreeMap<String, Value>) -> Self {
        // Many APIs treat an empty filter as none, and would return every customer's data.
        details.retain(|_, value| value.as_str().is_none_or(|text| !text.trim().is_empty()));
        for (name, paths) in COMMON_DETAILS {
            if let Some(value) = paths.iter().find_map(|path| details.get(*path)).cloned() {
                details.insert(name.to_owned(), value);
            }
        }
        Self(details)
    }

    pub(super) fn is_identified(&self) -> bool {
        ["id", "email", "phone"]
            .into_iter()
            .any(|path| self.0.contains_key(path))
    }

    /// Returns the `customer` variable of an integration. An unverified detail is absent, so reading it fails.
    pub(super) fn for_integration(&self) -> Value {
        let mut customer = json!({ "fields": {}, "addresses": {} });
        for (path, value) in &self.0 {
            match path.split_once('.') {
                Some((group @ ("fields" | "addresses"), name)) => customer[group][name] = value.clone(),
                None if customer.get(path).is_none() => customer[path] = value.clone(),
                _ => {}
            }
        }
        customer
    }
}

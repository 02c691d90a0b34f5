//! Decides whether a widget and its proactive messages are meant for a customer. Segments are evaluated here, so their
//! names and conditions never reach a browser.

use std::collections::BTreeMap;

use engine::query::customers::Profile;
use engine::{AppState, query};
use policy::resources::{ContactSegment, ProactiveMessage, Widget};
use protocol::access::Identity;
use routing::command::{TOKEN_ATTRIBUTES, Value};
use routing::conditions::{COMPANY, Conditions, Facts};
use routing::helpdesk::FIELD_ATTRIBUTES;
use routing::ids::{CustomerId, TenantId};
use runtime::problem::Problem;

/// The conditions of the segments that a widget targets, by name.
pub(super) type Segments = BTreeMap<String, Conditions>;

pub(super) async fn load(state: &AppState, tenant: TenantId, widget: &Widget) -> Result<Segments, Problem> {
    let mut segments = Segments::new();
    for name in widget.segments() {
        if let Some(segment) = state.resource::<ContactSegment>(tenant, name).await? {
            segments.insert(name.to_owned(), segment.conditions);
        }
    }
    Ok(segments)
}

/// What segments can test about a customer. The default is a visitor about whom nothing is known.
#[derive(Default)]
pub(super) struct Audience {
    contact: Option<CustomerId>,
    /// The values under the names at which [`Facts`] looks them up.
    attributes: BTreeMap<String, Value>,
}

impl Audience {
    pub(super) async fn of(state: &AppState, identity: &Identity) -> Result<Self, Problem> {
        let mut audience = Self::default();
        let Some(customer) = identity.customer() else {
            return Ok(audience);
        };
        let profile = state.query(identity.tenant, query::Contact(customer.clone())).await?;
        if !customer.is_visitor() {
            audience.contact = Some(profile.as_ref().map_or(customer, |profile| &profile.customer).clone());
        }
        // A visitor's token does not prove that its holder is the contact into which the visitor was merged.
        let is_own = |profile: &Profile| !customer.is_visitor() || profile.ids().all(|id| id == customer);
        if let Some(profile) = profile.filter(is_own) {
            audience.add_profile(profile);
        }
        for (name, value) in identity.signed.iter() {
            audience
                .attributes
                .insert(format!("{TOKEN_ATTRIBUTES}{name}"), value.clone());
        }
        Ok(audience)
    }

    fn add_profile(&mut self, profile: Profile) {
        for (name, value) in profile.fields {
            self.attributes.insert(format!("{FIELD_ATTRIBUTES}{name}"), value);
        }
        if let Some(company) = profile.company.filter(|company| company.source.is_verified()) {
            self.attributes.insert(COMPANY.to_owned(), Value::Text(company.id.0));
        }
        let mut addresses = profile.addresses.into_iter();
        let email = addresses.find(|((channel, _), source)| channel.0 == "email" && source.is_verified());
        if let Some(((_, address), _)) = email {
            self.attributes.insert("email".to_owned(), Value::Text(address));
        }
    }

    /// Returns whether this customer belongs to one of the segments `names`, or the list is empty.
    pub(super) fn is_in(&self, names: &[String], segments: &Segments) -> bool {
        let facts = Facts {
            customer: self.contact.as_ref(),
            attributes: Some(&self.attributes),
            ..Facts::default()
        };
        let is_member = |name: &String| segments.get(name).is_some_and(|conditions| conditions.matches(&facts));
        names.is_empty() || names.iter().any(is_member)
    }

    /// Returns the widget's messages that are meant for this customer, without their `segments`.
    pub(super) fn messages(&self, widget: &Widget, segments: &Segments) -> Vec<ProactiveMessage> {
        (widget.proactive_messages.iter())
            .filter(|message| self.is_in(&widget.segments, segments) && self.is_in(&message.segments, segments))
            .map(|message| ProactiveMessage {
                segments: Vec::new(),
                ..message.clone()
            })
            .collect()
    }
}

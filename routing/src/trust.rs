//! How far a conversation's `staff.` attributes can be trusted.
//!
//! The prefix of an attribute's name says who may read and change it. It does not say where the value came from, because
//! a bot or a rule can copy a customer's words into a `staff.` attribute. Every such write therefore states a [`Trust`],
//! which is that of the weakest value it read.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

/// The name prefix of conversation attributes that customers can neither see nor set.
pub const STAFF_ATTRIBUTES: &str = "staff.";
/// The log version from which [`Trust::Unverified`] is recorded, and from which automation can verify a value.
pub const TRUST_SINCE: u16 = 2;

/// Precedes the name of an unverified attribute in an [`AttributeTrust`].
const UNVERIFIED: &str = "unverified:";

/// The trust in a value, weakest first. The trust in a derived value is the minimum over its sources.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Trust {
    /// The value derives from a customer's input. It is not among the `trusted` attributes.
    Unverified,
    /// Automation wrote the value under log version 1, or a webhook bot did not say where it came from. As in release
    /// 1.0, it is among the `trusted` attributes, but does not identify the customer.
    Unstated,
    /// The value derives only from staff, a signed token or the tenant's configuration, or one of them vouches for it.
    Verified,
}

/// The trust in each of a conversation's `staff.` attributes. It lists only those that are not verified.
///
/// Release 1.0 stored this as the set of names that are [`Trust::Unstated`]. Those names all start with `staff.`, so the
/// same set can hold the unverified ones behind a marker.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(transparent)]
pub struct AttributeTrust(BTreeSet<String>);

impl AttributeTrust {
    /// Returns the value for a conversation whose `staff.` attributes are all verified.
    pub const fn new() -> Self {
        Self(BTreeSet::new())
    }

    /// Returns the trust in the `staff.` attribute with the stored name `name`.
    pub fn of(&self, name: &str) -> Trust {
        let listed = self.iter().find(|(listed, _)| *listed == name);
        listed.map_or(Trust::Verified, |(_, trust)| trust)
    }

    /// Records the trust in the attribute with the stored name `name`. Any other prefix than `staff.` already names the
    /// source, so such a name is ignored.
    pub fn set(&mut self, name: &str, trust: Trust) {
        if !name.starts_with(STAFF_ATTRIBUTES) {
            return;
        }
        self.0
            .retain(|entry| entry.strip_prefix(UNVERIFIED).unwrap_or(entry) != name);
        match trust {
            Trust::Unverified => _ = self.0.insert(format!("{UNVERIFIED}{name}")),
            Trust::Unstated => _ = self.0.insert(name.to_owned()),
            Trust::Verified => {}
        }
    }

    /// Returns the stored names of the attributes that are not verified, each with its trust.
    pub fn iter(&self) -> impl Iterator<Item = (&str, Trust)> {
        self.0.iter().map(|entry| match entry.strip_prefix(UNVERIFIED) {
            Some(name) => (name, Trust::Unverified),
            None => (entry.as_str(), Trust::Unstated),
        })
    }

    /// Returns the weakest trust in any of the `trusted` attributes.
    pub fn of_trusted(&self) -> Trust {
        match self.iter().any(|(_, trust)| trust == Trust::Unstated) {
            true => Trust::Unstated,
            false => Trust::Verified,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_last_write_decides_and_the_names_of_release_1_0_are_unstated() {
        let mut all: AttributeTrust = serde_json::from_str(r#"["staff.plan"]"#).unwrap();
        assert_eq!(
            (all.of("staff.plan"), all.of_trusted()),
            (Trust::Unstated, Trust::Unstated)
        );
        for trust in [Trust::Unverified, Trust::Unstated, Trust::Unverified, Trust::Verified] {
            all.set("staff.plan", trust);
            assert_eq!((all.of("staff.plan"), all.of("staff.other")), (trust, Trust::Verified));
        }
        all.set("plan", Trust::Unverified);
        assert_eq!(all, AttributeTrust::new());
    }
}

//! The origin of conversation attributes, which is encoded in the prefix of their names.
//!
//! | Example | Set by | Changed by | Visible to |
//! |---|---|---|---|
//! | `topic` | The customer or their web page | The customer (staff may remove it) | Everyone |
//! | `token.vip` | The customer's signed token | Immutable | Everyone |
//! | `staff.fraud_suspected` | Agents, supervisors, administrators | Staff | Staff |
//!
//! Routing rules see all attributes, without prefixes, in the variable `attributes`. Staff values take precedence over
//! token values, and token values over customer values. The variable `trusted` contains only staff and token values,
//! and none that derives from a customer's input ([`routing::trust`]).
//!
//! The [`reserved`] names are further restricted.

use std::collections::BTreeMap;

use routing::command::{TOKEN_ATTRIBUTES as TOKEN, Value};
use routing::conversation::channels::TELEPHONE_LINE;
use routing::conversation::turn::LABELS;
use routing::conversation::verification::VerificationSource;
use routing::trust::{AttributeTrust, Trust};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use super::reserved::{self, ReservedError, Writer};
use crate::access::{Denied, Identity, Permission, STAFF};

/// The prefix that routing rules use to refer to a conversation's tags. For example, `'tag.press' in trusted` tests for
/// the tag `press`.
pub const TAG: &str = "tag.";

/// Whether an address, contact field or attribute is verified, and by what.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Verification {
    /// Whether something other than the customer's or sender's own word vouches for the value.
    pub verified: bool,
    /// Where the value comes from.
    pub source: VerificationSource,
}

impl From<VerificationSource> for Verification {
    fn from(source: VerificationSource) -> Self {
        Self {
            verified: source.is_verified(),
            source,
        }
    }
}

/// Returns the verification of each of a conversation's attributes, which follows from the prefix of its name and
/// from `trust`.
pub fn verification_of(all: &BTreeMap<String, Value>, trust: &AttributeTrust) -> BTreeMap<String, Verification> {
    let source = |name: &str| match name {
        TELEPHONE_LINE => VerificationSource::Provider,
        // Both can derive from an email that was not authenticated.
        routing::conditions::COMPANY | routing::conditions::SENDER => VerificationSource::FromHeader,
        "phone" if all.contains_key(TELEPHONE_LINE) => VerificationSource::CallerId,
        _ if name.starts_with(TOKEN) => VerificationSource::Token,
        _ if trust.of(name) != Trust::Verified || LABELS.contains(&name) => VerificationSource::Automation,
        _ if name.starts_with(STAFF) => VerificationSource::Staff,
        _ => VerificationSource::Customer,
    };
    all.keys().map(|name| (name.clone(), source(name).into())).collect()
}

/// Returns the verification of a callback number, which is that of the most trusted `phone` attribute with the same
/// value. Without one, the number is only the customer's word.
pub fn callback_verification(callback: &str, all: &BTreeMap<String, Value>, trust: &AttributeTrust) -> Verification {
    let holds_it = |name: &String| matches!(all.get(name), Some(Value::Text(number)) if number == callback);
    let name = [TOKEN, STAFF, ""]
        .map(|prefix| format!("{prefix}phone"))
        .into_iter()
        .find(holds_it);
    let found = name.and_then(|name| verification_of(all, trust).remove(&name));
    found.unwrap_or(VerificationSource::Customer.into())
}

/// The prefix under which a claim with a reserved name is stored, after `token.`.
const RENAMED: &str = reserved::RENAMED_CLAIMS.split_at(TOKEN.len()).1;

/// Returns whether the claim `name` is stored with the prefix [`RENAMED`]. A claim that looks like a renamed one gets
/// the prefix too, so that no two claims share a stored name.
fn is_renamed(name: &str) -> bool {
    reserved::check(Writer::Token, &format!("{TOKEN}{}", name.trim_start_matches(RENAMED))).is_err()
}

/// Builds the `attributes` and `trusted` variables for routing rules, with the `staff.` and `token.` prefixes removed
/// from the names. A renamed claim has its own name again, as it had in 1.0.
///
/// The first map contains all attributes. The second contains only those set by staff or by a signed token, except
/// the ones that are [`Trust::Unverified`].
pub fn for_rules<'a>(
    all: &'a BTreeMap<String, Value>,
    trust: &AttributeTrust,
) -> (BTreeMap<&'a str, &'a Value>, BTreeMap<&'a str, &'a Value>) {
    let of = |begin: &'static str| {
        all.iter()
            .filter_map(move |(name, value)| Some((name.strip_prefix(begin)?, value)))
    };
    let renamed = of(reserved::RENAMED_CLAIMS).filter(|(name, _)| is_renamed(name));
    let signed = of(TOKEN).filter(|(name, _)| !name.strip_prefix(RENAMED).is_some_and(is_renamed));
    let of_staff = all
        .iter()
        .filter(|(name, _)| trust.of(name) != Trust::Unverified)
        .filter_map(|(name, value)| Some((name.strip_prefix(STAFF)?, value)));
    let trusted: BTreeMap<_, _> = renamed.chain(signed).chain(of_staff).collect();
    let customers = all
        .iter()
        .filter(|(name, _)| !name.starts_with(TOKEN) && !name.starts_with(STAFF));
    let mut merged: BTreeMap<_, _> = customers.map(|(name, value)| (name.as_str(), value)).collect();
    merged.extend(&trusted);
    merged.extend(of(STAFF));
    (merged, trusted)
}

/// Returns all attributes under the names that rules use, whatever their source.
pub fn unprefixed(all: &BTreeMap<String, Value>) -> BTreeMap<&str, &Value> {
    for_rules(all, &AttributeTrust::new()).0
}

impl From<ReservedError> for Denied {
    fn from(error: ReservedError) -> Self {
        Self::ReservedAttribute(error.to_string())
    }
}

impl Identity {
    /// Combines the attributes that the caller `supplied` with those in their token, for a new conversation.
    /// Names get a prefix such as `token.` or `staff.` that records who set them.
    ///
    /// # Errors
    /// Returns [`Denied::Forbidden`] if a name in `supplied` has a prefix that the caller may not use, and
    /// [`Denied::ReservedAttribute`] if the caller may not write a name.
    pub fn attributes(&self, supplied: BTreeMap<String, Value>) -> Result<BTreeMap<String, Value>, Denied> {
        let mut all = BTreeMap::new();
        for (name, value) in supplied {
            let name = self.name_of(name)?;
            reserved::check(self.writer(), &name)?;
            all.insert(name, value);
        }
        for (name, value) in self.signed.iter() {
            // Refusing the claim would lock out every customer of a tenant whose tokens had it in 1.0.
            let prefix = if is_renamed(name) { RENAMED } else { "" };
            all.insert(format!("{TOKEN}{prefix}{name}"), value.clone());
        }
        Ok(all)
    }

    /// Prepares the caller's attribute changes by adding the name prefix, such as `staff.`, that records who set them.
    /// A value of `None` removes the attribute. A reserved attribute that would keep its `current` value is left out, so
    /// that a client can write back what it has read.
    ///
    /// # Errors
    /// Returns [`Denied::Forbidden`] if a name in `supplied` has a prefix that the caller may not use, and
    /// [`Denied::ReservedAttribute`] if the caller may not change an attribute.
    pub fn attribute_changes(
        &self,
        supplied: BTreeMap<String, Option<Value>>,
        current: &BTreeMap<String, Value>,
    ) -> Result<BTreeMap<String, Option<Value>>, Denied> {
        let mut changes = BTreeMap::new();
        for (name, value) in supplied {
            let own = self.name_of(name.clone())?;
            let is_unchanged = current.get(&own) == value.as_ref();
            // Staff read the customer's `recipient`, for example, under the name that stands for `staff.recipient`.
            let is_echo = value.is_some() && current.get(&name) == value.as_ref();
            if own != name && value.is_none() {
                // A removal by staff also removes the customer's attribute of the same name.
                changes.insert(name, None);
            }
            match reserved::check(self.writer(), &own) {
                Ok(()) => _ = changes.insert(own, value),
                Err(_) if is_unchanged || is_echo => {}
                // Version 1.0 let staff set these, and someone must be able to undo that.
                Err(_) if value.is_none() && self.has(Permission::SettingsWrite) => _ = changes.insert(own, None),
                Err(error) => return Err(error.into()),
            }
        }
        Ok(changes)
    }

    /// Returns whether `name`, as the caller would write it in a request, is reserved for other writers.
    pub fn is_reserved_attribute(&self, name: &str) -> bool {
        (self.name_of(name.to_owned())).is_ok_and(|name| reserved::check(self.writer(), &name).is_err())
    }

    fn writer(&self) -> Writer {
        match (self.customer(), self.agent()) {
            (Some(_), _) => Writer::Customer,
            (None, Some(_)) => Writer::Staff,
            (None, None) => Writer::ApiKey,
        }
    }

    fn name_of(&self, name: String) -> Result<String, Denied> {
        let name = match self.customer() {
            _ if name.starts_with(TOKEN) => {
                return Err(Denied::Forbidden("only a signed token can set `token.*` attributes"));
            }
            Some(_) if name.starts_with(STAFF) => {
                return Err(Denied::Forbidden("only staff can set `staff.*` attributes"));
            }
            None if !name.starts_with(STAFF) => format!("{STAFF}{name}"),
            _ => name,
        };
        // Rules would mistake such an attribute for a tag.
        match name.strip_prefix(STAFF).is_some_and(|name| name.starts_with(TAG)) {
            true => Err(Denied::Forbidden(
                "an attribute name cannot start with `tag.`: add a tag instead",
            )),
            false => Ok(name),
        }
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use routing::ids::{CustomerId, TenantId};

    use super::*;
    use crate::access::IdentityKind;
    use crate::access::for_customers;

    fn attributes<const N: usize>(all: [(&str, i64); N]) -> BTreeMap<String, Value> {
        all.map(|(name, value)| (name.to_owned(), Value::Number(value))).into()
    }

    #[test]
    fn rules_read_a_renamed_claim_under_its_own_name() {
        let claims = attributes([("recording", 1), ("claim_recording", 2), ("claim_id", 3)]);
        let customer = IdentityKind::Customer(CustomerId("ann".to_owned()));
        let customer = Identity {
            signed: Arc::new(claims.clone()),
            ..Identity::new(TenantId(1), customer, Default::default())
        };
        let mut stored = customer.attributes(BTreeMap::new()).unwrap();
        let expected = [
            ("token.claim_recording", 1),
            ("token.claim_claim_recording", 2),
            ("token.claim_id", 3),
        ];
        assert_eq!(stored, attributes(expected));
        let claims = BTreeMap::from_iter(claims.iter().map(|(name, value)| (name.as_str(), value)));
        assert_eq!(for_rules(&stored, &AttributeTrust::new()), (claims.clone(), claims));

        stored.insert(reserved::RECORDING.to_owned(), Value::Number(4));
        assert_eq!(
            for_rules(&stored, &AttributeTrust::new()).1["recording"],
            &Value::Number(4),
            "the owner wins"
        );
    }

    #[test]
    fn an_unverified_staff_attribute_is_not_trusted_and_hides_no_claim() {
        let stored = attributes([
            ("staff.plan", 1),
            ("token.plan", 2),
            ("staff.tier", 3),
            ("staff.old", 4),
        ]);
        let mut trust = AttributeTrust::new();
        trust.set("staff.plan", Trust::Unverified);
        trust.set("staff.tier", Trust::Unverified);
        trust.set("staff.old", Trust::Unstated);
        let (all, trusted) = for_rules(&stored, &trust);
        assert_eq!((all["plan"], all["tier"]), (&Value::Number(1), &Value::Number(3)));
        let expected = [("old", &Value::Number(4)), ("plan", &Value::Number(2))];
        assert_eq!(trusted, BTreeMap::from(expected));
        assert!(!verification_of(&stored, &trust)["staff.old"].verified);
    }

    #[test]
    fn attributes_are_prefixed_by_origin() {
        let who = |who, signed| Identity {
            signed: Arc::new(signed),
            ..Identity::new(TenantId(1), who, Default::default())
        };
        let customer = who(
            IdentityKind::Customer(CustomerId("ann".to_owned())),
            attributes([("vip", 1)]),
        );
        let staff = who(IdentityKind::ApiKey("crm".to_owned()), BTreeMap::new());

        let begun = customer.attributes(attributes([("vip", 9), ("topic", 2)])).unwrap();
        assert_eq!(begun, attributes([("vip", 9), ("topic", 2), ("token.vip", 1)]));
        let (all, trusted) = for_rules(&begun, &AttributeTrust::new());
        assert_eq!((all["vip"], all["topic"]), (&Value::Number(1), &Value::Number(2)));
        assert_eq!(trusted, BTreeMap::from([("vip", &Value::Number(1))]));

        for stolen in ["token.vip", "staff.fraud"] {
            assert!(customer.attributes(attributes([(stolen, 1)])).is_err());
            assert!(
                customer
                    .attribute_changes([(stolen.to_owned(), None)].into(), &begun)
                    .is_err()
            );
        }
        assert_eq!(
            staff.attributes(attributes([("fraud", 1)])).unwrap(),
            attributes([("staff.fraud", 1)])
        );
        assert!(staff.attributes(attributes([("token.vip", 1)])).is_err());
        assert!(
            staff.attributes(attributes([("tag.press", 1)])).is_err(),
            "an attribute must not imitate a tag"
        );
        let taken = staff
            .attribute_changes([("topic".to_owned(), None)].into(), &begun)
            .unwrap();
        assert_eq!(
            taken,
            BTreeMap::from([("topic".to_owned(), None), ("staff.topic".to_owned(), None)])
        );
        assert!(for_customers("topic") && for_customers("token.vip") && !for_customers("staff.fraud"));
    }
}

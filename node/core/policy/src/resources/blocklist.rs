use std::collections::HashMap;
use std::net::IpAddr;

use ipnet::IpNet;
use protocol::access::Permission;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use super::{Resource, ResourceScope, StaffFields};

/// An entry of the block list. Set exactly one of `contact`, `email`, `phone` and `network`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct BlocklistEntry {
    /// The customer ID of a contact. Contacts that are merged with it are also blocked.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(min_length = 1, max_length = 128)]
    pub contact: Option<String>,
    /// An email address, or a domain with its subdomains.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(min_length = 1, max_length = 254, example = "spam.example")]
    pub email: Option<String>,
    /// A phone number in E.164 format, or a prefix followed by `*`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(max_length = 17, example = "+1900*")]
    pub phone: Option<String>,
    /// An IP address, or a range in CIDR notation.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(max_length = 64, example = "192.0.2.0/24")]
    pub network: Option<String>,
    /// Why the entry was added. Only staff see it.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    #[schema(max_length = 1000)]
    pub reason: String,
    /// When the entry stops applying, in Unix milliseconds. Omit it to block indefinitely.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub expires_at_ms: Option<u64>,
}

impl Resource for BlocklistEntry {
    const KIND: &'static str = routing::settings::resources::BLOCKLIST_KIND;
    const WRITE_PERMISSION: Permission = Permission::BlocklistWrite;
    const SCOPE: ResourceScope = ResourceScope::Customers;
    const STAFF_FIELDS: StaffFields = StaffFields::None;

    fn validation_error(&self) -> Option<(&'static str, String)> {
        let is_email = |email: &str| {
            let domain = email.rsplit('@').next().unwrap_or_default();
            !domain.is_empty() && !domain.starts_with('.') && !email.contains([' ', '*', '<', '>', ','])
        };
        let is_phone = |phone: &str| {
            let digits = phone.strip_suffix('*').unwrap_or(phone).strip_prefix('+');
            digits.is_some_and(|digits| !digits.is_empty() && digits.bytes().all(|byte| byte.is_ascii_digit()))
        };
        let values = [&self.contact, &self.email, &self.phone, &self.network];
        let (field, error) = if values.into_iter().flatten().count() != 1 {
            (
                "contact",
                "set exactly one of `contact`, `email`, `phone` and `network`",
            )
        } else if self.email.as_deref().is_some_and(|email| !is_email(email)) {
            ("email", "use an address or a domain, such as `spam.example`")
        } else if self.phone.as_deref().is_some_and(|phone| !is_phone(phone)) {
            (
                "phone",
                "use a number such as `+12025550123`, or a prefix such as `+1900*`",
            )
        } else if self.network.as_deref().is_some_and(|text| network(text).is_none()) {
            ("network", "use an IP address, or a range such as `192.0.2.0/24`")
        } else if self.network.as_deref().and_then(network).is_some_and(is_too_wide) {
            (
                "network",
                "a range can be at most as wide as /8 for IPv4 or /16 for IPv6",
            )
        } else {
            return None;
        };
        Some((field, error.to_owned()))
    }
}

/// Returns whether blocking a range would shut out a large part of the internet.
fn is_too_wide(range: IpNet) -> bool {
    range.prefix_len() < if range.addr().is_ipv4() { 8 } else { 16 }
}

fn network(text: &str) -> Option<IpNet> {
    let address = text.parse().ok().map(|address: IpAddr| address.to_canonical().into());
    address.or_else(|| text.parse().ok())
}

/// Returns one spelling of an email address or domain, without a `+tag`, which would otherwise evade an entry.
fn canonical_email(email: &str) -> String {
    let sign = if email.contains('@') { "" } else { "@" };
    let email = text::email::canonical(&format!("{sign}{}", email.trim()));
    match email.rsplit_once('@') {
        Some(("", domain)) => domain.to_owned(),
        Some((local, domain)) => format!("{}@{domain}", local.split('+').next().unwrap_or(local)),
        None => email.clone(),
    }
}

#[derive(Debug, PartialEq, Eq, Hash)]
enum Pattern {
    Contact(String),
    Email(String),
    Phone(String),
    Network(IpNet),
}

/// A tenant's block list, indexed for lookups. Each method takes the current time in Unix milliseconds.
#[derive(Debug, Default)]
pub struct Blocklist {
    expiry: HashMap<Pattern, u64>,
    has_contacts: bool,
    has_networks: bool,
}

impl FromIterator<BlocklistEntry> for Blocklist {
    fn from_iter<I: IntoIterator<Item = BlocklistEntry>>(entries: I) -> Self {
        let mut list = Self::default();
        for entry in entries {
            list.has_contacts |= entry.contact.is_some();
            list.has_networks |= entry.network.is_some();
            let range = entry.network.as_deref().and_then(network);
            let patterns = [
                entry.contact.map(Pattern::Contact),
                entry.email.map(|email| Pattern::Email(canonical_email(&email))),
                entry.phone.map(Pattern::Phone),
                range.map(|range| Pattern::Network(range.trunc())),
            ];
            for pattern in patterns.into_iter().flatten() {
                let until_ms = list.expiry.entry(pattern).or_default();
                *until_ms = entry.expires_at_ms.unwrap_or(u64::MAX).max(*until_ms);
            }
        }
        list
    }
}

impl Blocklist {
    fn has(&self, pattern: &Pattern, now_ms: u64) -> bool {
        self.expiry.get(pattern).is_some_and(|until_ms| now_ms < *until_ms)
    }

    /// Returns whether any entry names a contact.
    pub fn has_contacts(&self) -> bool {
        self.has_contacts
    }

    /// Returns whether a customer ID is blocked.
    pub fn blocks_contact(&self, customer: &str, now_ms: u64) -> bool {
        self.has(&Pattern::Contact(customer.to_owned()), now_ms)
    }

    /// Returns whether an email address, its domain or a parent domain is blocked.
    pub fn blocks_email(&self, address: &str, now_ms: u64) -> bool {
        let address = canonical_email(address);
        let Some((_, domain)) = address.rsplit_once('@') else {
            return false;
        };
        let parents = domain.match_indices('.').map(|(at, _)| &domain[at + 1..]);
        let mut candidates = [address.as_str(), domain].into_iter().chain(parents);
        candidates.any(|candidate| self.has(&Pattern::Email(candidate.to_owned()), now_ms))
    }

    /// Returns whether a number in E.164 format, or one of its prefixes, is blocked.
    pub fn blocks_phone(&self, number: &str, now_ms: u64) -> bool {
        let prefixes = (2..=16).filter_map(|length| number.get(..length));
        let mut candidates = prefixes.map(|prefix| format!("{prefix}*")).chain([number.to_owned()]);
        candidates.any(|candidate| self.has(&Pattern::Phone(candidate), now_ms))
    }

    /// Returns whether an IP address is in a blocked range.
    pub fn blocks_address(&self, address: IpAddr, now_ms: u64) -> bool {
        let mut ranges = std::iter::successors(Some(IpNet::from(address.to_canonical())), IpNet::supernet);
        self.has_networks && ranges.any(|range| self.has(&Pattern::Network(range), now_ms))
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    fn entry(json: Value) -> BlocklistEntry {
        serde_json::from_value(json).unwrap()
    }

    #[test]
    fn entries_match_until_they_expire() {
        let entries = [
            json!({"email": "Spam.example"}),
            json!({"email": "ken@mail.example", "expires_at_ms": 10}),
            json!({"email": "bücher.example"}),
            json!({"email": "ken@xn--r8jz45g.example"}),
            json!({"phone": "+1900*"}),
            json!({"phone": "+1202555012"}),
            json!({"network": "192.0.2.9/24"}),
        ];
        let list: Blocklist = entries.into_iter().map(entry).collect();
        assert!(list.blocks_email("a@eu.spam.example", 0) && !list.blocks_email("a@nospam.example", 0));
        assert!(list.blocks_email("Ken+1@mail.example", 9) && !list.blocks_email("ken@mail.example", 10));
        assert!(list.blocks_email("a@xn--bcher-kva.example", 0) && list.blocks_email("\"ken\"@例え.example", 0));
        assert!(list.blocks_phone("+19005550123", 0) && !list.blocks_phone("+12025550123", 0));
        let blocks = |address: &str| list.blocks_address(address.parse().unwrap(), 0);
        assert!(blocks("::ffff:192.0.2.1") && !blocks("198.51.100.1"));
    }

    #[test]
    fn very_wide_ranges_are_refused() {
        let is_valid = |range: &str| entry(json!({"network": range})).validation_error().is_none();
        assert!(["10.0.0.0/8", "2001::/16", "192.0.2.1"].into_iter().all(is_valid));
        assert!(
            !["0.0.0.0/0", "10.0.0.0/7", "::/0", "2000::/15"]
                .into_iter()
                .any(is_valid)
        );
    }

    #[test]
    fn an_entry_has_exactly_one_valid_value() {
        for json in [
            json!({}),
            json!({"contact": "ken", "phone": "+1900*"}),
            json!({"phone": "090"}),
            json!({"network": "192.0.2"}),
            json!({"email": "*.spam.example"}),
        ] {
            assert!(entry(json.clone()).validation_error().is_some(), "{json}");
        }
    }
}

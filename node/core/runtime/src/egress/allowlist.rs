//! Decides which IP addresses outbound requests may reach.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};

use ipnet::IpNet;

/// The private destinations that the operator permits: the value of `egress.allow`.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Allowlist {
    networks: Vec<IpNet>,
    hosts: Vec<String>,
}

impl Allowlist {
    /// Parses a list of IP addresses, CIDR networks and host names. Returns `None` if an entry is none of these.
    pub fn parse(entries: &[impl AsRef<str>]) -> Option<Self> {
        let mut list = Self::default();
        for entry in entries {
            let entry: &str = entry.as_ref();
            if let Ok(network) = entry.parse::<IpNet>() {
                list.networks.push(network);
            } else if let Ok(address) = entry.parse::<IpAddr>() {
                list.networks.push(address.into());
            } else if is_host_name(entry) {
                list.hosts.push(entry.trim_end_matches('.').to_owned());
            } else {
                return None;
            }
        }
        Some(list)
    }

    /// Returns whether the node may connect to `address`, to which `host` resolved.
    pub(super) fn permits(&self, host: &str, address: IpAddr) -> bool {
        let (host, address) = (host.trim_end_matches('.'), address.to_canonical());
        is_public(address)
            || self.networks.iter().any(|network| network.contains(&address))
            || self.hosts.iter().any(|allowed| allowed.eq_ignore_ascii_case(host))
    }
}

fn is_host_name(text: &str) -> bool {
    let is_label = |label: &str| {
        !label.is_empty()
            && label
                .chars()
                .all(|c| c.is_ascii_alphanumeric() || matches!(c, '-' | '_'))
    };
    // Without a letter, the entry is a mistyped IP address.
    text.trim_end_matches('.').split('.').all(is_label) && text.contains(|c: char| c.is_ascii_alphabetic())
}

/// Returns whether an address is globally reachable, according to IANA's special-purpose address registries.
fn is_public(address: IpAddr) -> bool {
    match address {
        IpAddr::V4(address) => is_public_v4(address),
        IpAddr::V6(address) => is_public_v6(address),
    }
}

fn is_public_v4(address: Ipv4Addr) -> bool {
    let is_special = matches!(
        address.octets(),
        [0, ..] // "this network", which reaches the local host
            | [100, 64..=127, ..] // carrier-grade NAT
            | [168, 63, 129, 16] // Azure's platform endpoint, which is internal despite its address
            | [192, 0, 0, _] // protocol assignments
            | [192, 88, 99, _] // 6to4 relays
            | [198, 18..=19, ..] // benchmarking
            | [224..=255, ..] // multicast, reserved and broadcast
    );
    !(is_special
        || address.is_private()
        || address.is_loopback()
        || address.is_link_local()
        || address.is_documentation())
}

fn is_public_v6(address: Ipv6Addr) -> bool {
    let embedded = |high: u16, low: u16| Ipv4Addr::from((u32::from(high) << 16) | u32::from(low));
    match address.segments() {
        // NAT64 and 6to4 lead to the IPv4 address that they contain.
        [0x64, 0xff9b, 0, 0, 0, 0, high, low] | [0x2002, high, low, ..] => is_public_v4(embedded(high, low)),
        // Protocol assignments, including Teredo, and documentation.
        [0x2001, 0..=0x1ff | 0xdb8, ..] | [0x3fff, 0..=0xfff, ..] => false,
        // Only 2000::/3 is global unicast.
        [first, ..] => (0x2000..=0x3fff).contains(&first),
    }
}

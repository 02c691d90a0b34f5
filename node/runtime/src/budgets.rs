//! Budgets for the resources that anonymous visitors can consume.

use std::net::{IpAddr, Ipv6Addr};
use std::sync::Arc;

use ipnet::IpNet;

/// The budgets of anonymous traffic on one node. Clones share them.
#[derive(Clone, Debug)]
pub struct Budgets(Arc<[IpNet]>);

impl Budgets {
    /// Creates budgets that do not apply to the networks in `exempt`.
    pub fn new(exempt: &[IpNet]) -> Self {
        Self(exempt.into())
    }

    /// Returns whether `address` is exempt from limits per address.
    pub fn is_exempt(&self, address: IpAddr) -> bool {
        self.0.iter().any(|network| network.contains(&address.to_canonical()))
    }
}

/// Returns the address under which a client is counted: an IPv4 address, or the first address of an IPv6 /64 network.
pub fn address_key(address: IpAddr) -> IpAddr {
    match address.to_canonical() {
        IpAddr::V6(address) => Ipv6Addr::from_bits(address.to_bits() & (u128::MAX << 64)).into(),
        v4 => v4,
    }
}

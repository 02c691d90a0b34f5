//! Resolves client addresses behind trusted reverse proxies.

use std::net::{IpAddr, SocketAddr};

use axum::http::HeaderMap;
use ipnet::IpNet;

/// The networks of the reverse proxies whose `X-Forwarded-For` header is trusted. The header is ignored from all other
/// peers.
#[derive(Clone, Debug, Default)]
pub struct TrustedProxies(Vec<IpNet>);

impl TrustedProxies {
    /// Creates a list that trusts every address in `networks`.
    pub fn new(networks: &[IpNet]) -> Self {
        Self(networks.to_vec())
    }

    /// Returns whether `address` belongs to a trusted proxy.
    pub(super) fn has(&self, address: IpAddr) -> bool {
        let address = address.to_canonical();
        self.0.iter().any(|network| network.contains(&address))
    }

    /// Returns the client address of a request from `peer`. If a trusted proxy names no client, that is its own address.
    pub(super) fn resolve(&self, peer: IpAddr, headers: &HeaderMap) -> IpAddr {
        let forwarded = self.has(peer).then(|| self.client(headers)).flatten();
        forwarded.unwrap_or(peer).to_canonical()
    }

    /// Returns the client address from `X-Forwarded-For`, or `None` if the header is missing or malformed.
    ///
    /// Each proxy appends the address of its peer, so the list is read from the end up to the first untrusted address.
    /// The client could have forged any earlier entry.
    pub(super) fn client(&self, headers: &HeaderMap) -> Option<IpAddr> {
        let values = headers.get_all("x-forwarded-for").iter();
        let hops: Vec<Option<IpAddr>> = values
            // Split as bytes, so that what the client wrote cannot make the proxy's own entry unreadable.
            .flat_map(|value| value.as_bytes().split(|byte| *byte == b','))
            .map(|hop| address(std::str::from_utf8(hop).ok()?))
            .collect();
        let mut client = None;
        for hop in hops.into_iter().rev() {
            client = Some(hop?);
            if client.is_some_and(|address| !self.has(address)) {
                break;
            }
        }
        client
    }
}

/// Parses one `X-Forwarded-For` entry, which may include a port.
fn address(hop: &str) -> Option<IpAddr> {
    let hop = hop.trim();
    let with_port = || hop.parse().map(|address: SocketAddr| address.ip()).ok();
    let bare = hop.trim_start_matches('[').trim_end_matches(']');
    bare.parse()
        .ok()
        .or_else(with_port)
        .map(|address: IpAddr| address.to_canonical())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn client_is_last_untrusted_address() {
        let proxies = TrustedProxies::new(&["10.0.0.0/8", "2001:db8::/32"].map(|network| network.parse().unwrap()));
        let client = |lines: &[&'static str]| {
            let mut headers = HeaderMap::new();
            for line in lines {
                headers.append("x-forwarded-for", line.parse().unwrap());
            }
            proxies.client(&headers).map(|address| address.to_string())
        };
        let is = |address: &str| Some(address.to_owned());
        assert_eq!(client(&[]), None);
        assert_eq!(client(&["192.0.2.7"]), is("192.0.2.7"));
        // Two trusted proxies. The client supplied the first address itself.
        assert_eq!(client(&["203.0.113.1, 192.0.2.7, 10.1.1.1"]), is("192.0.2.7"));
        assert_eq!(client(&["203.0.113.1", "192.0.2.7,10.1.1.1"]), is("192.0.2.7"));
        assert_eq!(client(&["10.2.2.2"]), is("10.2.2.2"));
        assert_eq!(client(&["192.0.2.7:50123"]), is("192.0.2.7"));
        assert_eq!(client(&["[2001:470::1]:443, 2001:db8::1"]), is("2001:470::1"));
        assert_eq!(client(&["::ffff:192.0.2.7"]), is("192.0.2.7"));
        assert_eq!(client(&["192.0.2.7, unknown"]), None);
    }

    #[test]
    fn a_forged_entry_cannot_hide_the_client_behind_the_proxy() {
        let proxies = TrustedProxies::new(&["10.0.0.0/8".parse().unwrap()]);
        let mut headers = HeaderMap::new();
        let value = axum::http::HeaderValue::from_bytes(b"\xff, 192.0.2.7").unwrap();
        headers.insert("x-forwarded-for", value);
        let client = proxies.resolve("10.0.0.1".parse().unwrap(), &headers);
        assert_eq!(client.to_string(), "192.0.2.7");
    }
}

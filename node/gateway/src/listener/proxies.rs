//! Proxies in front, and whom they speak for.

use std::net::{IpAddr, SocketAddr};

use axum::http::HeaderMap;
use ipnet::IpNet;

/// Those whose word is believed on where a request comes from. Anybody else may write what they like.
#[derive(Clone, Debug, Default)]
pub struct TrustedProxies(Vec<IpNet>);

impl TrustedProxies {
    /// These.
    pub fn new(networks: &[IpNet]) -> Self {
        Self(networks.to_vec())
    }

    /// Whether this is one of them.
    pub(super) fn has(&self, address: IpAddr) -> bool {
        let address = address.to_canonical();
        self.0.iter().any(|network| network.contains(&address))
    }

    /// Where a request comes from that one of them has passed on, by its `X-Forwarded-For`; `None`: it does not say.
    ///
    /// Each proxy adds at the end whom it heard. So it is read from there, up to the first who is none of ours: what stands before, they
    /// have written themselves.
    pub(super) fn client(&self, headers: &HeaderMap) -> Option<IpAddr> {
        let values = headers.get_all("x-forwarded-for").iter();
        let hops: Vec<Option<IpAddr>> = values
            .flat_map(|value| value.to_str().unwrap_or("?").split(','))
            .map(address)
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

/// Some write the port as well.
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
    fn the_last_stranger_is_the_client() {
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
        // Through two of ours; the first address was sent by the client.
        assert_eq!(client(&["203.0.113.1, 192.0.2.7, 10.1.1.1"]), is("192.0.2.7"));
        assert_eq!(client(&["203.0.113.1", "192.0.2.7,10.1.1.1"]), is("192.0.2.7"));
        assert_eq!(client(&["10.2.2.2"]), is("10.2.2.2"));
        assert_eq!(client(&["192.0.2.7:50123"]), is("192.0.2.7"));
        assert_eq!(client(&["[2001:470::1]:443, 2001:db8::1"]), is("2001:470::1"));
        assert_eq!(client(&["::ffff:192.0.2.7"]), is("192.0.2.7"));
        assert_eq!(client(&["192.0.2.7, unknown"]), None);
    }
}

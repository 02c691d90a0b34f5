//! Network addresses of peers.

use std::fmt;
use std::net::SocketAddr;
use std::str::FromStr;

use serde::{Deserialize, Serialize};

/// The maximum length of a DNS name, in bytes.
const NAME_MAX_BYTES: usize = 253;

/// The address at which a peer listens, such as `10.0.0.1:7000` or `kaiwa-1.example:7000`.
///
/// Host names are resolved on every connection attempt, so a node can restart with a different IP address.
///
/// In a list of members, the address also marks a [non-voting node](crate::config::Config::non_voting). The stored and
/// transmitted lists have no room for another field. The mark is neither parsed nor displayed.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum PeerAddress {
    /// An IP address and port.
    At(SocketAddr),
    /// A DNS host name and port.
    Named(String, u16),
    /// The IP address and port of a non-voting node.
    NonVotingAt(SocketAddr),
    /// The DNS host name and port of a non-voting node.
    NonVotingNamed(String, u16),
}

impl PeerAddress {
    /// Returns whether the address marks its node as non-voting.
    pub fn is_non_voting(&self) -> bool {
        matches!(self, Self::NonVotingAt(_) | Self::NonVotingNamed(..))
    }

    /// Adds or removes the mark of a non-voting node.
    pub(crate) fn with_non_voting(self, non_voting: bool) -> Self {
        match self {
            Self::At(address) if non_voting => Self::NonVotingAt(address),
            Self::Named(host, port) if non_voting => Self::NonVotingNamed(host, port),
            Self::NonVotingAt(address) if !non_voting => Self::At(address),
            Self::NonVotingNamed(host, port) if !non_voting => Self::Named(host, port),
            unchanged => unchanged,
        }
    }

    /// Returns the address without the mark of a non-voting node.
    pub(crate) fn endpoint(self) -> Self {
        self.with_non_voting(false)
    }
}

impl From<SocketAddr> for PeerAddress {
    fn from(address: SocketAddr) -> Self {
        Self::At(address)
    }
}

impl fmt::Display for PeerAddress {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::At(address) | Self::NonVotingAt(address) => address.fmt(f),
            Self::Named(host, port) | Self::NonVotingNamed(host, port) => write!(f, "{host}:{port}"),
        }
    }
}

/// The error returned when a string is not a valid peer address. Contains the rejected string.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error(
    "`{0}` is not an address that other nodes can connect to: use a host and port, such as 10.0.0.1:7000 or kaiwa-1.example:7000"
)]
pub struct NoAddress(pub String);

impl FromStr for PeerAddress {
    type Err = NoAddress;

    fn from_str(text: &str) -> Result<Self, NoAddress> {
        let no_address = || NoAddress(text.to_owned());
        if let Ok(address) = text.parse::<SocketAddr>() {
            let fits = address.port() != 0 && !address.ip().is_unspecified();
            return fits.then_some(Self::At(address)).ok_or_else(no_address);
        }
        let (host, port) = text.rsplit_once(':').ok_or_else(no_address)?;
        let plain = |part: &str| {
            !part.is_empty()
                && part
                    .bytes()
                    .all(|byte| byte.is_ascii_alphanumeric() || matches!(byte, b'-' | b'_'))
        };
        let is_name = host.len() <= NAME_MAX_BYTES
            && host.strip_suffix('.').unwrap_or(host).split('.').all(plain)
            // A DNS name never ends in a numeric label, so `10.0.0.300` is a mistyped IP address.
            && !host.rsplit('.').next().is_some_and(|last| last.bytes().all(|byte| byte.is_ascii_digit()) && !last.is_empty());
        match port.parse() {
            Ok(port) if port != 0 && is_name => Ok(Self::Named(host.to_owned(), port)),
            _ => Err(no_address()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn valid_addresses_round_trip_and_invalid_ones_are_rejected() {
        for text in [
            "10.0.0.1:7000",
            "[2001:db8::1]:7000",
            "kaiwa-1.example:7000",
            "kaiwa-0.kaiwa.default.svc.:1",
        ] {
            assert_eq!(
                text.parse::<PeerAddress>().map(|address| address.to_string()),
                Ok(text.to_owned())
            );
        }
        for wrong in [
            "",
            "kaiwa-1",
            "kaiwa-1:",
            ":7000",
            "kaiwa:0",
            "kaiwa:70000",
            "0.0.0.0:7000",
            "[::]:7000",
            "10.0.0.1:0",
            "10.0.0.300:7000",
            "http://kaiwa:7000",
            "a..b:1",
        ] {
            assert_eq!(
                wrong.parse::<PeerAddress>(),
                Err(NoAddress(wrong.to_owned())),
                "{wrong}"
            );
        }
    }
}

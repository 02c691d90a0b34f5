//! Where a peer listens.

use std::fmt;
use std::net::SocketAddr;
use std::str::FromStr;

use serde::{Deserialize, Serialize};

/// The longest name that DNS has.
const NAME_MAX_BYTES: usize = 253;

/// Where a peer listens: `10.0.0.1:7000`, or `kaiwa-1.example:7000`. A name is looked up at each connect, so that a node may come back
/// under another address.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum PeerAddress {
    /// An address.
    At(SocketAddr),
    /// A host name, and the port there.
    Named(String, u16),
}

impl From<SocketAddr> for PeerAddress {
    fn from(address: SocketAddr) -> Self {
        Self::At(address)
    }
}

impl fmt::Display for PeerAddress {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::At(address) => address.fmt(f),
            Self::Named(host, port) => write!(f, "{host}:{port}"),
        }
    }
}

/// A text that is no address.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("`{0}` is no address that other nodes can connect to: write 10.0.0.1:7000 or kaiwa-1.example:7000")]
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
            // `10.0.0.300` is a mistyped address, and no name ends in a number.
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
    fn addresses_and_names_are_read_as_they_are_written() {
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

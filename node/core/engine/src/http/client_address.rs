//! The extractor for the IP address of a request's client.

use std::convert::Infallible;
use std::net::{IpAddr, Ipv4Addr};

use axum::extract::FromRequestParts;
use axum::http::Extensions;
use axum::http::request::Parts;

/// The client's IP address, after trusted proxies have been resolved. The listener adds it to each request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ClientAddress(pub IpAddr);

impl ClientAddress {
    /// Returns the address in a request's extensions, or loopback if the request did not arrive on a socket.
    pub fn of(extensions: &Extensions) -> Self {
        let loopback = Self(Ipv4Addr::LOCALHOST.into());
        extensions.get().copied().unwrap_or(loopback)
    }
}

impl<S: Send + Sync> FromRequestParts<S> for ClientAddress {
    type Rejection = Infallible;

    async fn from_request_parts(parts: &mut Parts, _: &S) -> Result<Self, Infallible> {
        Ok(Self::of(&parts.extensions))
    }
}

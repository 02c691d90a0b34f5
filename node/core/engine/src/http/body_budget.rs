//! The memory that the request bodies, large headers and WebSocket frames of one listener share.
//!
//! The listener charges each body as its bytes arrive, and the charge ends with the handler. A route therefore needs no
//! code of its own, and a declared length reserves nothing. A body counts toward its client's address until the caller is
//! known to act for a tenant. Anonymous clients and tenants have separate totals, so neither can starve the other.
//!
//! A complete body is also charged for its [`ParsedSize`], unless its route reads it as [`opaque`] or [`streamed`]. The last
//! quarter of each total is reserved for the addresses and tenants that hold little.

use std::collections::HashMap;
use std::net::IpAddr;
use std::sync::Arc;

use axum::body::Body;
use axum::extract::Request;
use axum::http::{Extensions, StatusCode};
use parking_lot::Mutex;
use routing::ids::TenantId;
use runtime::budgets::address_key;
use runtime::metrics;
use runtime::problem::Problem;

/// The bytes of each body that are not charged, so that a sign-in or an ordinary callback is never refused. The
/// connection limits bound their sum.
pub const FREE_BYTES: usize = 8 << 10;
/// The part of each body's parsed size that is not charged.
const FREE_PARSED_BYTES: usize = 64 << 10;
const ADDRESS_MAX_BYTES: usize = 32 << 20;
/// An address's limit for parsing a complete body. The largest batches of messaging providers need it.
const ADDRESS_PARSED_MAX_BYTES: usize = 128 << 20;
const ALL_ADDRESSES_MAX_BYTES: usize = 256 << 20;
/// Enough for three of the largest files that an import can send.
const TENANT_MAX_BYTES: usize = 200 << 20;
const ALL_TENANTS_MAX_BYTES: usize = 512 << 20;
/// The most that the reader of a [`streamed`] body may hold.
const STREAMED_MAX_BYTES: usize = 256 << 10;
/// An address or tenant that holds at most this fraction of its limit may use the reserve.
const SMALL_SHARE_DIVISOR: usize = 16;

/// An estimate of the memory that a body needs once it is parsed as JSON, JSON Lines or a form, besides its text.
#[derive(Default)]
pub struct ParsedSize {
    bytes: usize,
    is_in_string: bool,
    is_escaped: bool,
}

impl ParsedSize {
    /// A value with its location, which validation errors report.
    const VALUE_BYTES: usize = 256;
    /// The first node of a B-tree.
    const OBJECT_BYTES: usize = 1_024;

    /// Returns the estimate for a complete text, in bytes.
    pub fn of(text: &[u8]) -> usize {
        let mut size = Self::default();
        size.add(text);
        size.bytes
    }

    /// Adds the next piece of the text.
    pub fn add(&mut self, piece: &[u8]) {
        for &byte in piece {
            let is_escaped = std::mem::take(&mut self.is_escaped);
            match byte {
                // Quotes mean nothing in a form, and an unclosed one does not reach the next line.
                b'&' => self.bytes += Self::VALUE_BYTES,
                b'\n' => self.is_in_string = false,
                _ if is_escaped => {}
                b'"' => self.is_in_string = !self.is_in_string,
                b'\\' => self.is_escaped = self.is_in_string,
                _ if self.is_in_string => {}
                b',' | b'[' => self.bytes += Self::VALUE_BYTES,
                b'{' => self.bytes += Self::OBJECT_BYTES,
                _ => {}
            }
        }
    }

    /// Returns the estimate for the pieces so far, in bytes.
    pub fn bytes(&self) -> usize {
        self.bytes
    }
}

/// A part of the budget with its own limit.
#[derive(Clone, Copy, PartialEq, Eq, Hash)]
enum Share {
    Address(IpAddr),
    AllAddresses,
    Tenant(TenantId),
    AllTenants,
}

impl Share {
    /// Returns the limit in bytes, and its name in metrics.
    fn limit(self, includes_parsed: bool) -> (usize, &'static str) {
        match self {
            Self::Address(_) if includes_parsed => (ADDRESS_PARSED_MAX_BYTES, "body_bytes_per_address"),
            Self::Address(_) => (ADDRESS_MAX_BYTES, "body_bytes_per_address"),
            Self::AllAddresses => (ALL_ADDRESSES_MAX_BYTES, "body_bytes_of_addresses"),
            Self::Tenant(_) => (TENANT_MAX_BYTES, "body_bytes_per_tenant"),
            Self::AllTenants => (ALL_TENANTS_MAX_BYTES, "body_bytes_of_tenants"),
        }
    }
}

/// The bytes that the bodies of one listener hold. Clones share the counts.
#[derive(Clone, Default)]
pub struct BodyBudget(Arc<Mutex<HashMap<Share, usize>>>);

impl BodyBudget {
    /// Opens an empty charge for one body from `address`.
    pub fn open(&self, address: IpAddr) -> BodyCharge {
        BodyCharge(Arc::new(Mutex::new(Charge {
            budget: self.clone(),
            shares: [Share::Address(address_key(address)), Share::AllAddresses],
            received: 0,
            counted_max: usize::MAX,
            parsed: Some(0),
            held: 0,
            is_refused: false,
        })))
    }
}

struct Charge {
    budget: BodyBudget,
    shares: [Share; 2],
    received: usize,
    /// The most of `received` that counts.
    counted_max: usize,
    /// The charged part of the body's parsed size, or `None` if its route does not parse it.
    parsed: Option<usize>,
    /// The bytes that each of `shares` includes for this body.
    held: usize,
    is_refused: bool,
}

impl Charge {
    fn counted(&self) -> usize {
        self.received.min(self.counted_max).saturating_sub(FREE_BYTES) + self.parsed.unwrap_or(0)
    }

    /// Returns the limit of the body's address or tenant.
    fn own_limit(&self) -> (usize, &'static str) {
        self.shares[0].limit(self.parsed > Some(0))
    }

    /// Adds to the shares what they do not include yet. Returns `false` if they cannot cover it, now or earlier.
    fn try_hold(&mut self) -> bool {
        let more = self.counted().saturating_sub(self.held);
        if self.is_refused || more == 0 {
            return !self.is_refused;
        }
        let mut used = self.budget.0.lock();
        let [own, all] = self.shares.map(|share| used.get(&share).copied().unwrap_or(0) + more);
        let ((own_max, own_name), (all_max, all_name)) = (self.own_limit(), self.shares[1].limit(false));
        let is_small = own <= self.shares[0].limit(false).0 / SMALL_SHARE_DIVISOR;
        let reserved = if is_small { 0 } else { all_max / 4 };
        if own > own_max || all > all_max - reserved {
            metrics::rate_limited(if own > own_max { own_name } else { all_name });
            self.is_refused = true;
            return false;
        }
        used.insert(self.shares[0], own);
        used.insert(self.shares[1], all);
        self.held += more;
        true
    }

    fn release(&mut self) {
        let held = std::mem::take(&mut self.held);
        if held == 0 {
            return;
        }
        let mut used = self.budget.0.lock();
        for share in self.shares {
            let rest = used.remove(&share).unwrap_or(0).saturating_sub(held);
            if rest > 0 {
                used.insert(share, rest);
            }
        }
    }
}

impl Drop for Charge {
    fn drop(&mut self) {
        self.release();
    }
}

/// One body's use of a [`BodyBudget`], which ends when the last clone is dropped. The listener adds it to each request
/// that has a body or asks for a WebSocket.
#[derive(Clone)]
pub struct BodyCharge(Arc<Mutex<Charge>>);

impl BodyCharge {
    /// Charges `bytes` more. Returns `false` if the budget cannot cover them, or has refused this body before.
    #[must_use]
    pub fn try_add(&self, bytes: usize) -> bool {
        let charge = &mut *self.0.lock();
        charge.received = charge.received.saturating_add(bytes);
        charge.try_hold()
    }

    /// Works like [`Self::try_add`] for a buffer that has grown to `bytes` and never shrinks.
    #[must_use]
    pub fn try_reach(&self, bytes: usize) -> bool {
        let charge = &mut *self.0.lock();
        charge.received = charge.received.max(bytes);
        charge.try_hold()
    }

    /// Works like [`Self::try_add`] for the [`ParsedSize`] of a complete body.
    #[must_use]
    pub fn try_parse(&self, bytes: usize) -> bool {
        let charge = &mut *self.0.lock();
        charge.parsed = charge.parsed.and(Some(bytes.saturating_sub(FREE_PARSED_BYTES)));
        charge.try_hold()
    }

    /// Returns whether the body is charged for parsing.
    pub fn is_parsed(&self) -> bool {
        self.0.lock().parsed.is_some()
    }

    /// Returns whether the request has authenticated neither for a tenant nor as the operator.
    pub fn is_anonymous(&self) -> bool {
        let charge = self.0.lock();
        charge.shares.contains(&Share::AllAddresses) && charge.counted_max > 0
    }

    /// Returns the response for a body that the budget has refused, or `None` if it has not.
    pub fn refusal(&self) -> Option<Problem> {
        let detail = "the node is receiving too many large request bodies; retry later";
        let charge = self.0.lock();
        if charge.parsed > Some(0) && charge.counted() > charge.own_limit().0 {
            let detail = "the request body has too many values; send them in several requests";
            return Some(Problem::new(StatusCode::PAYLOAD_TOO_LARGE, "body_too_large", detail));
        }
        let exhausted = || Problem::new(StatusCode::TOO_MANY_REQUESTS, "body_budget_exhausted", detail);
        charge.is_refused.then(exhausted)
    }

    /// Charges a request's body to `tenant` instead of its address. The caller must have authenticated as the tenant's
    /// staff or system. A customer's token is not enough, because anyone can get a visitor's.
    pub fn assign_to_tenant(extensions: &Extensions, tenant: TenantId) {
        if let Some(charge) = extensions.get::<Self>() {
            charge.move_to_tenant(tenant);
        }
    }

    /// Works like [`Self::assign_to_tenant`] for this charge.
    pub fn move_to_tenant(&self, tenant: TenantId) {
        let mut charge = self.0.lock();
        charge.release();
        charge.shares = [Share::Tenant(tenant), Share::AllTenants];
    }

    /// Stops charging for the body of a request that the operator has authenticated.
    pub fn exempt(extensions: &Extensions) {
        Self::count_at_most(extensions, 0);
    }

    /// Counts at most `bytes` of a body, and nothing for parsing it.
    fn count_at_most(extensions: &Extensions, bytes: usize) {
        if let Some(Self(charge)) = extensions.get::<Self>() {
            let mut charge = charge.lock();
            charge.counted_max = charge.counted_max.min(bytes);
            charge.parsed = None;
        }
    }
}

/// Returns the body of `request` for a handler that stores it piece by piece, holding at most 256 KiB at a time. Only that
/// much is charged, so that long uploads from one address do not refuse each other.
pub fn streamed(request: Request) -> Body {
    BodyCharge::count_at_most(request.extensions(), STREAMED_MAX_BYTES);
    request.into_body()
}

/// Returns the body of `request` for a handler that keeps it as bytes, such as a file. It is not charged for parsing.
pub fn opaque(request: Request) -> Body {
    BodyCharge::count_at_most(request.extensions(), usize::MAX);
    request.into_body()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn open(budget: &BodyBudget, host: u8) -> (BodyCharge, Extensions) {
        let (charge, mut extensions) = (budget.open(IpAddr::from([192, 0, 2, host])), Extensions::new());
        extensions.insert(charge.clone());
        (charge, extensions)
    }

    #[test]
    fn an_address_exhausts_only_its_own_share_until_its_bodies_end() {
        let budget = BodyBudget::default();
        let (first, second) = (open(&budget, 1).0, open(&budget, 1).0);
        assert!(first.try_add(ADDRESS_MAX_BYTES + FREE_BYTES));
        assert!(second.try_add(FREE_BYTES) && second.refusal().is_none());
        assert!(!second.try_add(1));
        assert_eq!(second.refusal().unwrap().code, "body_budget_exhausted");
        assert!(open(&budget, 2).0.try_add(ADDRESS_MAX_BYTES));
        drop(first);
        assert!(!second.try_add(1), "a refused body has a gap");
        assert!(open(&budget, 1).0.try_add(ADDRESS_MAX_BYTES));
        assert!(budget.0.lock().is_empty());
    }

    #[test]
    fn many_addresses_starve_neither_tenants_nor_the_operator() {
        let budget = BodyBudget::default();
        let flood: Vec<_> = (0..6).map(|host| open(&budget, host).0).collect();
        assert!(
            flood
                .iter()
                .all(|charge| charge.try_add(ADDRESS_MAX_BYTES + FREE_BYTES))
        );
        assert!(!open(&budget, 9).0.try_add(4 << 20));
        assert!(open(&budget, 9).0.try_add(1 << 20), "a small body can use the reserve");

        let of_tenant = |tenant| {
            let (charge, extensions) = open(&budget, 1);
            BodyCharge::assign_to_tenant(&extensions, TenantId(tenant));
            charge
        };
        let import = of_tenant(1);
        assert!(import.try_add(TENANT_MAX_BYTES));
        assert!(!of_tenant(1).try_add(1 << 20));
        let other = of_tenant(2);
        assert!(other.try_add(184 << 20));
        assert!(!of_tenant(3).try_add(16 << 20));
        assert!(of_tenant(3).try_add(8 << 20), "a small body can use the reserve");

        let (operator, extensions) = open(&budget, 1);
        BodyCharge::exempt(&extensions);
        assert!(operator.try_add(ALL_TENANTS_MAX_BYTES));
    }

    #[test]
    fn parsed_size_counts_values_but_not_text() {
        assert_eq!(ParsedSize::of(br#"{"a":"[{,\",{","b":[1,2]}"#), 1_024 + 3 * 256);
        assert_eq!(ParsedSize::of(b"\"unclosed\n{}"), 1_024);
        assert_eq!(ParsedSize::of(b"\"=1&b=2&c=3"), 2 * 256);
    }

    #[test]
    fn parsing_is_charged_unless_the_body_is_opaque() {
        let budget = BodyBudget::default();
        let (first, second, huge) = (open(&budget, 1).0, open(&budget, 1).0, open(&budget, 2).0);
        assert!(first.try_parse(100 << 20) && !second.try_parse(100 << 20));
        assert_eq!(second.refusal().unwrap().code, "body_budget_exhausted");
        assert!(open(&budget, 1).0.try_parse(FREE_PARSED_BYTES));
        assert!(!huge.try_parse(2 * ADDRESS_PARSED_MAX_BYTES));
        assert_eq!(huge.refusal().unwrap().code, "body_too_large");

        let (file, extensions) = open(&budget, 1);
        let mut request = Request::new(Body::empty());
        *request.extensions_mut() = extensions;
        let _body = opaque(request);
        assert!(file.try_parse(2 * ADDRESS_PARSED_MAX_BYTES));
    }

    #[test]
    fn a_buffer_is_charged_for_its_largest_size() {
        let budget = BodyBudget::default();
        let socket = open(&budget, 1).0;
        assert!((0..100).all(|_| socket.try_reach(1 << 20)) && socket.try_reach(1));
        assert_eq!(budget.0.lock()[&Share::AllAddresses], (1 << 20) - FREE_BYTES);
    }

    #[test]
    fn a_streamed_body_is_charged_for_its_buffer() {
        let budget = BodyBudget::default();
        let (charge, extensions) = open(&budget, 1);
        let mut request = Request::new(Body::empty());
        *request.extensions_mut() = extensions;
        let _body = streamed(request);
        assert!(charge.try_add(2 * ADDRESS_MAX_BYTES));
        assert_eq!(budget.0.lock()[&Share::AllAddresses], STREAMED_MAX_BYTES - FREE_BYTES);
    }
}

//! The memory that the request bodies of one listener share.
//!
//! The listener charges each body as its bytes arrive, and the charge ends with the handler. A route therefore needs no
//! code of its own, and a declared length reserves nothing. A body counts toward its client's address until the caller is
//! known to act for a tenant. Anonymous clients and tenants have separate totals, so neither can starve the other.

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
const FREE_BYTES: usize = 8 << 10;
const ADDRESS_MAX_BYTES: usize = 32 << 20;
const ALL_ADDRESSES_MAX_BYTES: usize = 256 << 20;
/// Enough for three of the largest files that an import can send.
const TENANT_MAX_BYTES: usize = 200 << 20;
const ALL_TENANTS_MAX_BYTES: usize = 512 << 20;
/// The most that the reader of a [`streamed`] body may hold.
const STREAMED_MAX_BYTES: usize = 256 << 10;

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
    fn limit(self) -> (usize, &'static str) {
        match self {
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
    /// The bytes that each of `shares` includes for this body.
    held: usize,
    is_refused: bool,
}

impl Charge {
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
        let counted = charge.received.min(charge.counted_max);
        let more = counted.saturating_sub(FREE_BYTES + charge.held);
        if charge.is_refused || more == 0 {
            return !charge.is_refused;
        }
        let mut used = charge.budget.0.lock();
        for share in charge.shares {
            let (most, name) = share.limit();
            if more > most - used.get(&share).copied().unwrap_or(0) {
                metrics::rate_limited(name);
                charge.is_refused = true;
                return false;
            }
        }
        for share in charge.shares {
            *used.entry(share).or_default() += more;
        }
        charge.held += more;
        true
    }

    /// Returns whether the request has authenticated neither for a tenant nor as the operator.
    pub fn is_anonymous(&self) -> bool {
        let charge = self.0.lock();
        charge.shares.contains(&Share::AllAddresses) && charge.counted_max > 0
    }

    /// Returns the response for a body that the budget has refused, or `None` if it has not.
    pub fn refusal(&self) -> Option<Problem> {
        let detail = "the node is receiving too many large request bodies; retry later";
        let is_refused = self.0.lock().is_refused;
        is_refused.then(|| Problem::new(StatusCode::TOO_MANY_REQUESTS, "body_budget_exhausted", detail))
    }

    /// Charges a request's body to `tenant` instead of its address. The caller must have authenticated as the tenant's
    /// staff or system. A customer's token is not enough, because anyone can get a visitor's.
    pub fn assign_to_tenant(extensions: &Extensions, tenant: TenantId) {
        if let Some(Self(charge)) = extensions.get::<Self>() {
            let mut charge = charge.lock();
            charge.release();
            charge.shares = [Share::Tenant(tenant), Share::AllTenants];
        }
    }

    /// Stops charging for the body of a request that the operator has authenticated.
    pub fn exempt(extensions: &Extensions) {
        Self::count_at_most(extensions, 0);
    }

    fn count_at_most(extensions: &Extensions, bytes: usize) {
        if let Some(Self(charge)) = extensions.get::<Self>() {
            let mut charge = charge.lock();
            charge.counted_max = charge.counted_max.min(bytes);
        }
    }
}

/// Returns the body of `request` for a handler that stores it piece by piece, holding at most 256 KiB at a time. Only that
/// much is charged, so that long uploads from one address do not refuse each other.
pub fn streamed(request: Request) -> Body {
    BodyCharge::count_at_most(request.extensions(), STREAMED_MAX_BYTES);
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
        let flood: Vec<_> = (0..8).map(|host| open(&budget, host).0).collect();
        assert!(
            flood
                .iter()
                .all(|charge| charge.try_add(ADDRESS_MAX_BYTES + FREE_BYTES))
        );
        assert!(!open(&budget, 9).0.try_add(FREE_BYTES + 1));

        let of_tenant = |tenant| {
            let (charge, extensions) = open(&budget, 1);
            BodyCharge::assign_to_tenant(&extensions, TenantId(tenant));
            charge
        };
        let import = of_tenant(1);
        assert!(import.try_add(TENANT_MAX_BYTES));
        assert!(!of_tenant(1).try_add(1 << 20));
        assert!(of_tenant(2).try_add(1 << 20));

        let (operator, extensions) = open(&budget, 1);
        BodyCharge::exempt(&extensions);
        assert!(operator.try_add(ALL_TENANTS_MAX_BYTES));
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

//! Budgets for the resources that anonymous visitors can consume.
//!
//! Each resource has a budget per visitor, per client address and per tenant. They are charged in this order, so a
//! client that has exhausted its own budget takes nothing more from the shared one. Each node counts separately.

use std::collections::HashMap;
use std::collections::hash_map::Entry;
use std::net::{IpAddr, Ipv6Addr};
use std::num::NonZeroU32;
use std::sync::Arc;
use std::time::Duration;

use crate::cache::Cache;
use axum::http::StatusCode;
use governor::clock::Clock;
use governor::{DefaultDirectRateLimiter, Quota};
use ipnet::IpNet;
use parking_lot::Mutex;
use routing::ids::{CustomerId, TenantId};

use crate::config::{AbuseSettings, Allowance, NodeConfig};
use crate::metrics;
use crate::problem::Problem;

const MINUTE: Duration = Duration::from_secs(60);
const HOUR: Duration = Duration::from_secs(3_600);
const DAY: Duration = Duration::from_secs(86_400);
/// The maximum number of rate limiters in each of the three scopes. The least recently used are evicted.
const LIMITERS_MAX: u64 = 100_000;

/// A resource whose rate of consumption is limited.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Budget {
    /// REST requests and WebSocket frames.
    Requests,
    /// Tokens for new visitors.
    Tokens,
    /// Conversations started.
    Conversations,
    /// Conversations scheduled for later.
    Scheduled,
    /// Callback requests.
    Callbacks,
    /// Messages and other changes to conversations.
    Messages,
    /// KiB of message text.
    MessageKib,
    /// KiB of conversation attributes.
    AttributeKib,
    /// Uploads started.
    Uploads,
    /// KiB of uploads.
    UploadKib,
    /// Article searches.
    Searches,
    /// Article votes, ratings, survey responses and orders.
    Feedback,
    /// Language model calls for first messages.
    ModelCalls,
    /// Invalid tokens and keys.
    AuthFailures,
}

impl Budget {
    /// Returns how much of the allowance `limit` can be spent at once.
    fn burst(self, limit: NonZeroU32) -> NonZeroU32 {
        match self {
            // Five seconds' worth. A whole minute's requests at once would delay everyone else's.
            Self::Requests => NonZeroU32::new(limit.get() / 12).unwrap_or(NonZeroU32::MIN),
            _ => limit,
        }
    }

    /// Returns the name of the budget's setting, its allowance, and the period in which the allowance refills.
    fn terms(self, settings: &AbuseSettings) -> (&'static str, Allowance, Duration) {
        match self {
            Self::Requests => ("requests_per_minute", settings.requests_per_minute, MINUTE),
            Self::Tokens => ("tokens_per_hour", settings.tokens_per_hour, HOUR),
            Self::Conversations => ("conversations_per_hour", settings.conversations_per_hour, HOUR),
            Self::Scheduled => ("scheduled_per_hour", settings.scheduled_per_hour, HOUR),
            Self::Callbacks => ("callbacks_per_hour", settings.callbacks_per_hour, HOUR),
            Self::Messages => ("messages_per_minute", settings.messages_per_minute, MINUTE),
            Self::MessageKib => ("message_kib_per_hour", settings.message_kib_per_hour, HOUR),
            Self::AttributeKib => ("attribute_kib_per_hour", settings.attribute_kib_per_hour, HOUR),
            Self::Uploads => ("uploads_per_hour", settings.uploads_per_hour, HOUR),
            Self::UploadKib => ("upload_kib_per_day", settings.upload_kib_per_day, DAY),
            Self::Searches => ("searches_per_minute", settings.searches_per_minute, MINUTE),
            Self::Feedback => ("feedback_per_hour", settings.feedback_per_hour, HOUR),
            Self::ModelCalls => ("model_calls_per_hour", settings.model_calls_per_hour, HOUR),
            Self::AuthFailures => ("auth_failures_per_minute", settings.auth_failures_per_minute, MINUTE),
        }
    }
}

/// The party that is charged for a request.
#[derive(Clone, Copy, Debug)]
pub struct Consumer<'a> {
    /// The client's IP address.
    pub address: IpAddr,
    /// The tenant, or `None` to charge only the address.
    pub tenant: Option<TenantId>,
    /// The visitor, or `None` if the client has no token.
    pub visitor: Option<&'a CustomerId>,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
enum Scope {
    Visitor(TenantId, CustomerId),
    Address(Option<TenantId>, IpAddr),
    Tenant(TenantId),
    Node,
}

impl Scope {
    fn name(&self) -> &'static str {
        match self {
            Self::Visitor(..) => "visitor",
            Self::Address(..) => "address",
            Self::Tenant(_) => "tenant",
            Self::Node => "node",
        }
    }
}

type Limiters = Cache<(Budget, Scope), Arc<DefaultDirectRateLimiter>>;

/// The budgets of anonymous traffic on one node. Clones share them. The default has no limits.
#[derive(Clone, Debug)]
pub struct Budgets(Arc<Shared>);

#[derive(Debug)]
struct Shared {
    settings: AbuseSettings,
    proxies: Vec<IpNet>,
    connections_max: u32,
    /// One cache per scope, so that a flood of visitors cannot evict the limiters of addresses or tenants.
    limiters: [Limiters; 3],
    connections: Mutex<HashMap<Scope, u32>>,
}

impl Default for Budgets {
    fn default() -> Self {
        Self::new(&crate::config::settings::blank())
    }
}

impl Budgets {
    /// Creates the budgets that a node's configuration describes.
    pub fn new(config: &NodeConfig) -> Self {
        let limiters = |_| Cache::builder().max_capacity(LIMITERS_MAX).time_to_idle(DAY).build();
        Self(Arc::new(Shared {
            settings: config.abuse.clone(),
            proxies: config.node.trusted_proxies.clone(),
            connections_max: u32::try_from(config.limits.connections.div_ceil(2)).unwrap_or(u32::MAX),
            limiters: std::array::from_fn(limiters),
            connections: Mutex::default(),
        }))
    }

    /// Returns whether limits per address do not apply to `address`, because it is exempt or a trusted proxy.
    pub fn is_exempt(&self, address: IpAddr) -> bool {
        contains(&self.0.settings.exempt, address) || contains(&self.0.proxies, address)
    }

    /// Returns how many days ahead a visitor at `address` may schedule a conversation, or `None` if there is no limit.
    pub fn schedule_max_days(&self, address: IpAddr) -> Option<u64> {
        let settings = &self.0.settings;
        Some(settings.schedule_max_days).filter(|days| *days > 0 && !contains(&settings.exempt, address))
    }

    /// Returns the visitor, address and tenant scopes of `consumer` with their limits, where they apply.
    fn scopes(&self, consumer: Consumer<'_>, allowance: Allowance) -> [Option<(Scope, NonZeroU32)>; 3] {
        let Consumer {
            address,
            tenant,
            visitor,
        } = consumer;
        if contains(&self.0.settings.exempt, address) {
            return [None, None, None];
        }
        let visitor = (tenant.zip(visitor)).map(|(tenant, visitor)| Scope::Visitor(tenant, visitor.clone()));
        let is_proxy = contains(&self.0.proxies, address);
        let address = (!is_proxy).then_some(Scope::Address(tenant, address_key(address)));
        [
            visitor.zip(NonZeroU32::new(allowance.visitor)),
            address.zip(NonZeroU32::new(allowance.address)),
            tenant.map(Scope::Tenant).zip(NonZeroU32::new(allowance.tenant)),
        ]
    }

    /// Takes `amount` units from the consumer's budgets.
    ///
    /// # Errors
    /// Returns `rate_limited` (429), with the time until the amount is available, if a budget is exhausted.
    pub fn charge(&self, consumer: Consumer<'_>, budget: Budget, amount: u64) -> Result<(), Problem> {
        let Some(amount) = NonZeroU32::new(u32::try_from(amount).unwrap_or(u32::MAX)) else {
            return Ok(());
        };
        let (name, allowance, period) = budget.terms(&self.0.settings);
        for (limiters, scope) in self.0.limiters.iter().zip(self.scopes(consumer, allowance)) {
            let Some((scope, limit)) = scope else { continue };
            let (scope_name, burst) = (scope.name(), budget.burst(limit));
            let limiter = limiters.get_with((budget, scope), || {
                let quota = Quota::with_period(period / limit.get()).unwrap_or(Quota::per_second(limit));
                Arc::new(DefaultDirectRateLimiter::direct(quota.allow_burst(burst)))
            });
            // An amount above the limit costs the whole budget. Otherwise it could never be granted.
            if let Ok(Err(until)) = limiter.check_n(amount.min(burst)) {
                metrics::budget_exhausted(name, scope_name);
                let detail = format!("too many requests; try again later (the {scope_name} limit of `abuse.{name}`)");
                let wait = until.wait_time_from(limiter.clock().now());
                return Err(Problem {
                    retry_after_ms: Some(wait.as_millis() as u64 + 1),
                    ..Problem::new(StatusCode::TOO_MANY_REQUESTS, "rate_limited", detail)
                });
            }
        }
        Ok(())
    }

    /// Counts a visitor's WebSocket connection until the permit is dropped. All visitors together can use half of the
    /// node's connections.
    ///
    /// # Errors
    /// Returns `too_many_connections` (429) if a limit is reached.
    pub fn connect(&self, consumer: Consumer<'_>) -> Result<ConnectionPermit, Problem> {
        let is_exempt = contains(&self.0.settings.exempt, consumer.address);
        let node = NonZeroU32::new(self.0.connections_max).filter(|_| !is_exempt);
        let scopes = self.scopes(consumer, self.0.settings.connections).into_iter().flatten();
        let scopes: Vec<_> = scopes.chain(node.map(|limit| (Scope::Node, limit))).collect();
        let mut open = self.0.connections.lock();
        for (scope, limit) in &scopes {
            if open.get(scope).is_some_and(|count| *count >= limit.get()) {
                metrics::budget_exhausted("connections", scope.name());
                let detail = "too many anonymous visitors are connected; try again later";
                return Err(Problem::new(
                    StatusCode::TOO_MANY_REQUESTS,
                    "too_many_connections",
                    detail,
                ));
            }
        }
        for (scope, _) in &scopes {
            *open.entry(scope.clone()).or_default() += 1;
        }
        Ok(ConnectionPermit {
            budgets: self.clone(),
            scopes: scopes.into_iter().map(|(scope, _)| scope).collect(),
        })
    }
}

/// A guard that counts a visitor's connection until it is dropped.
#[derive(Debug)]
pub struct ConnectionPermit {
    budgets: Budgets,
    scopes: Vec<Scope>,
}

impl Drop for ConnectionPermit {
    fn drop(&mut self) {
        let mut open = self.budgets.0.connections.lock();
        for scope in self.scopes.drain(..) {
            if let Entry::Occupied(mut count) = open.entry(scope) {
                *count.get_mut() -= 1;
                if *count.get() == 0 {
                    count.remove();
                }
            }
        }
    }
}

fn contains(networks: &[IpNet], address: IpAddr) -> bool {
    networks.iter().any(|network| network.contains(&address.to_canonical()))
}

/// Returns the address under which a client is counted: an IPv4 address, or the first address of an IPv6 /64 network.
pub fn address_key(address: IpAddr) -> IpAddr {
    match address.to_canonical() {
        IpAddr::V6(address) => Ipv6Addr::from_bits(address.to_bits() & (u128::MAX << 64)).into(),
        v4 => v4,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn budgets() -> Budgets {
        let mut config = crate::config::settings::blank();
        let allowance = Allowance {
            visitor: 0,
            address: 2,
            tenant: 5,
        };
        (config.abuse.upload_kib_per_day, config.abuse.connections) = (allowance, allowance);
        config.abuse.exempt = vec!["198.51.100.0/24".parse().unwrap()];
        config.node.trusted_proxies = vec!["10.0.0.0/8".parse().unwrap()];
        Budgets::new(&config)
    }

    fn from(address: &str) -> Consumer<'static> {
        Consumer {
            address: address.parse().unwrap(),
            tenant: Some(TenantId(1)),
            visitor: None,
        }
    }

    fn granted(budgets: &Budgets, address: &str) -> usize {
        let charge = |_: &u32| budgets.charge(from(address), Budget::UploadKib, 1).is_ok();
        (0..10).filter(charge).count()
    }

    #[test]
    fn one_address_cannot_exhaust_the_tenant_budget() {
        let budgets = budgets();
        let addresses = ["2001:db8::1", "2001:db8::2", "192.0.2.1", "192.0.2.2", "198.51.100.1"];
        assert_eq!(addresses.map(|address| granted(&budgets, address)), [2, 0, 2, 1, 10]);
    }

    #[test]
    fn requests_cannot_be_spent_at_once() {
        let mut config = crate::config::settings::blank();
        config.abuse.requests_per_minute.address = 24;
        let budgets = Budgets::new(&config);
        let charge = || budgets.charge(from("192.0.2.1"), Budget::Requests, 1).is_ok();
        assert_eq!([charge(), charge(), charge()], [true, true, false]);
    }

    #[test]
    fn a_trusted_proxy_is_limited_only_by_the_tenant_budget() {
        assert_eq!(granted(&budgets(), "10.0.0.1"), 5);
    }

    #[test]
    fn connections_are_released_on_drop() {
        let budgets = budgets();
        let connect = || budgets.connect(from("192.0.2.1"));
        let permits = [connect().unwrap(), connect().unwrap()];
        assert_eq!(connect().unwrap_err().code, "too_many_connections");
        drop(permits);
        assert!(budgets.0.connections.lock().is_empty());
    }
}

//! The replicated settings of the balancer and of flood control.

use std::collections::BTreeMap;

use routing::ids::TenantId;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// The cluster-wide settings for balancing by load.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct BalancerSettings {
    /// Whether leaders and tenants stay where they are, and new tenants are placed by count alone.
    pub disabled: bool,
    /// The zone whose nodes lead whenever they can.
    pub preferred_zone: Option<String>,
    /// The commands per second from which a shard gives up tenants, or 0 if load never moves a tenant.
    pub move_above: u32,
    /// The commands per second below which no tenant is throttled, or 0 if none ever is.
    pub throttle_above: u32,
    /// The number of tenant shards up to which the balancer adds shards to isolate tenants.
    pub max_shards: u32,
    /// The tenants whose mode is not [`PlacementMode::Auto`].
    pub modes: BTreeMap<TenantId, PlacementMode>,
}

impl Default for BalancerSettings {
    fn default() -> Self {
        Self {
            disabled: false,
            preferred_zone: None,
            move_above: 500,
            throttle_above: 500,
            max_shards: 16,
            modes: BTreeMap::new(),
        }
    }
}

impl BalancerSettings {
    /// Returns how the balancer treats `tenant`.
    pub fn mode(&self, tenant: TenantId) -> PlacementMode {
        self.modes.get(&tenant).copied().unwrap_or(PlacementMode::Auto)
    }

    pub(super) fn update(&mut self, update: BalancerUpdate) {
        self.disabled = update.enabled.map_or(self.disabled, |enabled| !enabled);
        if let Some(zone) = update.preferred_zone {
            self.preferred_zone = (!zone.is_empty()).then_some(zone);
        }
        self.move_above = update.move_above.unwrap_or(self.move_above);
        self.throttle_above = update.throttle_above.unwrap_or(self.throttle_above);
        self.max_shards = update.max_shards.unwrap_or(self.max_shards);
    }
}

/// Changes to the balancer's settings. Omitted fields stay unchanged.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct BalancerUpdate {
    /// Whether the balancer transfers leadership, and places, moves and isolates tenants.
    pub enabled: Option<bool>,
    /// The zone whose nodes lead whenever they can. An empty string removes the preference.
    pub preferred_zone: Option<String>,
    /// The commands per second from which a shard gives up tenants. With 0, load never moves a tenant.
    pub move_above: Option<u32>,
    /// The commands per second below which no tenant is throttled. With 0, none ever is.
    pub throttle_above: Option<u32>,
    /// The number of tenant shards up to which the balancer adds shards to isolate tenants.
    #[schema(maximum = 1024)]
    pub max_shards: Option<u32>,
}

/// How the balancer treats a tenant.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum PlacementMode {
    /// The balancer may move the tenant, and isolates it if it floods its shard.
    Auto,
    /// Only an operator moves the tenant.
    Pinned,
    /// The balancer gives the tenant a shard of its own, and keeps other tenants off that shard.
    Isolated,
}

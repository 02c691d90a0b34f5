//! The `[site]` settings, for a cluster with a standby site.

use std::time::Duration;

use cluster::sites::{SiteConfig, WitnessConfig};
use cluster::transport::{NodeId, PeerAddress};
use policy::toml_input::{InputErrors, InputLocation};

use super::Draft;

/// The `[site]` settings.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct SiteSettings {
    /// The name of this node's site, or `None` in a cluster without sites.
    pub name: Option<String>,
    /// The witness's `node.id`.
    pub witness_id: Option<NodeId>,
    /// The address at which this node reaches the witness.
    pub witness_address: Option<PeerAddress>,
    /// How long this node serves without renewing its lease, in seconds.
    pub lease_s: u64,
}

impl SiteSettings {
    pub(super) fn to_cluster_config(&self) -> Option<SiteConfig> {
        let lease = Duration::from_secs(self.lease_s);
        let witness = self.witness_id.zip(self.witness_address.clone());
        Some(SiteConfig {
            name: self.name.clone()?,
            witness: witness.map(|(node, address)| WitnessConfig { node, address, lease }),
        })
    }
}

impl Draft<'_> {
    pub(super) fn finish_site(&self, errors: &mut InputErrors) {
        let site = &self.config.site;
        if site.witness_id.is_none() && site.witness_address.is_none() {
            return;
        }
        for (path, is_set) in [
            ("site.name", site.name.is_some()),
            ("site.witness_id", site.witness_id.is_some()),
            ("site.witness_address", site.witness_address.is_some()),
        ] {
            if !is_set {
                errors.add(InputLocation::File, path, "missing", "a witness requires this setting");
            }
        }
        if site.witness_id == Some(self.config.node.id) {
            let (path, right) = ("site.witness_id", "give the witness an ID that no node has");
            errors.add(self.place_of(path), path, "this is the node's own ID", right);
        }
    }
}

//! Keeps each rule's [`RuleTraits`]. The state has no resource bodies, and a rule has no other use for its checkpoint.

use super::{must_be_current, resource_of};
use crate::event::Receipt;
use crate::ids::Millis;
use crate::platform::automation::{RuleTraits, STATE_RULES_SINCE};
use crate::rejection::Rejection;
use crate::settings::resources::{Checkpoint, CheckpointSlot};
use crate::state::Tenant;
use crate::state::draft::Draft;

const SLOT: CheckpointSlot = CheckpointSlot::Progress;

fn write(checkpoint: &mut Checkpoint, traits: &RuleTraits) {
    checkpoint.revision += 1;
    checkpoint.content = serde_json::to_string(traits).unwrap_or_default().into();
}

/// Updates the traits of a rule that is being saved.
pub(crate) fn follow_save(d: &Draft<'_>, name: &str, body: &str, checkpoints: &mut [Checkpoint; 2]) {
    let tenant = d.base();
    let is_enabled = tenant
        .automation_rules()
        .get(name)
        .is_some_and(|rule| rule.enabled_at.is_some());
    // Only the leader can tell which periods version 1 has handled, because that takes the rule's calendar.
    let awaits_adoption = is_enabled && tenant.rule_traits(name).is_none();
    if d.version >= STATE_RULES_SINCE && !awaits_adoption {
        let traits = RuleTraits::of(body, tenant.handled_before_ms(name));
        write(&mut checkpoints[SLOT as usize], &traits);
    }
}

pub(super) fn adopt(d: &mut Draft<'_>, name: &str, version: u64, traits: &RuleTraits) -> Result<Receipt, Rejection> {
    must_be_current(d, name, version)?;
    let (tenant, resource) = (d.base(), resource_of(name));
    if let (Some(stored), None) = (tenant.checkpoint(&resource, SLOT), tenant.rule_traits(name)) {
        let mut checkpoint = stored.clone();
        write(&mut checkpoint, traits);
        d.changes.checkpoint = Some((resource, SLOT, checkpoint));
    }
    Ok(d.receipt())
}

impl Tenant {
    /// Returns a rule's traits, or `None` if it was saved under log version 1 and has not been adopted.
    pub fn rule_traits(&self, name: &str) -> Option<RuleTraits> {
        serde_json::from_str(&self.checkpoint(&resource_of(name), SLOT)?.content).ok()
    }

    /// Returns the name and the traits of each enabled rule that has them.
    pub(super) fn enabled_rule_traits(&self) -> impl Iterator<Item = (&str, RuleTraits)> {
        let rules = self.automation_rules().iter();
        let enabled = rules.filter(|(_, rule)| rule.enabled_at.is_some());
        enabled.filter_map(|(name, _)| Some((name.as_str(), self.rule_traits(name)?)))
    }

    /// See [`RuleTraits::handled_before_ms`]. A rule without traits may have run in any period that began before its last run.
    pub(super) fn handled_before_ms(&self, name: &str) -> Millis {
        let last_run_ms = || self.automation_rules().get(name)?.last_run_at_ms;
        let known_ms = self.rule_traits(name).map(|traits| traits.handled_before_ms);
        known_ms.or_else(last_run_ms).unwrap_or(0)
    }
}

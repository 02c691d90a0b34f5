//! Widens the set of agents who can serve a conversation as it waits, by lowering its skill requirements and adding
//! tiers of backup agents. Its wait time, priority and queue position do not change.
//!
//! These changes persist when an offer is declined or missed. They are reset when the conversation moves to another
//! queue or is requeued after an assignment.

use std::sync::Arc;

use crate::event::{Event, Receipt};
use crate::ids::{ConversationId, QueueId};
use crate::limits;
use crate::rejection::Rejection;
use crate::settings::{QueueSettings, Relaxation, Requirement, RingOpens, SkillChange};
use crate::state::config::business_hours;
use crate::state::draft::Draft;
use crate::state::rows::conversation::{Alarm, Conversation};
use crate::state::rows::queue::Queue;
use crate::state::validate;

/// A working copy of a conversation's required and preferred skills. It is used to compute how the requirements loosen
/// as the conversation waits.
#[derive(Clone, Debug, PartialEq, Eq)]
struct SkillRequest {
    required: Vec<Requirement>,
    preferred: Vec<Requirement>,
}

impl SkillRequest {
    /// Relaxes the skill requirements by one `step`. Dropping a skill also removes it from the preferred skills, unless
    /// it was originally requested as preferred (`asked_preferred`).
    fn take(&mut self, step: &Relaxation, asked_preferred: &[Requirement]) {
        let concerns = |one: &Requirement| step.skill.as_ref().is_none_or(|skill| *skill == one.skill);
        match step.change {
            SkillChange::LowerBy(by) => {
                for one in self.required.iter_mut().filter(|one| concerns(one)) {
                    one.level = one.level.saturating_sub(by).max(*limits::SKILL_LEVELS.start());
                }
            }
            SkillChange::Prefer => {
                let (moved, stay) = std::mem::take(&mut self.required).into_iter().partition(concerns);
                self.required = stay;
                let moved: Vec<Requirement> = moved;
                for one in moved {
                    if self.preferred.iter().all(|wished| wished.skill != one.skill) {
                        self.preferred.push(one);
                    }
                }
                self.preferred.sort_unstable();
            }
            SkillChange::Drop => {
                self.required.retain(|one| !concerns(one));
                let only_wished = |one: &Requirement| asked_preferred.iter().any(|asked| asked.skill == one.skill);
                self.preferred.retain(|one| !concerns(one) || only_wished(one));
            }
        }
    }
}

fn asks(row: &Conversation) -> SkillRequest {
    SkillRequest {
        required: row.needs.required.to_vec(),
        preferred: row.needs.preferred.to_vec(),
    }
}

/// Restores a conversation's original skill requirements, and withdraws the backup agents that became eligible as it
/// waited.
pub(crate) fn start_over(row: &mut Conversation) {
    row.relaxed = 0;
    row.rings = 0;
    if (&row.needs.required, &row.needs.preferred) != (&row.needs.asked_required, &row.needs.asked_preferred) {
        let needs = Arc::make_mut(&mut row.needs);
        (needs.required, needs.preferred) = (needs.asked_required.clone(), needs.asked_preferred.clone());
    }
}

/// Sets a waiting conversation's timers for the remaining steps that relax its skill requirements or open another tier
/// of agents. Steps that would change nothing get no timer.
pub(crate) fn set_alarms(row: &mut Conversation, settings: &QueueSettings) {
    row.alarms
        .retain(|(alarm, _)| !matches!(alarm, Alarm::Relaxation(_) | Alarm::RingOpens(_)));
    let since_ms = row.queue_since_ms;
    let mut left = asks(row);
    for (step, relaxation) in settings.relaxations.iter().enumerate() {
        if row.relaxed & (1 << step) != 0 {
            continue;
        }
        let before = left.clone();
        left.take(relaxation, &row.needs.asked_preferred);
        if left != before {
            row.set_alarm(
                Alarm::Relaxation(step as u8),
                since_ms.saturating_add(relaxation.after_ms),
            );
        }
    }
    for (ring, opens) in rings(settings) {
        if let RingOpens::AfterMs(after_ms) = opens
            && row.rings & (1 << ring) == 0
        {
            row.set_alarm(Alarm::RingOpens(ring), since_ms.saturating_add(after_ms));
        }
    }
}

/// Returns the queue's tiers of backup agents as pairs of a tier number, starting at 1, and the condition that makes
/// the tier eligible.
fn rings(settings: &QueueSettings) -> impl Iterator<Item = (u8, RingOpens)> + '_ {
    let numbered = settings.rings.iter().take(limits::RINGS_MAX).zip(1..);
    numbered.map(|(ring, tier)| (tier, ring.opens))
}

/// Lowers a waiting conversation's skill requirements when the timer for `step` fires. Earlier steps that are also due
/// run first, so the result does not depend on the order in which timers fire.
pub(crate) fn relax(d: &mut Draft<'_>, id: ConversationId, step: u8) -> Result<Receipt, Rejection> {
    d.must_be_alarm_due(id, None, Alarm::Relaxation(step))?;
    let at_ms = d.at_ms;
    let row = d.conversation(id)?;
    let queue = row.queue.ok_or(Rejection::NothingOutstanding)?;
    business_hours::must_be_open(d, queue)?;
    let due: Vec<u8> = row
        .alarms
        .iter()
        .filter_map(|(alarm, due_ms)| match alarm {
            Alarm::Relaxation(earlier) if *earlier <= step && *due_ms <= at_ms => Some(*earlier),
            _ => None,
        })
        .collect();
    let settings = d.queue(queue)?.settings.clone();
    for step in due {
        let row = d.conversation_mut(id)?;
        row.relaxed |= 1 << step;
        row.clear_alarm(Alarm::Relaxation(step));
        // Use the current settings, which may have changed since the timer was set.
        let Some(relaxation) = settings.relaxations.get(usize::from(step)) else {
            continue;
        };
        let mut left = asks(row);
        left.take(relaxation, &row.needs.asked_preferred);
        let needs = Arc::make_mut(&mut row.needs);
        (needs.required, needs.preferred) = (left.required.into(), left.preferred.into());
        d.emit(Event::Relaxed {
            conversation: id,
            queue,
            step,
        });
    }
    Ok(d.receipt_for(id))
}

/// Makes the backup agents in tier `ring` eligible for a conversation once it has waited for that tier's configured
/// delay.
pub(crate) fn ring_opens(d: &mut Draft<'_>, id: ConversationId, ring: u8) -> Result<Receipt, Rejection> {
    d.must_be_alarm_due(id, None, Alarm::RingOpens(ring))?;
    let queue = d.conversation(id)?.queue.ok_or(Rejection::NothingOutstanding)?;
    business_hours::must_be_open(d, queue)?;
    d.conversation_mut(id)?.clear_alarm(Alarm::RingOpens(ring));
    let opens = rings(&d.queue(queue)?.settings).find(|(tier, _)| *tier == ring);
    if let Some((_, RingOpens::AfterMs(_))) = opens {
        d.conversation_mut(id)?.rings |= 1 << ring;
        d.emit(Event::RingOpened {
            conversation: id,
            queue,
            ring,
        });
    }
    Ok(d.receipt_for(id))
}

/// Makes the backup agents in tier `ring` eligible for all of a queue's conversations, or ineligible if `shared` is
/// false. The queue manager requests this when the queue becomes overloaded or recovers, according to the tier's
/// configured condition.
pub(crate) fn share_ring(
    d: &mut Draft<'_>,
    id: QueueId,
    ring: u8,
    shared: bool,
    why: &str,
) -> Result<Receipt, Rejection> {
    validate::length("reason", why.len(), limits::REMARK_MAX_BYTES)?;
    let row = d.queue(id)?;
    match rings(&row.settings).find(|(tier, _)| *tier == ring) {
        Some((_, RingOpens::While(_))) => {}
        Some((_, RingOpens::AfterMs(_))) => {
            return Err(validate::invalid(
                "ring",
                format!("overflow ring {ring} opens after a fixed wait and cannot be opened by a queue condition"),
            ));
        }
        None => {
            let last = row.settings.rings.len();
            return Err(validate::invalid(
                "ring",
                format!("{ring} is not between 1 and {last}, the queue's number of overflow rings"),
            ));
        }
    }
    let bits = match shared {
        true => row.shared_rings | 1 << ring,
        false => row.shared_rings & !(1 << ring),
    };
    if bits != row.shared_rings {
        d.put_queue(
            id,
            Some(Arc::new(Queue {
                shared_rings: bits,
                ..Queue::clone(&row)
            })),
        );
        d.emit(Event::RingShared {
            queue: id,
            ring,
            shared,
            why: why.to_owned(),
        });
    }
    Ok(d.receipt())
}

/// Returns which tiers of backup agents keep helping an overloaded queue after its settings change. `shared` and the
/// result are bit masks of tiers. A tier is dropped if `settings` no longer activates it on overload.
pub(crate) fn still_shared(settings: &QueueSettings, shared: u8) -> u8 {
    let may_be = rings(settings).filter(|(_, opens)| matches!(opens, RingOpens::While(_)));
    may_be.fold(0, |bits, (tier, _)| bits | 1 << tier) & shared
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ids::SkillName;

    fn list(asked: &[(&str, u8)]) -> Vec<Requirement> {
        let one = |(skill, level): &(&str, u8)| Requirement {
            skill: SkillName((*skill).to_owned()),
            level: *level,
        };
        asked.iter().map(one).collect()
    }

    fn step(skill: Option<&str>, change: SkillChange) -> Relaxation {
        Relaxation {
            after_ms: 1,
            skill: skill.map(|skill| SkillName(skill.to_owned())),
            change,
        }
    }

    fn after(required: &[(&str, u8)], preferred: &[(&str, u8)], steps: &[Relaxation]) -> SkillRequest {
        let asked_preferred = list(preferred);
        let mut left = SkillRequest {
            required: list(required),
            preferred: asked_preferred.clone(),
        };
        steps.iter().for_each(|step| left.take(step, &asked_preferred));
        left
    }

    #[test]
    fn skill_level_is_not_lowered_below_one() {
        let left = after(
            &[("billing", 5), ("ja", 3)],
            &[("wine", 9)],
            &[
                step(Some("billing"), SkillChange::LowerBy(2)),
                step(None, SkillChange::LowerBy(4)),
            ],
        );
        assert_eq!(left.required, list(&[("billing", 1), ("ja", 1)]));
        assert_eq!(left.preferred, list(&[("wine", 9)]));
    }

    #[test]
    fn skill_made_preferred_keeps_its_lowered_level() {
        let left = after(
            &[("billing", 5), ("ja", 3)],
            &[("apples", 1), ("wine", 9)],
            &[
                step(Some("billing"), SkillChange::LowerBy(2)),
                step(Some("billing"), SkillChange::Prefer),
            ],
        );
        assert_eq!(left.required, list(&[("ja", 3)]));
        assert_eq!(left.preferred, list(&[("apples", 1), ("billing", 3), ("wine", 9)]));
    }

    #[test]
    fn drop_keeps_only_originally_preferred_skills() {
        let left = after(
            &[("billing", 5), ("ja", 3)],
            &[("ja", 9), ("wine", 9)],
            &[step(None, SkillChange::Prefer), step(None, SkillChange::Drop)],
        );
        assert_eq!(left.required, list(&[]));
        assert_eq!(left.preferred, list(&[("ja", 9), ("wine", 9)]));
    }
}

//! Versioned routing policies. A policy changes atomically at one log index.
//!
//! Only the current policy is stored in full. Each version records the values that it overwrote, and an older policy is
//! rebuilt by undoing later changes in reverse order. The size of a version is therefore proportional to its changes.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use super::{calendar, put, queue_settings};
use crate::command::Principal;
use crate::event::{Event, Receipt};
use crate::ids::Millis;
use crate::limits;
use crate::rejection::Rejection;
use crate::settings::{Calendar, CalendarSettings, Policy, PolicyVersion, Replaced, RoutingSettings, Rules, SlaPolicy};
use crate::state::draft::{Changes, Draft};
use crate::state::rows::tenant::{Tenant, TenantRows};
use crate::state::validate;

/// Replaces the tenant's whole routing policy.
///
/// Each skill, calendar, queue and rule is validated as if it were saved individually. References must point to items
/// in the new policy. Calendars with unchanged settings keep their computed opening times. `day_starts_ms` can be
/// omitted if the time zone is unchanged.
pub(crate) fn activate(
    d: &mut Draft<'_>,
    policy: &Policy,
    expected: Option<u64>,
    by: &Principal,
    note: &str,
) -> Result<Receipt, Rejection> {
    validate::staff(d, by)?;
    validate::length("note", note.len(), limits::REMARK_MAX_BYTES)?;
    let current = d.base().policy_version();
    if let Some(expected) = expected.filter(|expected| *expected != current) {
        return Err(Rejection::StaleVersion { expected, current });
    }
    skills(d, policy)?;
    for (id, given) in &policy.calendars {
        // An unchanged calendar keeps its computed open intervals.
        if d.calendar(*id)
            .ok()
            .is_none_or(|row| row.given.settings != given.settings)
        {
            calendar::place(d, *id, given)?;
        }
    }
    queues(d, policy)?;
    slas(d, &policy.slas)?;
    // Remove calendars after updating the queues and SLAs, so that nothing still refers to them.
    let gone: Vec<_> = d.stored().calendars.keys().copied().collect();
    for id in gone.into_iter().filter(|id| !policy.calendars.contains_key(id)) {
        calendar::remove(d, id)?;
    }
    calendar::names_differ(d)?;
    put::rules(d, &policy.rules, policy.fallback.as_ref())?;
    let now = d.routing();
    if policy.routing.day_starts_ms.is_empty() && policy.routing.time_zone == now.time_zone {
        let day_starts_ms = now.day_starts_ms.clone();
        put_routing(
            d,
            &RoutingSettings {
                day_starts_ms,
                ..policy.routing.clone()
            },
        )?;
    } else {
        put_routing(d, &policy.routing)?;
    }
    d.note(by, note);
    Ok(d.receipt())
}

fn skills(d: &mut Draft<'_>, policy: &Policy) -> Result<(), Rejection> {
    if *d.stored().skills == policy.skills {
        return Ok(());
    }
    validate::at_most("number of skills", policy.skills.len(), limits::SKILLS_MAX)?;
    for (skill, description) in &policy.skills {
        put::validate_skill_text(skill, description)?;
    }
    let gone = d
        .stored()
        .skills
        .keys()
        .filter(|skill| !policy.skills.contains_key(*skill));
    for skill in gone {
        put::skill_is_unused(d, skill)?;
    }
    d.put_skills(policy.skills.clone());
    Ok(())
}

fn queues(d: &mut Draft<'_>, policy: &Policy) -> Result<(), Rejection> {
    validate::at_most("number of queues", policy.queues.len(), limits::QUEUES_MAX)?;
    let mut names = BTreeSet::new();
    for (id, settings) in &policy.queues {
        if !names.insert(&settings.name) {
            return Err(Rejection::AlreadyExists {
                what: format!("queue `{}`", settings.name),
            });
        }
        put::queue_row(d, *id, settings);
    }
    let gone: Vec<_> = d.stored().queues.keys().copied().collect();
    for id in gone.into_iter().filter(|id| !policy.queues.contains_key(id)) {
        put::queue_is_empty(d, id)?;
        d.put_queue(id, None);
    }
    // Validate unchanged queues too, because they may refer to something that was removed.
    policy
        .queues
        .iter()
        .try_for_each(|(id, settings)| queue_settings::check(d, *id, settings))
}

fn slas(d: &mut Draft<'_>, slas: &[SlaPolicy]) -> Result<(), Rejection> {
    validate::at_most("number of SLA policies", slas.len(), limits::SLAS_MAX)?;
    let mut names = BTreeSet::new();
    for sla in slas {
        let what = format!("SLA policy `{:.64}`", sla.name);
        if let Some((_, message)) = sla.validation_error() {
            return Err(validate::invalid(&what, message));
        }
        if !names.insert(&sla.name) {
            return Err(Rejection::AlreadyExists { what });
        }
        sla.queues().try_for_each(|queue| d.queue(queue).map(drop))?;
        if let Some(calendar) = sla.calendar {
            d.calendar(calendar)?;
        }
    }
    if d.slas().policies.as_slice() != slas {
        d.slas_mut().policies = Arc::new(slas.to_vec());
    }
    Ok(())
}

pub(crate) fn put_routing(d: &mut Draft<'_>, settings: &RoutingSettings) -> Result<Receipt, Rejection> {
    validate::at_most(
        "batch_max",
        usize::from(settings.batch_max),
        usize::from(limits::BATCH_MAX),
    )?;
    validate::text("time_zone", &settings.time_zone)?;
    validate::text("zones_release", &settings.zones_release)?;
    validate::duration("fcr_window_ms", settings.fcr_window_ms)?;
    let allowed = limits::EVICT_AFTER_MIN_MS..=limits::EVICT_AFTER_MAX_MS;
    if settings.evict_after_ms != 0 && !allowed.contains(&settings.evict_after_ms) {
        return Err(validate::invalid(
            "evict_after_ms",
            "must be from one second to one hour",
        ));
    }
    days(&settings.day_starts_ms)?;
    let now = d.routing();
    let mut settings = settings.clone();
    if settings.zones_release.is_empty() {
        // The day boundaries are unchanged, so keep the time zone database release that produced them.
        if settings.time_zone == now.time_zone && settings.day_starts_ms == now.day_starts_ms {
            settings.zones_release.clone_from(&now.zones_release);
        }
    } else if without_days(&settings) != without_days(&now) {
        return Err(calendar::changed_concurrently("routing"));
    }
    if *now != settings {
        d.put_routing(settings);
    }
    Ok(d.receipt())
}

fn days(starts_ms: &[Millis]) -> Result<(), Rejection> {
    validate::at_most("number of day start times", starts_ms.len(), limits::OPEN_HOURS_MAX)?;
    if starts_ms.windows(2).any(|pair| pair[0] >= pair[1]) {
        return Err(validate::invalid(
            "day_starts_ms",
            "day start times must be in strictly ascending order",
        ));
    }
    Ok(())
}

/// Extends the list of start times of the tenant's local days, and drops the days that have ended.
///
/// `starts_ms` must begin with the last stored start time. This check detects a list that was computed for a different
/// time zone.
pub(crate) fn extend_days(d: &mut Draft<'_>, starts_ms: &[Millis]) -> Result<Receipt, Rejection> {
    days(starts_ms)?;
    let now = d.routing();
    let known = &now.day_starts_ms;
    let (Some(last), Some(first)) = (known.last(), starts_ms.first()) else {
        return Err(validate::invalid(
            "starts_ms",
            "cannot extend the day start times, because the stored list or the new list is empty",
        ));
    };
    if last != first {
        let why =
            format!("the new day start times must begin with the last stored one, {last}, but begins with {first}");
        return Err(validate::invalid("starts_ms", why));
    }
    let today = known.iter().rposition(|start| *start <= d.at_ms).unwrap_or(0);
    let mut all = known[today..].to_vec();
    all.extend(&starts_ms[1..]);
    days(&all)?;
    if all != *known {
        d.put_routing(RoutingSettings {
            day_starts_ms: all,
            ..RoutingSettings::clone(&now)
        });
    }
    Ok(d.receipt())
}

/// Records a new policy version if the current command changed any part of the policy.
pub(crate) fn note_version(d: &mut Draft<'_>) {
    let replaced = replaced(d.stored(), &d.changes);
    if replaced == Replaced::default() {
        return;
    }
    let versions = &d.stored().policies;
    let version = d.stored().version_after(d.base().policy_version(), d.at_ms);
    let oldest = (versions.len() + 1).saturating_sub(limits::RETAINED_POLICY_VERSIONS);
    let (by, note) = match d.policy_note.take() {
        Some((by, note)) => (Some(by), note),
        None => (d.by().cloned(), String::new()),
    };
    let new = PolicyVersion {
        version,
        index: d.index,
        at_ms: d.at_ms,
        by,
        note,
        replaced: Arc::new(replaced),
    };
    d.changes.policies = Some(Arc::new(versions[oldest..].iter().cloned().chain([new]).collect()));
    d.emit(Event::PolicyActivated { version });
}

/// Returns the previous values of the routing policy settings that `changes` overwrites. The result is empty if the
/// policy is unchanged.
fn replaced(stored: &TenantRows, changes: &Changes) -> Replaced {
    let mut replaced = Replaced::default();
    if let Some(after) = &changes.skills {
        let before = &*stored.skills;
        let gone = before.iter().filter(|(skill, text)| after.get(*skill) != Some(text));
        replaced.skills = gone.map(|(skill, text)| (skill.clone(), Some(text.clone()))).collect();
        let new = after.keys().filter(|skill| !before.contains_key(*skill));
        replaced.skills.extend(new.map(|skill| (skill.clone(), None)));
    }
    for (id, after) in &changes.queues {
        let (before, after) = (
            stored.queues.get(id).map(|row| &row.settings),
            after.as_ref().map(|row| &row.settings),
        );
        let same = match (before, after) {
            (Some(before), Some(after)) => Arc::ptr_eq(before, after) || before == after,
            (before, after) => before.is_none() && after.is_none(),
        };
        if !same {
            replaced.queues.insert(*id, before.cloned());
        }
    }
    if changes.rules.as_ref().is_some_and(|after| *after != stored.rules) {
        replaced.rules = Some(stored.rules.clone());
    }
    if (changes.slas.as_ref()).is_some_and(|after| !Arc::ptr_eq(&after.policies, &stored.slas.policies)) {
        replaced.slas = Some(stored.slas.policies.clone());
    }
    for (id, after) in &changes.calendars {
        let before = stored.calendars.get(id).map(|row| &row.given.settings);
        if before != after.as_ref().map(|row| &row.given.settings) {
            replaced.calendars.insert(*id, before.cloned());
        }
    }
    if let Some(after) = &changes.routing {
        let (before, after) = (without_days(&stored.routing), without_days(after));
        replaced.routing = (before != after).then_some(before);
    }
    replaced
}

fn without_days(settings: &RoutingSettings) -> RoutingSettings {
    RoutingSettings {
        time_zone: settings.time_zone.clone(),
        day_starts_ms: Vec::new(),
        zones_release: String::new(),
        ..*settings
    }
}

impl Tenant {
    /// Returns the retained versions of the routing policy, oldest first.
    pub fn policies(&self) -> &[PolicyVersion] {
        &self.stored.policies
    }

    /// Returns the active routing policy: the tenant's skills, queues, rules, calendars and routing settings.
    pub fn policy(&self) -> Policy {
        in_force(&self.stored)
    }

    /// Returns the version number of the active routing policy, or 0 if no policy has been configured.
    pub fn policy_version(&self) -> u64 {
        self.stored.policies.last().map_or(0, |last| last.version)
    }

    /// Reconstructs the routing policy as of `version`, or returns `None` if that version is not in
    /// [`Tenant::policies`].
    ///
    /// Calendars that have changed since that version are returned with their settings but without computed open
    /// intervals.
    pub fn policy_of(&self, version: u64) -> Option<Policy> {
        of_version(&self.stored, version)
    }
}

/// Assembles the tenant's active routing policy from its stored skills, queues, rules, calendars and settings.
fn in_force(stored: &TenantRows) -> Policy {
    Policy {
        skills: BTreeMap::clone(&stored.skills),
        queues: stored
            .queues
            .iter()
            .map(|(id, row)| (*id, (*row.settings).clone()))
            .collect(),
        rules: stored.rules.rules.clone(),
        fallback: stored.rules.fallback.clone(),
        slas: stored.slas.policies.to_vec(),
        calendars: stored
            .calendars
            .iter()
            .map(|(id, row)| (*id, row.given.clone()))
            .collect(),
        routing: RoutingSettings::clone(&stored.routing),
    }
}

fn of_version(stored: &TenantRows, version: u64) -> Option<Policy> {
    stored.policies.iter().find(|one| one.version == version)?;
    let mut policy = in_force(stored);
    for later in stored.policies.iter().rev().take_while(|one| one.version > version) {
        undo_version(&mut policy, &later.replaced);
    }
    Some(policy)
}

fn undo_version(policy: &mut Policy, replaced: &Replaced) {
    fn put<K: Ord + Clone, V>(map: &mut BTreeMap<K, V>, key: &K, before: Option<V>) {
        match before {
            Some(before) => _ = map.insert(key.clone(), before),
            None => _ = map.remove(key),
        }
    }
    for (skill, before) in &replaced.skills {
        put(&mut policy.skills, skill, before.clone());
    }
    for (id, before) in &replaced.queues {
        put(
            &mut policy.queues,
            id,
            before.as_ref().map(|settings| (**settings).clone()),
        );
    }
    if let Some(Rules { rules, fallback }) = replaced.rules.as_deref() {
        (policy.rules, policy.fallback) = (rules.clone(), fallback.clone());
    }
    if let Some(before) = &replaced.slas {
        policy.slas = before.to_vec();
    }
    for (id, before) in &replaced.calendars {
        let unmade = |settings: &CalendarSettings| Calendar {
            settings: settings.clone(),
            ..Calendar::default()
        };
        put(&mut policy.calendars, id, before.as_ref().map(unmade));
    }
    if let Some(before) = &replaced.routing {
        let same_zone = before.time_zone == policy.routing.time_zone;
        let now = std::mem::take(&mut policy.routing);
        policy.routing = before.clone();
        if same_zone {
            (policy.routing.day_starts_ms, policy.routing.zones_release) = (now.day_starts_ms, now.zones_release);
        }
    }
}

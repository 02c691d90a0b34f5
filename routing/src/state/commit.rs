//! Commits a command's changes to its tenant.
//!
//! Each changed row is compared with its previous version. Index updates, timer events and the queue manager's view
//! events are all derived from this comparison, at most once per command, so command handlers cannot forget them.

use std::sync::Arc;

use super::conversation::eviction::Residency;
use super::conversation::response;
use super::draft::Changes;
use super::platform::mentions;
use super::report;
use super::rows::agent::Agent;
use super::rows::change_log::Change;
use super::rows::conversation::Conversation;
use super::rows::queue::Queue;
use super::rows::tenant::Tenant;
use crate::command::{Due, Timer};
use crate::event::{ConversationChange, ConversationView, Event};
use crate::ids::{AgentId, ConversationId, Millis, QueueId};
use crate::platform::contacts::ContactUpdate;
use crate::platform::out_of_office;
use crate::platform::records::MARKS_COLLECTION;
use crate::settings::resources::BLOCKLIST_KIND;
use crate::view::QueueRates;

impl Tenant {
    /// Applies `changes` to the tenant and returns the resulting events. The events that the command emitted come
    /// first, in their original order, followed by those derived from the changed rows.
    pub(crate) fn commit(&mut self, mut changes: Changes) -> Vec<Event> {
        let mut events = std::mem::take(&mut changes.events);
        self.commit_settings_version(&changes);
        if let Some(quotas) = changes.quotas {
            self.stored.quotas = quotas;
        }
        for item in events.iter().filter_map(|event| {
            if let Event::Agent(item) = event {
                Some(item)
            } else {
                None
            }
        }) {
            self.stored
                .streams
                .change(item.agent, |stream| stream.push(item.clone()));
        }
        let mut view_events = ViewEvents::default();
        let (mut admit_deferred, fired) = (self.admission_timers(), changes.admit_deferred);
        let quarter_hour = self.stored.report.timer();
        report::fold(&mut self.stored, &mut changes, &mut events);
        view_events.timers(quarter_hour.as_slice(), self.stored.report.timer().as_slice());
        for (id, after) in changes.queues {
            let shared = |row: Option<&Arc<Queue>>| row.map_or(0, |row| row.shared_rings);
            let (before, now) = (shared(self.stored.queues.get(&id)), shared(after.as_ref()));
            self.stored.record_shared_rings(id, before, now, changes.at_ms);
            if after.is_none() {
                self.stored.remove_queue_state(id);
            }
            self.commit_queue(id, after, &mut view_events);
        }
        if let Some(turn) = changes.turn {
            self.stored.record_turn(turn);
        }
        if let Some(pace) = changes.outbound {
            self.note_pace(pace);
        }
        if let Some(routing) = changes.routing {
            view_events.changed.push(Event::Routing(routing.clone()));
            self.stored.routing = routing;
        }
        for (id, mut after) in changes.conversations {
            if let Some(row) = &mut after {
                response::compact(row, changes.at_ms);
            }
            self.commit_conversation(id, after, &mut events, &mut view_events);
        }
        if let Some(residency) = changes.residency {
            self.commit_residency(residency, changes.at_ms, &mut view_events);
        }
        for (id, after) in changes.agents {
            self.commit_agent(id, after, &mut view_events);
        }
        self.record_contact_changes(&events);
        if changes.imports.is_some() || !changes.keys.is_empty() {
            self.record_change(Change::History);
        }
        self.commit_emails(changes.emails, changes.at_ms);
        self.commit_reply_counts(changes.reply_counts, changes.at_ms);
        self.stored.arrivals = changes.arrivals;
        self.stored.last_number = changes.last_number;
        replace(&mut self.stored.imports, changes.imports);
        replace(
            &mut self.stored.responses_since_ms,
            changes.responses_since_ms.map(Some),
        );
        replace(&mut self.stored.report.repeats, changes.repeats);
        replace(&mut self.stored.name, changes.name);
        replace(&mut self.stored.skills, changes.skills);
        replace(&mut self.stored.rules, changes.rules);
        if let Some(slas) = changes.slas {
            view_events.timers(self.stored.slas.timer().as_slice(), slas.timer().as_slice());
            self.stored.slas = slas;
        }
        for (id, row) in changes.calendars {
            let before = self.stored.calendars.get(&id).and_then(|row| row.timer(id));
            let after = row.as_ref().and_then(|row| row.timer(id));
            view_events.timers(before.as_slice(), after.as_slice());
            match row {
                Some(row) => _ = self.stored.calendars.insert(id, row),
                None => _ = self.stored.calendars.remove(&id),
            }
        }
        if !changes.resources.is_empty() {
            self.stored.resources_version = self.stored.version_after(self.stored.resources_version, changes.at_ms);
        }
        for (id, row) in changes.resources {
            match row {
                Some(row) => _ = self.stored.resources.put(id, row),
                None => _ = self.stored.resources.remove(&id),
            }
        }
        if let Some((id, slot, checkpoint)) = changes.checkpoint
            && let Some(row) = self.stored.resources.get_mut(&id)
        {
            row.checkpoints[slot as usize] = checkpoint;
        }
        if let Some(records) = changes.records {
            let ids = records.heads.keys().filter(|id| id.is_of_conversation());
            for conversation in ids.filter_map(|id| id.key.parse().ok()) {
                self.record_change(Change::RecordOf(conversation));
            }
            let marks = records.heads.keys().filter(|id| id.collection == MARKS_COLLECTION);
            for agent in marks.filter_map(|id| id.key.split_once('/')?.0.parse().ok()) {
                self.record_change(Change::ViewsOf(agent));
            }
            self.stored.records.commit(*records);
        }
        for id in changes.deleted_files {
            let deleted = Arc::make_mut(&mut self.stored.deleted_files);
            if deleted.len() >= crate::limits::DELETED_FILES_MAX {
                deleted.pop_front();
            }
            deleted.push_back(id);
        }
        for (id, upload) in changes.uploads {
            // A new upload may reuse the ID of a deleted file.
            if upload.as_ref().is_some_and(|upload| upload.received == 0) && self.stored.deleted_files.contains(&id) {
                Arc::make_mut(&mut self.stored.deleted_files).retain(|other| *other != id);
            }
            let uploads = Arc::make_mut(&mut self.stored.uploads);
            match upload {
                Some(upload) => _ = uploads.insert(id, upload),
                None => _ = uploads.remove(&id),
            }
        }
        if let Some(bytes) = changes.files_bytes {
            self.stored.files_bytes = bytes;
        }
        if let Some(bytes) = changes.visitor_files_bytes {
            self.stored.visitor_files_bytes = bytes;
        }
        self.update_holds(changes.hold, &events, changes.at_ms);
        self.spread_holds(&events, changes.version);
        if let Some((add, remove)) = changes.archive {
            self.update_archive(add, &remove);
        }
        for change in changes.keys {
            self.stored.change_keys(change);
        }
        if let Some((agent, id, saved)) = changes.saved_view {
            self.commit_saved_view(agent, id, saved);
            self.record_change(Change::ViewsOf(agent));
        }
        for change in changes.mentions {
            self.change_mentions(change);
        }
        replace(&mut self.stored.policies, changes.policies);
        if let Some(keys) = changes.forget {
            self.expire_windows(&keys, &mut view_events);
        }
        if fired {
            // The queue manager drops a timer once it has fired, so set it again if conversations still await
            // admission.
            view_events.timers(&std::mem::take(&mut admit_deferred), &[]);
        }
        view_events.timers(&admit_deferred, &self.admission_timers());
        view_events.append_to(&mut events);
        if let Some(change) = changes.automation {
            self.commit_automation(change, &events, changes.at_ms);
        }
        events
    }

    fn commit_settings_version(&mut self, changes: &Changes) {
        let stored = &mut self.stored;
        let is_shared_view = changes.saved_view.as_ref().is_some_and(|(_, id, saved)| {
            saved.as_ref().is_some_and(|saved| saved.shared) || stored.saved_views.get(&(None, *id)).is_some()
        });
        // Agents change the block list whenever they report spam, and clients keep no copy of it.
        if changes.resources.iter().any(|(id, _)| id.kind != BLOCKLIST_KIND)
            || changes.name.as_ref().is_some_and(|name| *name != stored.name)
            || changes.policies.is_some()
            || is_shared_view
        {
            stored.settings_version.change_configuration(changes.at_ms);
        }
        let is_same = |a: &Agent, b: &Agent| {
            a.disabled == b.disabled && (Arc::ptr_eq(&a.settings, &b.settings) || a.settings == b.settings)
        };
        let mut records = changes.records.iter().flat_map(|records| records.heads.keys());
        let mut agents = changes.agents.iter();
        if records.any(|id| id.collection == out_of_office::COLLECTION)
            || agents.any(|(id, after)| {
                !stored
                    .agents
                    .get(id)
                    .zip(after.as_ref())
                    .is_some_and(|(a, b)| is_same(a, b))
            })
        {
            stored.settings_version.change_members(changes.at_ms);
        }
    }

    fn record_contact_changes(&mut self, events: &[Event]) {
        for event in events {
            let (Event::Customer(record) | Event::ContactImported(record)) = event else {
                continue;
            };
            let merged = match &record.update {
                ContactUpdate::Feedback(feedback) => {
                    self.record_change(Change::FeedbackOn(feedback.conversation));
                    continue;
                }
                ContactUpdate::Merge { other, .. } => Some(other),
                ContactUpdate::Fields(_) | ContactUpdate::Address { .. } => None,
            };
            for customer in [&record.customer].into_iter().chain(merged) {
                let number = self.stored.keys.customer(customer);
                self.record_change(Change::Contact(number));
            }
        }
    }

    fn commit_queue(&mut self, id: QueueId, after: Option<Arc<Queue>>, view_events: &mut ViewEvents) {
        let before = self.stored.queues.get(&id).cloned();
        self.index.queue(id, before.as_deref(), after.as_deref());
        match after {
            Some(row) => {
                let view = row.view(id);
                if before.as_ref().is_none_or(|before| before.view(id) != view) {
                    view_events.changed.push(Event::Queue(view));
                }
                let rates = before.map_or(
                    QueueRates {
                        queue: id,
                        ..QueueRates::default()
                    },
                    |before| before.rates,
                );
                if rates != row.rates {
                    view_events.changed.push(Event::Rates(row.rates));
                }
                self.stored.queues.insert(id, row);
            }
            None => {
                if self.stored.queues.remove(&id).is_some() {
                    view_events.ended.push(Event::QueueEnded { queue: id });
                }
            }
        }
    }

    fn commit_conversation(
        &mut self,
        id: ConversationId,
        mut after: Option<Arc<Conversation>>,
        events: &mut Vec<Event>,
        view_events: &mut ViewEvents,
    ) {
        if let Some(row) = after.as_mut().and_then(Arc::get_mut) {
            row.shrink(&self.index.needs);
        }
        let before = match &after {
            Some(row) => self.stored.conversations.put(id, row.clone()),
            None => self.stored.conversations.remove(&id),
        };
        self.record_change(Change::Conversation(id));
        let (before, after) = (before.as_deref(), after.as_deref());
        self.index.conversation(before, after);
        if before.map(|row| (&row.alarms, row.epoch)) != after.map(|row| (&row.alarms, row.epoch)) {
            let timers =
                |row: Option<&Conversation>| row.map(|row| row.timers().collect::<Vec<_>>()).unwrap_or_default();
            view_events.timers(&timers(before), &timers(after));
        }
        let was = before.and_then(Conversation::demand);
        match after.and_then(Conversation::demand) {
            Some(demand) if was.as_ref() != Some(&demand) => view_events.changed.push(Event::Demand(demand)),
            None if was.is_some() => view_events.changed.push(Event::DemandEnded { conversation: id }),
            _ => {}
        }
        if let Some(row) = after {
            emit_update(before, row, events);
        }
    }

    fn commit_residency(&mut self, residency: Residency, at_ms: Millis, view_events: &mut ViewEvents) {
        match residency {
            Residency::Evicted {
                conversation,
                tombstone,
                windows,
            } => {
                for key in &windows {
                    self.stored.windows.remove(key);
                }
                if let Some(tombstone) = tombstone {
                    self.stored.tombstones.insert(conversation, tombstone, at_ms);
                }
            }
            Residency::Restored { row, windows } => {
                if !windows.is_empty() && self.stored.expire_at_ms.is_none() {
                    self.stored.expire_at_ms = Some(super::idempotency::expire_at_ms(at_ms));
                    view_events.timers(
                        &[],
                        super::idempotency::expiry_timer(self.stored.expire_at_ms).as_slice(),
                    );
                }
                for (key, window) in windows {
                    self.stored.windows.put(key, Arc::new(window));
                }
                self.stored.tombstones.remove(row.id);
                self.index.conversation(None, Some(&*row));
                view_events.timers(&[], &row.timers().collect::<Vec<_>>());
                self.record_change(Change::Conversation(row.id));
                self.stored.conversations.put(row.id, row);
            }
        }
    }

    fn commit_agent(&mut self, id: AgentId, after: Option<Arc<Agent>>, view_events: &mut ViewEvents) {
        let before = match &after {
            Some(row) => self.stored.agents.put(id, row.clone()),
            None => self.stored.agents.remove(&id),
        };
        self.index.agent(id, before.as_deref(), after.as_deref());
        let timer = |row: Option<&Agent>| row.and_then(|row| row.lease_timer(id));
        view_events.timers(timer(before.as_deref()).as_slice(), timer(after.as_deref()).as_slice());
        match after {
            Some(row) => {
                if before.is_none_or(|before| row.supply_changed(&before)) {
                    view_events.changed.push(Event::Supply(row.supply(id)));
                }
            }
            None => {
                self.stored.streams.remove(&id);
                self.remove_personal_views(id);
                if !self.mentions(id).is_empty() {
                    self.change_mentions(mentions::Change::Seen(id, u64::MAX));
                }
                if before.is_some() {
                    view_events.ended.push(Event::SupplyEnded { agent: id });
                }
            }
        }
    }

    fn expire_windows(&mut self, keys: &[super::idempotency::WindowKey], view_events: &mut ViewEvents) {
        for key in keys {
            self.stored.windows.remove(key);
        }
        let before = super::idempotency::expiry_timer(self.stored.expire_at_ms);
        let oldest = self.stored.windows.iter().map(|(_, window)| window.last_used_ms).min();
        self.stored.expire_at_ms = oldest.map(super::idempotency::expire_at_ms);
        view_events.timers(
            before.as_slice(),
            super::idempotency::expiry_timer(self.stored.expire_at_ms).as_slice(),
        );
    }
}

/// The events that keep the queue manager's copy of the routing data up to date after a command. Updates are emitted
/// first, then removals, then timer changes.
#[derive(Default)]
struct ViewEvents {
    /// The events for added or updated items, in this order: queues, routing settings, conversations, agents.
    changed: Vec<Event>,
    ended: Vec<Event>,
    timers: Vec<Event>,
}

impl ViewEvents {
    fn timers(&mut self, before: &[Due], after: &[Due]) {
        emit_timer_changes(before, after, &mut self.timers);
    }

    fn append_to(self, events: &mut Vec<Event>) {
        for mut part in [self.changed, self.ended, self.timers] {
            events.append(&mut part);
        }
    }
}

/// Emits a conversation's view if clients display a change, and then `Updated` if the view changed in a way that the
/// command's transcript entries do not report.
fn emit_update(before: Option<&Conversation>, after: &Conversation, events: &mut Vec<Event>) {
    let id = after.id;
    let is_start = |event: &Event| matches!(event, Event::Started { conversation, .. } if *conversation == id);
    if before.is_none() && !events.iter().any(is_start) {
        // The conversation was only restored to memory.
        events.push(Event::Conversation(Box::new(after.view())));
        return;
    }
    let (old, new) = (before.map(Conversation::view), after.view());
    let mut changes = ConversationChange::between(old.as_ref(), &new);
    let is_other =
        |old: ConversationView| old.last_seq == new.last_seq && ConversationChange::any_between(old, new.clone());
    if changes.is_empty() && old.is_some_and(is_other) {
        changes.push(ConversationChange::Other);
    }
    if before.is_none_or(|before| after.shows_change(before)) {
        events.push(Event::Conversation(Box::new(new)));
    }
    if !changes.is_empty() {
        events.push(Event::Updated {
            conversation: id,
            changes,
        });
    }
}

/// Emits `TimerCleared` for each removed timer, and `TimerSet` for each new or rescheduled timer.
pub(super) fn emit_timer_changes(before: &[Due], after: &[Due], events: &mut Vec<Event>) {
    let stays = |timer: Timer| after.iter().any(|due| due.timer == timer);
    for due in before.iter().filter(|due| !stays(due.timer)) {
        events.push(Event::TimerCleared { timer: due.timer });
    }
    for due in after.iter().filter(|due| !before.contains(due)) {
        events.push(Event::TimerSet(*due));
    }
}

fn replace<T>(row: &mut T, by: Option<T>) {
    if let Some(by) = by {
        *row = by;
    }
}

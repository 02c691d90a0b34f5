//! Conversation numbers and versions, which count up by one and skip ahead after a restore, a recovery or a site failover.
//!
//! Each node is restored separately, and all must reach the same state, so a restore cannot read a clock. The same backup
//! can also be restored twice. The restore therefore only marks each tenant, and the next conversation takes its number
//! from the log's time: the milliseconds since [`CLOCK_ORIGIN_MS`]. That exceeds every number on any other timeline, unless
//! the tenant has averaged more than 1,000 new conversations per second since an earlier restore.
//!
//! A shorter jump, from the restored number, is not safe. A restore cannot know how far other restores have jumped.
//!
//! Clients hold the versions of resources, records and the routing policy, and send them back as conditions. Several
//! counters issue these, so one mark serves them all and is never cleared: each later version comes from the clock.

use crate::ids::Millis;

/// The log version that introduced the timelines of restores.
pub const TIMELINES_SINCE: u16 = 2;

/// The start of 2026 in Unix milliseconds. Numbers that come from the clock count from here, which keeps them short.
pub const CLOCK_ORIGIN_MS: Millis = 1_767_225_600_000;
/// The bit of a tenant's `last_number` that says that later numbers may have been issued and lost.
pub(super) const NUMBERS_LOST: u64 = 1 << 63;
/// The bit of a snapshot's `resources_version` that stores a tenant's `has_lost_versions`.
pub(super) const VERSIONS_LOST: u64 = 1 << 63;

/// Returns the number of a conversation that starts at `at_ms`, given the tenant's `last_number`.
pub(super) fn number_after(last_number: u64, at_ms: Millis) -> u64 {
    match last_number & NUMBERS_LOST {
        0 => last_number + 1,
        _ => ((last_number ^ NUMBERS_LOST) + 1).max(at_ms.saturating_sub(CLOCK_ORIGIN_MS)),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::command::{COMMAND_SCHEMA, Command, Envelope, Principal};
    use crate::ids::{QueueId, TenantId};
    use crate::platform::records::{RecordId, RecordWrite};
    use crate::settings::QueueSettings;
    use crate::settings::resources::{ResourceChange, ResourceContent, ResourceId};
    use crate::state::State;

    const TENANT: TenantId = TenantId(1);

    /// Applies `command` at `since_ms` after [`CLOCK_ORIGIN_MS`], and returns the receipt's `seq`.
    fn apply(state: &mut State, since_ms: Millis, command: Command) -> Option<u64> {
        let envelope = Envelope {
            schema: COMMAND_SCHEMA,
            tenant: TENANT,
            key: None,
            command,
        };
        let receipt = state.apply(
            state.index() + 1,
            CLOCK_ORIGIN_MS + since_ms,
            &envelope,
            &mut Vec::new(),
        );
        receipt.unwrap().seq
    }

    /// Changes a resource, a record and the routing policy, and returns their versions.
    fn change_all(state: &mut State, since_ms: Millis) -> [u64; 3] {
        let name = format!("name{}", state.index());
        let change = ResourceChange {
            resource: ResourceId {
                kind: "canned_response".to_owned(),
                name: name.clone(),
            },
            expected: None,
            content: Some(ResourceContent {
                body: "{}".into(),
                needs: Vec::new(),
            }),
        };
        let (changes, by, note) = (vec![change], Principal::Admin("root".to_owned()), String::new());
        let resource = apply(state, since_ms, Command::ChangeResources { changes, by, note });
        let id = RecordId {
            collection: "drafts".to_owned(),
            key: name.clone(),
        };
        let write = RecordWrite {
            changes: vec![(id, None)],
            ..RecordWrite::default()
        };
        let record = apply(state, since_ms, Command::WriteRecords(Box::new(write)));
        let (queue, settings) = (QueueId(state.index().into()), QueueSettings::named(&name));
        apply(state, since_ms, Command::PutQueue { queue, settings });
        [
            resource.unwrap(),
            record.unwrap(),
            state.tenant(TENANT).unwrap().policy_version(),
        ]
    }

    fn copy(state: &State) -> State {
        let mut snapshot = Vec::new();
        state.capture().write(&mut snapshot).unwrap();
        State::read(&mut snapshot.as_slice()).unwrap()
    }

    #[test]
    fn a_restore_reuses_no_version() {
        let mut state = State::new();
        apply(
            &mut state,
            1_000,
            Command::PutTenant {
                name: "acme".to_owned(),
            },
        );
        let kept = change_all(&mut state, 1_000);
        let mut restored = copy(&state);
        assert_eq!(change_all(&mut state, 2_000), kept.map(|version| version + 1));

        restored.begin_timeline(CLOCK_ORIGIN_MS + 1_001);
        for since_ms in [3_000, 4_000] {
            let mut state = copy(&restored);
            assert_eq!(change_all(&mut state, since_ms), [since_ms; 3]);
            assert_eq!(change_all(&mut state, since_ms), [since_ms + 1; 3]);
        }
    }

    #[test]
    fn numbers_skip_to_the_clock_once_and_never_go_back() {
        let now_ms = CLOCK_ORIGIN_MS + 5_000;
        assert_eq!(number_after(7, now_ms), 8);
        let first = number_after(7 | NUMBERS_LOST, now_ms);
        assert_eq!((first, number_after(first, now_ms + 900)), (5_000, 5_001));
        assert_eq!(number_after(9_000 | NUMBERS_LOST, now_ms), 9_001);
    }
}

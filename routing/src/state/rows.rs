//! The data that the state holds: rows, their indexes, and the containers that store them.

pub(super) mod agent;
pub(super) mod automation;
pub(super) mod change_log;
pub(super) mod conversation;
pub(super) mod email_tables;
pub(super) mod index;
pub(super) mod interned;
pub(super) mod invariants;
pub(super) mod queue;
pub(super) mod records;
pub(super) mod settings_version;
pub(super) mod sla;
pub(super) mod sparse_box;
pub(super) mod tenant;
pub(super) mod tombstones;

//! Commands that change a tenant's configuration, and their effects on waiting conversations.

pub(super) mod business_hours;
pub(super) mod calendar;
pub(super) mod policy;
pub(super) mod put;
pub(super) mod queue_settings;
pub(super) mod references;
pub(super) mod translations;

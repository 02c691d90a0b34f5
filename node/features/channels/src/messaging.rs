//! The management of accounts on messaging services: their health, their message templates and the setup API.

pub(crate) mod health;
pub(crate) mod renewal;
pub(crate) mod setup;
pub(crate) mod state;
pub(crate) mod templates;

//! Calibrations, in which several reviewers score one conversation without seeing each other's answers.

mod model;
mod routes;

pub(crate) use self::routes::{CALIBRATIONS, router};

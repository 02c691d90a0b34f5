//! Weekly schedules. Planners edit a draft, and publishing copies its shifts to where agents see them.

pub(crate) mod draft;
mod edit;
mod generate;
mod publish;
mod reassignment;
mod view;

pub(crate) use self::draft::Schedule;
pub(crate) use self::edit::ScheduleEdit;
pub(crate) use self::generate::ScheduleRequest;
pub(crate) use self::publish::{PublishScheduleRequest, unpublish};
pub(crate) use self::reassignment::reassign;
pub(crate) use self::view::ScheduleView;

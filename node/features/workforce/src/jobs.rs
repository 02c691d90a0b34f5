//! Long computations, which run on the leader of the tenant's shard.
//!
//! A job is a replicated record. The leader claims it, reports progress and stores the result, each by compare-and-set
//! on that record. A cancellation or a new leader's claim therefore fences off the attempt that was running, and a
//! result is stored at most once. A new leader starts an unfinished job from the beginning.

pub(crate) mod attempt;
pub(crate) mod queue;
mod runner;
mod task;

pub(crate) use self::queue::PlanningJob;
pub(crate) use self::runner::JobRunner;
pub(crate) use self::task::Task;

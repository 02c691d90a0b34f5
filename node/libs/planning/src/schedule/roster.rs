//! The optimizer behind [`solve`](super::solve), on a model without clocks or time zones.
//!
//! A roster has one *line* per employee: a shift or a day off for each day. All hard rules concern a single line, and
//! only the cost of coverage couples the lines. The search therefore never leaves the feasible region:
//!
//! 1. The cheapest line at given prices is a resource-constrained shortest path (Irnich and Desaulniers, 2005).
//! 2. Column generation combines such lines into a fractional roster, and diving rounds it (Sadykov et al., "Primal
//!    heuristics for branch and price", 2019; for rosters, Burke and Curtois, 2014).
//! 3. Large neighborhood search (Shaw, 1998) repeats step 2 for some of the employees and days.

mod dive;
mod graph;
mod model;
mod path;
mod pricing;
mod search;
#[cfg(test)]
mod tests;

pub use model::{Assignment, BreakWindow, Cell, Choice, Day, Employee, Lane, Limits, Line, RosterModel};
pub(super) use pricing::is_feasible;
pub use search::{RosterError, optimize};

//! Replication from outside. One program, because each costs a build of the Raft library's generic code; `known_bugs` and
//! `links` are alone, because their switches and their randomness are the process's.

mod failover;
mod power_cut;
mod seeds;
mod simulation;
mod three_nodes;

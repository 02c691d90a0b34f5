//! Tests of the routes over routing's real state, in one process, without a cluster.

mod admin;
mod audit;
pub(crate) mod authorisation;
mod bad_input;
mod beside;
mod company;
mod customers;
mod document;
mod documents;
mod feed;
mod feedback;
mod files;
mod files_elsewhere;
mod forgetting;
mod help;
mod life;
mod mentions;
mod parts;
mod policy;
pub(crate) mod rig;
mod search;
mod stranded;
mod tags;
mod telephone;
mod webhooks;
mod widget;

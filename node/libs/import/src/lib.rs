//! Reads the data of other help desks and converts it for kaiwa's import API.
//!
//! A reader in [`sources`] yields [`record`]s that do not depend on the product. [`convert`] adapts them to kaiwa's
//! limits, with the queues and agents of a [`mapping`]. Sending them to a cluster is left to `kaiwa import`.
//!
//! The IDs of imported conversations and files are hashes, which makes every request repeatable. `kaiwa import`
//! (`node/src/cli/import/pipeline.rs`) gets a conversation's ID from a dry run, uploads its files, and then sends it.
//! The import service in the `api` crate stores each conversation once.

pub mod convert;
pub mod mapping;
pub mod record;
pub mod sources;

//! Reads the data of other help desks and converts it for kaiwa's import API.
//!
//! A reader in [`sources`] yields [`record`]s that do not depend on the product. [`convert`] adapts them to kaiwa's
//! limits, with the queues and agents of a [`mapping`]. Sending them to a cluster is left to `kaiwa import`.

pub mod convert;
pub mod mapping;
pub mod record;
pub mod sources;

//! Tests of the routes and the sampler on an in-memory node.

mod access;
mod calibrations;
mod fixture;
mod privacy;
mod reviews;
mod sampling;

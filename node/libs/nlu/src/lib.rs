//! Language understanding: embeddings, ranking, intents, replies, dates and numbers.

pub mod choice;
pub mod clustering;
pub mod date;
pub mod handoff;
pub mod language;
mod lexicon;
pub mod model;
pub mod normalize;
pub mod number;
pub mod ranking;
pub mod reply;
pub mod terms;
pub mod vector;

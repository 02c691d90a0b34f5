//! The knowledge base: articles, retrieval and the public help center.
//!
//! A published article is an `article` resource, and each node keeps a [`catalog`] of them in memory. Drafts are records
//! that only editors read, so no search, bot or public page can show one. Markdown files are imported by the web
//! application, through the editing routes.
//!
//! ```
//! assert_eq!(knowledge::markdown::summary("Returns are **free**.", 80), "Returns are free.");
//! ```
//!
//! # The help center
//!
//! Images, views and votes are also records. A node compares the versions of its articles with the state at most every five
//! seconds, and reads only the changed ones (`catalog.rs`). The help center renders from that copy on blocking threads.
//! It shares the application's origin, so `markdown.rs` must never pass raw HTML through.
//!
//! # Search
//!
//! Each node also derives a search index from that copy: BM25 postings, and one 8-bit vector per sentence if an
//! embedding model is configured. `node/libs/nlu/src/ranking.rs` scans the articles' centroids, so there is no
//! approximate index to maintain. Vectors are cached on disk by the hash of their text, and are neither replicated nor
//! backed up. Inference and ranking run on a low-priority pool from the `runtime` crate. Only their outcome, such as a
//! bot's reply or an intent label, enters the log.

mod anonymous_texts;
pub mod catalog;
mod drafts;
mod editing;
pub mod embeddings;
mod failed_searches;
mod feature;
mod help_center;
mod images;
pub mod intents;
mod listing;
pub mod markdown;
mod reading;
mod reasons;
pub mod retrieval;
mod search_settings;
mod site;
mod suggestions;
#[cfg(test)]
mod tests;
mod views;
pub mod votes;

pub use feature::KnowledgeFeature;
pub use site::article_url;

//! The knowledge base: articles, retrieval and the public help center.
//!
//! A published article is an `article` resource, and each node keeps a [`catalog`] of them in memory. Drafts are records
//! that only the editing routes read, so no search, bot or page can show one. Markdown files are imported by the web
//! application, through those routes.
//!
//! ```
//! assert_eq!(knowledge::markdown::summary("Returns are **free**.", 80), "Returns are free.");
//! ```

pub mod catalog;
mod drafts;
mod editing;
pub mod embeddings;
mod feature;
mod help_center;
mod images;
pub mod intents;
mod listing;
pub mod markdown;
mod reading;
pub mod retrieval;
mod search_settings;
mod site;
#[cfg(test)]
mod tests;
pub mod votes;

pub use feature::KnowledgeFeature;
pub use site::article_url;

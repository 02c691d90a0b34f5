//! The `[embeddings]` settings.

use std::path::PathBuf;

use super::Secret;

/// The `[embeddings]` settings, which select the model for semantic search.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct EmbeddingSettings {
    /// A Hugging Face repository, a directory, or the name of a model at `url`. `None` disables embeddings.
    pub model: Option<String>,
    /// The directory for downloaded models, or `None` for `models/` in the data directory.
    pub download_dir: Option<PathBuf>,
    /// The number of low-priority threads that run the model and rank articles.
    pub threads: u64,
    /// The base URL of an OpenAI-compatible API, or `None` to run the model in process.
    pub url: Option<String>,
    /// The bearer token for `url`.
    pub api_key: Option<Secret>,
    /// How long a search waits for the embedding of its question, in milliseconds.
    pub timeout_ms: u64,
}

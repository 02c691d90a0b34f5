//! The metrics of the embedding model and of article search.

use std::time::Duration;

use metrics::{counter, gauge, histogram};

/// Sets whether the configured embedding model works.
pub fn model_up(is_up: bool) {
    gauge!("kaiwa_embedding_model_up").set(f64::from(u8::from(is_up)));
}

/// Counts texts that were sent to the embedding model.
pub fn embedded(outcome: &'static str, texts: usize) {
    counter!("kaiwa_embedded_texts_total", "outcome" => outcome).increment(texts as u64);
}

/// Sets the number of passages that wait for their embeddings.
pub fn backlog(passages: usize) {
    gauge!("kaiwa_embedding_pending_passages").set(passages as f64);
}

/// Records a search for articles.
pub fn searched(mode: &'static str, outcome: &'static str, duration: Duration) {
    counter!("kaiwa_article_searches_total", "mode" => mode, "outcome" => outcome).increment(1);
    histogram!("kaiwa_article_search_duration_seconds").record(duration);
}

//! The error type of the search index.

/// The error returned by a [`crate::SearchIndex`].
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum SearchError {
    /// The engine cannot be reached or cannot write. The same call may succeed later.
    #[error("the search index is unavailable: {0}")]
    Unavailable(String),
    /// The tenant's index was never created, or is deleted, corrupt or outdated. Clear it and rebuild it.
    #[error("the search index does not exist and must be rebuilt")]
    Missing,
    /// The cursor is malformed, or belongs to a query with another sort order.
    #[error("the cursor is not valid for this query")]
    InvalidCursor,
    /// A prefix matches too many words, or the query has too many words.
    #[error("the search is too broad: use a longer prefix or fewer words")]
    TooBroad,
}

impl SearchError {
    pub(crate) fn unavailable(cause: impl std::fmt::Display) -> Self {
        Self::Unavailable(cause.to_string())
    }
}

//! The errors of the archive.

use std::fmt::Display;

use routing::platform::archive::ObjectId;

/// A failure to read or write an archive object.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ArchiveError {
    /// The store failed or timed out. The same request may succeed later.
    #[error("{} is unavailable: {reason}", subject(.object))]
    Unavailable {
        /// The requested object, or `None` for a listing.
        object: Option<ObjectId>,
        /// The cause.
        reason: String,
    },
    /// The store does not have the object.
    #[error("archive object {object} was not found")]
    NotFound {
        /// The requested object.
        object: ObjectId,
    },
    /// The object's bytes are not those that were written.
    #[error("archive object {object} is corrupt: {reason}")]
    Corrupt {
        /// The damaged object.
        object: ObjectId,
        /// The check that failed.
        reason: String,
    },
}

fn subject(object: &Option<ObjectId>) -> String {
    object.map_or_else(|| "the archive".to_owned(), |id| format!("archive object {id}"))
}

impl ArchiveError {
    /// Creates an [`Self::Unavailable`] error.
    pub fn unavailable(object: ObjectId, reason: impl Display) -> Self {
        Self::Unavailable {
            object: Some(object),
            reason: reason.to_string(),
        }
    }

    /// Creates a [`Self::Corrupt`] error.
    pub fn corrupt(object: ObjectId, reason: impl Display) -> Self {
        Self::Corrupt {
            object,
            reason: reason.to_string(),
        }
    }

    /// Returns the object that the error is about, or `None` for a failed listing.
    pub fn object(&self) -> Option<ObjectId> {
        match self {
            Self::Unavailable { object, .. } => *object,
            Self::NotFound { object } | Self::Corrupt { object, .. } => Some(*object),
        }
    }
}

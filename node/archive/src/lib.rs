//! The segment format and the object stores of the archive.

//! Tests of the format, the store and the reader.

//! JSON Pointers (RFC 6901), which locate the invalid part of a request in error responses.

/// Escapes an object key for use as one segment of a pointer.
///
/// ```
/// assert_eq!(protocol::json_pointer::escape("a/b~1"), "a~1b~01");
/// ```
pub fn escape(key: &str) -> String {
    key.replace('~', "~0").replace('/', "~1")
}

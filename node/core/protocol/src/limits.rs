//! Size limits for frames and result pages. The limits of the replicated state are in [`routing::limits`].

use routing::limits::{
    ADDRESS_MAX_BYTES, ALL_ATTRIBUTES_MAX_BYTES, BODY_MAX_BYTES, CUSTOMER_MAX_BYTES, EXTERNAL_PARTICIPANTS_MAX,
    NAME_MAX_BYTES, REMARK_MAX_BYTES, TAGS_MAX,
};

/// The worst-case growth factor of a string under JSON escaping: one byte can become the six bytes `\u0000`.
///
/// Text limits apply before escaping, so frames are sized for this worst case.
pub const JSON_TIMES_MAX: usize = 6;
/// The maximum amount of user text in one frame, in bytes before JSON escaping. It must fit both a customer's first
/// message with all attributes and a full conversation as agents see it.
const FRAME_TEXT_MAX_BYTES: usize = BODY_MAX_BYTES
    + ALL_ATTRIBUTES_MAX_BYTES
    + TAGS_MAX * NAME_MAX_BYTES
    + EXTERNAL_PARTICIPANTS_MAX * (2 * NAME_MAX_BYTES + ADDRESS_MAX_BYTES)
    + CUSTOMER_MAX_BYTES
    + REMARK_MAX_BYTES
    + 4 * NAME_MAX_BYTES;
/// The bytes reserved in a frame for everything except user text, such as field names, IDs, the token and cursors.
pub const FRAME_REST_MAX_BYTES: usize = 128 << 10;
/// The maximum size of a WebSocket frame in either direction, in bytes.
pub const FRAME_MAX_BYTES: usize = 1 << 20;
/// The maximum size of a `signal` frame's payload, in bytes.
pub const SIGNAL_MAX_BYTES: usize = 16 << 10;
/// The limit for integers sent as JSON numbers. JavaScript cannot represent all larger integers exactly.
pub const JSON_WHOLE_MAX: u64 = 1 << 53;
/// The maximum number of items on one page of a listing.
pub const PAGE_MAX: usize = 500;
/// The maximum number of conversations on one page of search results.
pub const SEARCH_PAGE_MAX: usize = 50;
/// The maximum number of excerpts that a search returns from a conversation's transcript, and from its fields.
pub const SEARCH_EXCERPTS_MAX: usize = 3;
/// The maximum length of a search query, in characters.
pub const SEARCH_TEXT_MAX_CHARS: usize = 200;

const _: () = assert!(FRAME_TEXT_MAX_BYTES * JSON_TIMES_MAX + FRAME_REST_MAX_BYTES <= FRAME_MAX_BYTES);

//! What fits into a frame, and onto a page. Those of the replicated state are in [`routing::limits`].

use routing::limits::{
    ADDRESS_MAX_BYTES, ALL_ATTRIBUTES_MAX_BYTES, BODY_MAX_BYTES, CUSTOMER_MAX_BYTES, EXTERNAL_PARTICIPANTS_MAX,
    NAME_MAX_BYTES, REMARK_MAX_BYTES, TAGS_MAX,
};

/// A byte of text takes at most so many in JSON: `\u0000`. The limits of texts are those of `routing`, in bytes of what people see;
/// whatever is within them fits into a frame, however it is written.
pub const JSON_TIMES_MAX: usize = 6;
/// The longest texts of one frame: a customer's first message with all attributes, or a conversation as agents see it.
const FRAME_TEXT_MAX_BYTES: usize = BODY_MAX_BYTES
    + ALL_ATTRIBUTES_MAX_BYTES
    + TAGS_MAX * NAME_MAX_BYTES
    + EXTERNAL_PARTICIPANTS_MAX * (2 * NAME_MAX_BYTES + ADDRESS_MAX_BYTES)
    + CUSTOMER_MAX_BYTES
    + REMARK_MAX_BYTES
    + 4 * NAME_MAX_BYTES;
/// What else a frame holds: names of fields, ids, numbers, a token, cursors, who takes part.
pub const FRAME_REST_MAX_BYTES: usize = 128 << 10;
/// One WebSocket frame, in bytes, from and to clients.
pub const FRAME_MAX_BYTES: usize = 1 << 20;
/// What one browser tells another to set up a call, in bytes.
pub const SIGNAL_MAX_BYTES: usize = 16 << 10;
/// The largest whole number that every reader of JSON has exactly.
pub const JSON_WHOLE_MAX: u64 = 1 << 53;
/// Rows of one page of a listing.
pub const PAGE_MAX: usize = 500;
/// Conversations of one page of what a search finds.
pub const SEARCH_PAGE_MAX: usize = 50;
/// Excerpts that it shows of one conversation.
pub const SEARCH_EXCERPTS_MAX: usize = 3;
/// The words that are looked for, in bytes.
pub const SEARCH_TEXT_MAX_BYTES: usize = 200;

const _: () = assert!(FRAME_TEXT_MAX_BYTES * JSON_TIMES_MAX + FRAME_REST_MAX_BYTES <= FRAME_MAX_BYTES);

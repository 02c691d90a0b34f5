//! Tokenization, query parsing and highlighting. Both engines use this code, so they agree on what matches.

mod excerpt;
mod inflection;
mod parser;
mod spelling;
mod tokenizer;

pub use self::excerpt::{Excerpt, excerpts};
pub use self::parser::{Clause, TextQuery};
pub(crate) use self::spelling::{joined_codes, may_have_codes};
pub(crate) use self::tokenizer::joined_tokens;
pub use self::tokenizer::{Token, tokenize};

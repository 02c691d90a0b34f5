//! Tokenization, query parsing and highlighting. Both engines use this code, so they agree on what matches.

mod excerpt;
mod inflection;
mod parser;
mod spelling;
mod tokenized;
mod tokenizer;

pub use self::excerpt::{Excerpt, excerpts};
pub use self::parser::{Clause, TextQuery};
pub(crate) use self::tokenized::tokenize_items;
pub use self::tokenized::{ClauseMatcher, TokenizedText};
pub use self::tokenizer::{Token, tokenize};

//! The built-in messages of an AI agent.

/// A built-in message. The order is that of the columns of `texts.tsv`, after the language code.
#[derive(Clone, Copy)]
pub(super) enum Phrase {
    Yes,
    No,
    Source,
    Done,
    Declined,
    Goodbye,
    Greeting,
}

const TABLE: &str = include_str!("texts.tsv");

impl Phrase {
    /// Returns the message in `language`, or else in English.
    pub(super) fn text(self, language: &str) -> &'static str {
        let row = |code: &str| {
            TABLE
                .lines()
                .find(|line| line.split('\t').next() == code.split('-').next())
        };
        let row = row(language).or_else(|| row("en")).unwrap_or_default();
        row.split('\t').nth(self as usize + 1).unwrap_or_default()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_language_has_every_phrase() {
        assert!(
            TABLE
                .lines()
                .all(|line| line.split('\t').count() == Phrase::Greeting as usize + 2)
        );
        assert_eq!([Phrase::Yes.text("pt-BR"), Phrase::No.text("xx")], ["Sim", "No"]);
    }
}

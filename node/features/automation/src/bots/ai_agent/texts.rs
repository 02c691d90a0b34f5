//! The built-in messages of an AI agent.

/// A built-in message.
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

impl Phrase {
    /// Returns the message in `language`, or else in English.
    pub(super) fn text(self, language: &str) -> String {
        let key = match self {
            Self::Yes => "ai.yes",
            Self::No => "ai.no",
            Self::Source => "ai.source",
            Self::Done => "ai.done",
            Self::Declined => "ai.declined",
            Self::Goodbye => "ai.goodbye",
            Self::Greeting => "ai.greeting",
        };
        i18n::text(language, key)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_phrase_falls_back_to_the_base_language_and_to_english() {
        assert_eq!([Phrase::Yes.text("pt-BR"), Phrase::No.text("xx")], ["Sim", "No"]);
    }
}

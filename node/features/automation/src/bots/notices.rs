//! The built-in messages of bots, in the languages of the widget.

/// A built-in message.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Notice {
    Greeting,
    NoAnswer,
    NotUnderstood,
    Handoff,
    Closed,
}

impl Notice {
    /// Returns the message in `language`, in its base language, or in English.
    pub(crate) fn text(self, language: &str) -> String {
        let key = match self {
            Self::Greeting => "bot.greeting",
            Self::NoAnswer => "bot.no_answer",
            Self::NotUnderstood => "bot.not_understood",
            Self::Handoff => "bot.handoff",
            Self::Closed => "bot.closed",
        };
        i18n::text(language, key)
    }
}

//! What a route or frame leaves in the tenant's audit log.

/// The audit declaration of a route or frame. Its text form is the value of `x-audit` in the API description.
///
/// No declaration applies to customers, whose requests are not audited.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Audit {
    /// `none`: the operation has no action of its own.
    None,
    /// `read: ACTION`: the access layer records a successful request before it sends the response. It records repeated
    /// reads once, like views of a conversation.
    Read(String),
    /// `request: ACTION`: the access layer records every permitted request before the handler runs, so a request that
    /// then fails has a record too.
    Request(String),
    /// `batch: ACTION`: like [`Self::Request`], for an operation that is called once per item of a larger job. The access
    /// layer records repeated requests once, like reads.
    Batch(String),
    /// `always: ACTION | ACTION`: the handler or the state machine records at least one of the actions for every
    /// request that takes effect.
    Always(Vec<String>),
    /// `sometimes: ACTION | ACTION`: like [`Self::Always`], but it depends on the request, such as on the recipients of
    /// an email.
    Sometimes(Vec<String>),
}

impl Audit {
    /// Parses the text form. Returns `None` if it is invalid. An action has only lowercase letters and underscores.
    pub fn parse(text: &str) -> Option<Self> {
        if text == "none" {
            return Some(Self::None);
        }
        let (mode, list) = text.split_once(": ")?;
        let actions: Vec<String> = list.split(" | ").map(str::to_owned).collect();
        let is_name = |name: &String| !name.is_empty() && name.chars().all(|c| c.is_ascii_lowercase() || c == '_');
        if !actions.iter().all(is_name) {
            return None;
        }
        match (mode, actions.len()) {
            ("read", 1) => Some(Self::Read(list.to_owned())),
            ("request", 1) => Some(Self::Request(list.to_owned())),
            ("batch", 1) => Some(Self::Batch(list.to_owned())),
            ("always", _) => Some(Self::Always(actions)),
            ("sometimes", _) => Some(Self::Sometimes(actions)),
            _ => None,
        }
    }

    /// Returns the declared actions.
    pub fn actions(&self) -> &[String] {
        match self {
            Self::None => &[],
            Self::Read(action) | Self::Request(action) | Self::Batch(action) => std::slice::from_ref(action),
            Self::Always(actions) | Self::Sometimes(actions) => actions,
        }
    }

    /// Returns whether the access layer writes the record, rather than the handler or the state machine.
    pub fn is_written_by_layer(&self) -> bool {
        matches!(self, Self::Read(_) | Self::Request(_) | Self::Batch(_))
    }
}

#[cfg(test)]
mod tests {
    use super::Audit;

    #[test]
    fn declarations_are_parsed_strictly() {
        assert_eq!(Audit::parse("none"), Some(Audit::None));
        assert_eq!(Audit::parse("read: a_b"), Some(Audit::Read("a_b".to_owned())));
        assert_eq!(Audit::parse("always: a | b").unwrap().actions(), ["a", "b"]);
        for invalid in ["", "a", "always: ", "read: a | b", "never: a", "always: a|b"] {
            assert_eq!(Audit::parse(invalid), None, "{invalid}");
        }
    }
}

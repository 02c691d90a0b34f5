//! Checks the syntax and the placeholders of a translated message.

use std::collections::BTreeSet;

/// The deepest nesting of `plural` and `select`.
const DEPTH_MAX: usize = 8;

#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Syntax {
    /// Text with `{name}` placeholders.
    Plain,
    /// ICU `MessageFormat`, without tags.
    Icu,
}

/// Returns what is wrong with `message` as a translation of `english`.
pub(crate) fn check(message: &str, english: &str, syntax: Syntax) -> Result<(), String> {
    let (found, expected) = (placeholders(message, syntax)?, placeholders(english, syntax)?);
    if let Some(name) = found.difference(&expected).next() {
        return Err(format!("the English message has no placeholder {{{name}}}"));
    }
    let missing = expected.difference(&found).next().copied();
    match missing {
        Some(name) if syntax == Syntax::Icu && message.contains("'{") => Err(format!(
            "the placeholder {{{name}}} is missing; write an apostrophe before a brace as ’ or ''"
        )),
        Some(name) => Err(format!("the placeholder {{{name}}} is missing")),
        None => Ok(()),
    }
}

fn placeholders(message: &str, syntax: Syntax) -> Result<BTreeSet<&str>, String> {
    let mut parser = Parser {
        rest: message,
        syntax,
        names: BTreeSet::new(),
    };
    parser.text(0)?;
    match parser.rest {
        "" => Ok(parser.names),
        _ => Err("a `}` has no `{`".to_owned()),
    }
}

struct Parser<'a> {
    rest: &'a str,
    syntax: Syntax,
    names: BTreeSet<&'a str>,
}

impl<'a> Parser<'a> {
    /// Reads up to the end, or up to a closing brace.
    fn text(&mut self, depth: usize) -> Result<(), String> {
        let quotable = |c: char| matches!(c, '{' | '}' | '<' | '>') || (c == '#' && depth > 0);
        loop {
            self.take_while(|c| !matches!(c, '{' | '}' | '\''));
            if self.eat("{") {
                self.argument(depth)?;
            } else if !self.eat("'") {
                return Ok(());
            } else if self.syntax == Syntax::Icu && !self.eat("'") && self.rest.starts_with(quotable) {
                // The apostrophe quotes everything up to the next single one.
                self.take_while(|c| c != '\'');
                while self.eat("''") {
                    self.take_while(|c| c != '\'');
                }
                self.eat("'");
            }
        }
    }

    /// Reads the rest of a placeholder after its opening brace.
    fn argument(&mut self, depth: usize) -> Result<(), String> {
        let name = self.word();
        if name.is_empty() {
            return Err("a `{` must be followed by the name of a placeholder".to_owned());
        }
        self.names.insert(name);
        if self.syntax == Syntax::Icu && self.eat(",") {
            let kind = self.word();
            if matches!(kind, "number" | "date" | "time") {
                self.take_while(|c| !matches!(c, '{' | '}'));
            } else if matches!(kind, "plural" | "selectordinal" | "select") && self.eat(",") {
                self.branches(name, depth + 1)?;
            } else {
                return Err(format!("{{{name}}} has the unknown or incomplete format `{kind}`"));
            }
        }
        match self.eat("}") {
            true => Ok(()),
            false => Err(format!("the placeholder {{{name}}} is not closed")),
        }
    }

    fn branches(&mut self, name: &str, depth: usize) -> Result<(), String> {
        if depth > DEPTH_MAX {
            return Err("the message is nested too deeply".to_owned());
        }
        let mut selectors = BTreeSet::new();
        loop {
            let selector = self.word();
            if selector.is_empty() {
                break;
            }
            if selector.starts_with("offset:") {
                continue;
            }
            if !selectors.insert(selector) || !self.eat("{") {
                return Err(format!("{{{name}}} needs exactly one `{selector} {{…}}`"));
            }
            self.text(depth)?;
            self.eat("}");
        }
        match selectors.contains("other") {
            true => Ok(()),
            false => Err(format!("{{{name}}} needs the case `other`")),
        }
    }

    /// Reads a name or a selector. ICU allows spaces around it.
    fn word(&mut self) -> &'a str {
        let is_icu = self.syntax == Syntax::Icu;
        self.take_while(|c| is_icu && c.is_whitespace());
        let word = self.take_while(|c| c.is_alphanumeric() || matches!(c, '_' | '=' | ':'));
        self.take_while(|c| is_icu && c.is_whitespace());
        word
    }

    fn take_while(&mut self, accepts: impl Fn(char) -> bool) -> &'a str {
        let end = self.rest.find(|c: char| !accepts(c)).unwrap_or(self.rest.len());
        let (taken, rest) = self.rest.split_at(end);
        self.rest = rest;
        taken
    }

    fn eat(&mut self, prefix: &str) -> bool {
        let rest = self.rest.strip_prefix(prefix);
        self.rest = rest.unwrap_or(self.rest);
        rest.is_some()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn icu_messages_are_checked() {
        let english = "{name} has {count, plural, one {# file} other {# files}}";
        for (message, expected) in [
            ("{count, plural, =0 {{name}: 0} few {{name}} other {l''{name} #}}", ""),
            ("{ name } it's '{'{count, number, ::percent}'}'", ""),
            ("{count, plural, other {'#'{name}}}", ""),
            ("{name}", "the placeholder {count} is missing"),
            ("{count} d'{name}", "write an apostrophe"),
            ("{nom} {count}", "no placeholder {nom}"),
            ("{name} {count, plural, one {#}}", "needs the case `other`"),
            ("{name} {count, plural, other {a} other {b}}", "exactly one `other {…}`"),
            ("{name} {count, pluriel, other {#}}", "format `pluriel`"),
            ("{name} {count, plural, other {#}", "{count} is not closed"),
            ("{name}} {count}", "a `}` has no `{`"),
        ] {
            let error = check(message, english, Syntax::Icu).err().unwrap_or_default();
            assert!(
                error.contains(expected) && error.is_empty() == expected.is_empty(),
                "{message}: {error}"
            );
        }
    }

    #[test]
    fn plain_messages_have_no_quoting_or_plurals() {
        assert_eq!(check("d'{name}", "{name}", Syntax::Plain), Ok(()));
        for message in ["{name, plural, other {#}}", "{ name }", "{{name}}"] {
            assert!(check(message, "{name}", Syntax::Plain).is_err(), "{message}");
        }
    }
}

//! Reads a directory of translations.
//!
//! It has the files `app/TAG/AREA.json`, `widget/TAG.json` and `server/TAG.json`, each a flat JSON object. English
//! files are skipped, because they are only the source for translation tools. So are hidden files, and files of other
//! types.

use std::collections::BTreeMap;
use std::path::Path;
use std::{fs, io};

use serde_json::{Map, Value};

use crate::message::{Syntax, check};
use crate::{Catalog, ENGLISH, Languages};

/// The text of each catalog, by its path in a directory of translations.
pub type Files = BTreeMap<String, String>;

/// The valid messages of a directory. No catalog is empty.
#[derive(Debug, Default)]
pub struct Translations {
    /// The web application's messages, by `AREA.KEY`.
    pub app: Languages,
    /// The widget's messages.
    pub widget: Languages,
    /// The server's messages.
    pub server: Languages,
    /// One line for each file or message that was left out, starting with its path.
    pub problems: Vec<String>,
}

impl Translations {
    /// Reads `directory`, and validates it against the English catalogs in `built_in`.
    ///
    /// # Errors
    /// Fails if a directory or a file cannot be read. Invalid content is reported in [`Self::problems`].
    pub fn read(directory: &Path, built_in: &Files) -> io::Result<Self> {
        let mut files = Files::new();
        collect(directory, "", &mut files)?;
        files.retain(|path, _| language_of(path) != Some(ENGLISH));
        Ok(Self::parse(&files, built_in))
    }

    /// Validates `files` against the English catalogs in `built_in`. An empty message counts as untranslated.
    pub fn parse(files: &Files, built_in: &Files) -> Self {
        let mut translations = Self::default();
        for (path, json) in files {
            if let Err(problem) = translations.add(path, json, built_in) {
                translations.problems.push(format!("{path}: {problem}"));
            }
        }
        translations
    }

    fn add(&mut self, path: &str, json: &str, built_in: &Files) -> Result<(), String> {
        let misplaced = "expected app/TAG/AREA.json, widget/TAG.json or server/TAG.json, with an area that English has";
        let (languages, source, prefix, syntax) = match segments(path).as_slice() {
            ["app", _, area] => (&mut self.app, format!("app/en/{area}"), format!("{area}."), Syntax::Icu),
            ["widget", _] => (&mut self.widget, "widget/en".to_owned(), String::new(), Syntax::Plain),
            ["server", _] => (&mut self.server, "server/en".to_owned(), String::new(), Syntax::Plain),
            _ => return Err(misplaced.to_owned()),
        };
        let english = built_in.get(&format!("{source}.json")).ok_or(misplaced)?;
        let english: Catalog = serde_json::from_str(english).map_err(|error| error.to_string())?;
        // Translation tools often write `pt_BR`.
        let tag = language_of(path).unwrap_or_default().replace('_', "-");
        if !is_tag(&tag) {
            return Err(format!("`{tag}` is not a language tag such as sv, pt-BR or sr-Latn"));
        }
        let messages: Map<String, Value> = serde_json::from_str(json.trim_start_matches('\u{feff}'))
            .map_err(|error| format!("not a JSON object: {error}"))?;
        for (key, message) in &messages {
            let checked = match (message.as_str(), english.get(key)) {
                (Some(""), _) => continue,
                (None, _) => Err("expected a string; save the file as flat JSON, not nested".to_owned()),
                (_, None) => Err("this version has no such message".to_owned()),
                (Some(text), Some(_)) if text.contains('\u{fffd}') => Err("save the file as UTF-8".to_owned()),
                (Some(text), Some(original)) => check(text, original, syntax).map(|()| text),
            };
            match checked {
                Ok(text) => {
                    let catalog = languages.entry(tag.clone()).or_default();
                    catalog.insert(format!("{prefix}{key}"), text.to_owned());
                }
                Err(problem) => self.problems.push(format!("{path}: `{key}`: {problem}")),
            }
        }
        Ok(())
    }
}

/// Returns the language tag in the path of a catalog.
pub fn language_of(path: &str) -> Option<&str> {
    segments(path).get(1).copied()
}

fn segments(path: &str) -> Vec<&str> {
    path.trim_end_matches(".json").split('/').collect()
}

/// Returns whether `tag` is a language, an optional script and an optional region, each in its canonical case.
fn is_tag(tag: &str) -> bool {
    let class = |c: char| match c {
        'a'..='z' => 'a',
        'A'..='Z' => 'A',
        '0'..='9' => '0',
        other => other,
    };
    let shape: String = tag.chars().map(class).collect();
    let rest = shape.strip_prefix("aaa").or_else(|| shape.strip_prefix("aa"));
    let region = rest.map(|rest| rest.strip_prefix("-Aaaa").unwrap_or(rest));
    matches!(region, Some("" | "-AA" | "-000"))
}

fn collect(directory: &Path, prefix: &str, files: &mut Files) -> io::Result<()> {
    for entry in fs::read_dir(directory)? {
        let entry = entry?;
        let (path, name) = (entry.path(), entry.file_name().to_string_lossy().into_owned());
        if name.starts_with('.') {
            continue;
        }
        if path.is_dir() {
            collect(&path, &format!("{prefix}{name}/"), files)?;
        } else if path.extension().is_some_and(|extension| extension == "json") {
            let json = String::from_utf8_lossy(&fs::read(&path)?).into_owned();
            files.insert(format!("{prefix}{name}"), json);
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn valid_messages_are_kept_and_the_others_are_reported() {
        let english = r#"{"a": "A", "b": "B {name}", "c": "C"}"#;
        let sources = ["app/en/inbox.json", "widget/en.json"];
        let built_in = Files::from(sources.map(|path| (path.to_owned(), english.to_owned())));
        let directory = tempfile::tempdir().unwrap();
        for (path, content) in [
            ("app/en/inbox.json", r#"{"a": "An old source"}"#),
            ("app/pt_BR/inbox.json", r#"{"a": "Á", "b": "B", "c": "", "d": "D"}"#),
            ("app/pt_BR/inbox.po", "msgid"),
            ("app/sv/outbox.json", "{}"),
            ("widget/.sv.json", "hidden"),
            ("widget/da.json", r#"{"a": {"b": "B"}}"#),
            ("widget/fi.json", "{"),
            ("widget/svenska.json", "{}"),
        ] {
            let path = directory.path().join(path);
            fs::create_dir_all(path.parent().unwrap()).unwrap();
            fs::write(path, content).unwrap();
        }
        let read = Translations::read(directory.path(), &built_in).unwrap();
        let kept = Catalog::from([("inbox.a".to_owned(), "Á".to_owned())]);
        assert_eq!(read.app, Languages::from([("pt-BR".to_owned(), kept)]));
        assert!(read.widget.is_empty());
        let expected = [
            "app/pt_BR/inbox.json: `b`: the placeholder {name} is missing",
            "app/pt_BR/inbox.json: `d`: this version has no such message",
            "app/sv/outbox.json: expected app/TAG/AREA.json",
            "widget/da.json: `a`: expected a string",
            "widget/fi.json: not a JSON object",
            "widget/svenska.json: `svenska` is not a language tag",
        ];
        assert_eq!(read.problems.len(), expected.len(), "{:?}", read.problems);
        for (problem, start) in read.problems.iter().zip(expected) {
            assert!(problem.starts_with(start), "{problem}");
        }
        assert!(Translations::read(&directory.path().join("missing"), &built_in).is_err());
    }
}

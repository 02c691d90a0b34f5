use std::collections::BTreeMap;

use routing::limits::BODY_MAX_BYTES;
use routing::settings::resources::ResourceVersion;
use routing::translation::{TRANSLATION_KIND, closest};
use serde::{Deserialize, Serialize};
use text::template::Template;
use utoipa::ToSchema;

use super::{Resource, ResourceScope, StaffFields};

/// A text by language code.
type ByLanguage = BTreeMap<String, String>;

/// The key of a text that serves the languages without a translation. It sorts before every language code, so a reader
/// that falls back to the first entry finds it.
const ANY_LANGUAGE: &str = "*";

/// The translations of the workspace's automatic messages and choices into one language. Name the resource after the
/// language's code, such as `de` or `pt-BR`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
#[schema(as = LanguageTranslation)]
pub struct Translation {
    /// The translations, keyed by the exact original text. A translation can use only its original's placeholders.
    #[serde(default)]
    #[schema(example = json!({"Thanks for writing!": "Danke für Ihre Nachricht!"}))]
    pub texts: BTreeMap<String, String>,
}

/// Returns why `translation` cannot replace `original`.
fn translation_error(original: &str, translation: &str) -> Option<String> {
    if translation.trim().is_empty() || translation.len() > BODY_MAX_BYTES {
        return Some(format!("it must not be blank or exceed {BODY_MAX_BYTES} bytes"));
    }
    // Whatever sends the original has loaded and checked only the original's variables.
    let known = Template::parse(original).ok()?;
    let template = match Template::parse(translation) {
        Ok(template) => template,
        Err(error) => return Some(error.to_string()),
    };
    let unknown = (template.variables().iter()).find(|name| !known.variables().contains(*name))?;
    Some(format!("the original has no placeholder `{unknown}`"))
}

impl Resource for Translation {
    const KIND: &'static str = TRANSLATION_KIND;
    const SCOPE: ResourceScope = ResourceScope::Workspace;
    const STAFF_FIELDS: StaffFields = StaffFields::None;

    fn validation_error(&self) -> Option<(&'static str, String)> {
        self.texts.iter().find_map(|(original, translation)| {
            let error = translation_error(original, translation)?;
            Some(("texts", format!("invalid translation of `{original:.60}`: {error}")))
        })
    }
}

/// All of a tenant's translations.
#[derive(Clone, Debug, Default)]
pub struct Translations(BTreeMap<String, Translation>);

impl Translations {
    /// Reads the current versions of the `translation` resources.
    pub fn new(resources: &[ResourceVersion]) -> Self {
        let mut all = BTreeMap::new();
        for stored in resources {
            if let Some(Ok(translation)) = stored.body.as_deref().map(serde_json::from_str::<Translation>) {
                all.insert(stored.resource.name.clone(), translation);
            }
        }
        Self(all)
    }

    /// Returns the translations of `original`, by language code.
    pub fn of(&self, original: &str) -> BTreeMap<String, String> {
        let all = self.0.iter();
        all.filter_map(|(code, one)| Some((code.clone(), one.texts.get(original)?.clone())))
            .collect()
    }

    /// Returns the translations of each of the `originals` that has any, by original and then by language code.
    pub fn table<'a>(
        &self,
        originals: impl IntoIterator<Item = &'a str>,
    ) -> BTreeMap<String, BTreeMap<String, String>> {
        let rows = originals.into_iter().map(|text| (text.to_owned(), self.of(text)));
        rows.filter(|(_, found)| !found.is_empty()).collect()
    }

    /// Returns `original` in `language`, or unchanged if it has no translation.
    pub fn translate(&self, original: &str, language: &str) -> String {
        in_language(&self.of(original), language).unwrap_or_else(|| original.to_owned())
    }

    /// Returns the version by which a text in several languages is translated: one that already has a translation, or
    /// else the English or the first one. Returns `None` if `texts` is empty.
    pub fn original<'a>(&self, texts: &'a BTreeMap<String, String>) -> Option<&'a str> {
        let mut candidates = texts.get("en").into_iter().chain(texts.values());
        let first = candidates.clone().next();
        let translated = candidates.find(|text| self.0.values().any(|one| one.texts.contains_key(*text)));
        translated.or(first).map(String::as_str)
    }

    /// Adds the languages that `texts` lacks. The text that other languages fall back to stays the same, unless English
    /// is added.
    pub fn fill(&self, texts: &mut BTreeMap<String, String>) {
        let Some(original) = self.original(texts) else { return };
        let (added, first) = (self.of(original), texts.values().next().cloned().unwrap_or_default());
        if !added.is_empty() && !added.contains_key("en") && !texts.contains_key("en") {
            texts.insert(ANY_LANGUAGE.to_owned(), first);
        }
        for (code, text) in added {
            texts.entry(code).or_insert(text);
        }
    }

    /// Like [`Self::fill`], and also gives `texts` an entry for exactly `language` if it has a close one.
    pub fn fill_for(&self, texts: &mut BTreeMap<String, String>, language: &str) {
        self.fill(texts);
        if let Some(text) = in_language(texts, language) {
            texts.insert(language.to_owned(), text);
        }
    }
}

fn in_language(texts: &ByLanguage, language: &str) -> Option<String> {
    let codes = closest(language, texts.keys().map(String::as_str));
    texts.get(*codes.first()?).cloned()
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::language::pick;

    #[test]
    fn a_translation_cannot_read_more_than_its_original() {
        assert_eq!(translation_error("Hi {{ customer }}", "Hallo {{ customer }}"), None);
        assert_eq!(translation_error("Hi {{ customer }}", "Hallo"), None);
        assert_eq!(translation_error("Type {name}", "Tippe {name}"), None);
        for wrong in ["Hallo {{ contact_notes }}", "Hallo {{ customer", " "] {
            assert!(translation_error("Hi {{ customer }}", wrong).is_some(), "{wrong}");
        }
    }

    #[test]
    fn filling_keeps_own_texts_and_the_fallback() {
        let all = json!({"de": {"texts": {"はい": "Ja"}}, "ko": {"texts": {"はい": "네"}}, "pt-BR": {"texts": {"はい": "Sim"}}});
        let translations = Translations(serde_json::from_value(all).unwrap());
        let mut texts: ByLanguage = serde_json::from_value(json!({"ja": "はい", "ko": "예"})).unwrap();
        translations.fill_for(&mut texts, "pt");
        let shown = ["de", "ko", "pt", "fr"].map(|language| pick(&texts, language).unwrap());
        assert_eq!(shown, ["Ja", "예", "Sim", "はい"]);
    }
}

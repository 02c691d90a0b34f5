//! Loads the operator's translations from `node.translations_dir`, for the server, the application and the widget.

use std::collections::BTreeMap;
use std::path::Path;

use anyhow::{Context, Result};
use i18n::Languages;
use i18n::directory::{Files, Translations};

/// Returns every built-in catalog, by its path in a directory of translations.
pub fn built_in() -> Files {
    let mut files = web::catalogs();
    files.extend(i18n::sources().map(|(tag, json)| (format!("server/{tag}.json"), json)));
    files
}

/// Reads and validates a directory of translations. Without one, there are none.
///
/// # Errors
/// Fails if the directory or one of its files cannot be read. An invalid message is only left out, so that a translation
/// for another version never keeps a node from starting.
pub fn read(directory: Option<&Path>) -> Result<Translations> {
    let Some(directory) = directory else {
        return Ok(Translations::default());
    };
    Translations::read(directory, &built_in())
        .with_context(|| format!("the translations in {} cannot be read", directory.display()))
}

/// Puts `translations` into effect for the whole process, and logs what was left out.
pub(crate) fn install(translations: Translations) {
    if let Some(first) = translations.problems.first() {
        tracing::warn!(
            count = translations.problems.len(),
            %first,
            "some translations are invalid and were left out; `kaiwa translations check` lists them"
        );
    }
    web::serve_translations(&as_json(&translations.app), &as_json(&translations.widget));
    i18n::reasons::install(&web::catalogs(), &translations.app);
    i18n::install(translations.server);
}

fn as_json(languages: &Languages) -> BTreeMap<String, String> {
    (languages.iter())
        .map(|(tag, catalog)| (tag.clone(), serde_json::json!(catalog).to_string()))
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_built_in_catalog_passes_the_check_for_translations() {
        let files = built_in();
        let parsed = Translations::parse(&files, &files);
        assert_eq!(parsed.problems, Vec::<String>::new());
        for languages in [parsed.app, parsed.widget, parsed.server] {
            assert!(languages["ja"].keys().eq(languages["en"].keys()));
        }
    }
}

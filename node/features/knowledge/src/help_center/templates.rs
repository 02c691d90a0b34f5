//! The help center's templates and built-in texts. Templates escape every value unless it is marked `safe`.

use std::collections::BTreeMap;
use std::sync::LazyLock;

use minijinja::{Environment, Value};
use runtime::problem::Problem;
use serde_json::Value as Json;

use crate::catalog::{best_language, find_language};

type Strings = BTreeMap<String, String>;

/// The work budget of one page. Each instruction, and each 64 bytes of data, costs one unit. The templates are built in
/// and linear in their data, so this is far above what the largest sitemap needs.
const FUEL: u64 = 10_000_000;

static STRINGS: LazyLock<BTreeMap<String, Strings>> =
    LazyLock::new(|| toml::from_str(include_str!("strings.toml")).expect("the built-in texts are valid"));

static TEMPLATES: LazyLock<Environment<'static>> = LazyLock::new(|| {
    let mut environment = Environment::new();
    environment.set_fuel(Some(FUEL));
    for (name, source) in [
        ("page.html", include_str!("page.html")),
        ("unbranded.html", include_str!("unbranded.html")),
        ("sitemap.xml", include_str!("sitemap.xml")),
    ] {
        environment
            .add_template(name, source)
            .expect("the built-in templates are valid");
    }
    environment.add_global("style", Value::from_safe_string(include_str!("style.css").to_owned()));
    environment
});

fn with_script(language: &str) -> &str {
    match language {
        "zh-TW" | "zh-HK" | "zh-MO" => "zh-Hant",
        other => other,
    }
}

/// Returns the built-in texts for `language`, or the English ones.
pub(super) fn strings(language: &str) -> &'static Strings {
    &STRINGS[best_language(&STRINGS, with_script(language))]
}

/// Returns a language's own name for itself, with the code of a regional variant.
pub(super) fn language_name(language: &str) -> String {
    match find_language(&STRINGS, with_script(language)) {
        Some((tag, strings)) if tag == language => strings["name"].clone(),
        Some((_, strings)) => format!("{} ({language})", strings["name"]),
        None => language.to_owned(),
    }
}

pub(super) fn render(template: &str, context: Json) -> Result<String, Problem> {
    let rendered = TEMPLATES
        .get_template(template)
        .and_then(|template| template.render(to_value(context)));
    // minijinja also escapes slashes, which simple crawlers do not decode.
    rendered.map(|text| text.replace("&#x2f;", "/")).map_err(|error| {
        tracing::error!(template, %error, "failed to render a help center page");
        Problem::internal()
    })
}

fn to_value(json: Json) -> Value {
    match json {
        Json::Null => Value::UNDEFINED,
        Json::Bool(flag) => Value::from(flag),
        Json::Number(number) => Value::from(number.as_u64()),
        Json::String(text) => Value::from(text),
        Json::Array(items) => items.into_iter().map(to_value).collect(),
        Json::Object(fields) => Value::from_pairs(fields.into_iter().map(|(key, value)| (key, to_value(value)))),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_language_has_every_text() {
        for (language, texts) in STRINGS.iter() {
            assert!(texts.keys().eq(strings("en").keys()), "{language}");
        }
        assert_eq!(language_name("zh-TW"), "繁體中文 (zh-TW)");
    }
}

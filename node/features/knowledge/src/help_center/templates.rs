//! The help center's templates and built-in texts. Templates escape every value unless it is marked `safe`.

use std::sync::LazyLock;

use minijinja::{Environment, Value};
use runtime::problem::Problem;
use serde_json::Value as Json;

/// The work budget of one page. Each instruction, and each 64 bytes of data, costs one unit. The templates are built in
/// and linear in their data, so this is far above what the largest sitemap needs.
const FUEL: u64 = 10_000_000;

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
    environment.add_global("script", Value::from_safe_string(include_str!("script.js").to_owned()));
    environment
});

/// Returns a built-in text in `language`, or else in English.
pub(super) fn string(language: &str, name: &str) -> String {
    i18n::text(language, &format!("help.{name}"))
}

/// Returns a language's own name for itself, with the code of a regional variant.
pub(super) fn language_name(language: &str) -> String {
    match i18n::translation(language, "help.language_name") {
        Some((tag, name)) if tag == language => name,
        Some((_, name)) => format!("{name} ({language})"),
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
    fn a_regional_variant_is_named_with_its_code() {
        assert_eq!(language_name("zh-TW"), "繁體中文 (zh-TW)");
    }
}

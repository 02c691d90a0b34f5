//! The wording of reports. The web application, CSV files and emails all get it from here.

use serde::Serialize;

/// Returns the name that a unit variant has in the API.
pub(crate) fn api_name(variant: impl Serialize) -> String {
    serde_json::json!(variant).as_str().unwrap_or_default().to_owned()
}

/// Returns the text with this key, or else the part of the key after its first dot.
pub(crate) fn label(language: &str, key: &str) -> String {
    let fallback = key.split_once('.').map_or(key, |(_, name)| name);
    i18n::find(language, &format!("reports.{key}")).unwrap_or_else(|| fallback.to_owned())
}

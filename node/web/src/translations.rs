//! Serves the translations that an operator adds to the application and the widget.
//!
//! Pages learn of them from the global `kaiwaTranslations`. Without any, no page changes and none makes a request.

use std::collections::{BTreeMap, HashMap};
use std::sync::{Arc, PoisonError, RwLock};

use axum::http::{HeaderMap, HeaderValue, StatusCode, Uri};
use axum::response::{IntoResponse, Response};
use rust_embed::RustEmbed;

use crate::asset::Asset;

/// The route of the catalogs, and of the script that lists them.
pub(crate) const ROUTE: &str = "/web/translations/{*file}";
const INDEX: &str = "/web/translations/index.js";

#[derive(RustEmbed)]
#[folder = "app/i18n"]
struct AppCatalogs;

#[derive(RustEmbed)]
#[folder = "widget/i18n/locales"]
struct WidgetCatalogs;

/// The files to serve, by URL path. `None` if there are no translations.
static ADDED: RwLock<Option<Arc<HashMap<String, Asset>>>> = RwLock::new(None);

/// Returns the JSON text of each built-in catalog, by a path such as `app/ja/inbox.json` or `widget/de.json`.
pub fn catalogs() -> BTreeMap<String, String> {
    files_of::<AppCatalogs>("app")
        .into_iter()
        .chain(files_of::<WidgetCatalogs>("widget"))
        .collect()
}

fn files_of<Directory: RustEmbed>(part: &str) -> Vec<(String, String)> {
    Directory::iter()
        .filter(|name| name.rsplit('.').next() == Some("json"))
        .filter_map(|name| {
            let json = String::from_utf8_lossy(&Directory::get(&name)?.data).into_owned();
            Some((format!("{part}/{name}"), json))
        })
        .collect()
}

/// Serves these catalogs from all routers of the process, instead of those of an earlier call.
///
/// Each map goes from a valid BCP 47 tag to the text of a flat JSON object. The application's keys are `AREA.KEY`.
pub fn serve_translations(app: &BTreeMap<String, String>, widget: &BTreeMap<String, String>) {
    let mut files = HashMap::new();
    for (part, catalogs) in [("app", app), ("widget", widget)] {
        for (tag, json) in catalogs {
            let path = format!("/web/translations/{part}/{tag}.json");
            files.extend(Asset::generated(&path, json.clone()).map(|asset| (path, asset)));
        }
    }
    let added = (!files.is_empty()).then(|| {
        let (app, widget) = (Vec::from_iter(app.keys()), Vec::from_iter(widget.keys()));
        let index = format!("self.kaiwaTranslations={{app:{app:?},widget:{widget:?}}};");
        files.extend(Asset::generated(INDEX, index).map(|asset| (INDEX.to_owned(), asset)));
        Arc::new(files)
    });
    *ADDED.write().unwrap_or_else(PoisonError::into_inner) = added;
}

fn added() -> Option<Arc<HashMap<String, Asset>>> {
    ADDED.read().unwrap_or_else(PoisonError::into_inner).clone()
}

/// Returns a copy of a page or of the widget's loader that knows the translations. Returns `None` if there are none,
/// and for any other file.
pub(crate) fn announce(name: &str, content: &[u8]) -> Option<String> {
    let added = added()?;
    if name == "widget.js" {
        let index = String::from_utf8_lossy(&added.get(INDEX)?.content);
        return Some(format!("{index}{}", String::from_utf8_lossy(content)));
    }
    (name.rsplit('.').next() == Some("html")).then(|| {
        let script = format!(r#"<script src="{INDEX}"></script></head>"#);
        String::from_utf8_lossy(content).replacen("</head>", &script, 1)
    })
}

pub(crate) async fn file(uri: Uri, request: HeaderMap) -> Response {
    let added = added();
    match added.as_ref().and_then(|files| files.get(uri.path())) {
        Some(asset) => asset.respond(&request, HeaderValue::from_static("default-src 'none'")),
        None => StatusCode::NOT_FOUND.into_response(),
    }
}

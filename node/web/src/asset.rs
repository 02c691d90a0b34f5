//! An embedded file and its HTTP response.

use std::collections::HashMap;
use std::hash::{DefaultHasher, Hasher};
use std::io::Read;
use std::path::{Component, Path};
use std::sync::OnceLock;

use axum::body::Bytes;
use axum::http::header::{self, HeaderName, HeaderValue};
use axum::http::{HeaderMap, StatusCode};
use axum::response::{IntoResponse, Response};
use flate2::Compression;
use flate2::read::GzEncoder;
use rust_embed::{EmbeddedFile, RustEmbed};

pub(crate) const HTML: &str = "text/html; charset=utf-8";
pub(crate) const CSS: &str = "text/css; charset=utf-8";
pub(crate) const SCRIPT: &str = "text/javascript; charset=utf-8";
const JSON: &str = "application/json";
/// The `Cache-Control` of a file whose name contains a hash of its content.
pub(crate) static IMMUTABLE: HeaderValue = HeaderValue::from_static("public, max-age=31536000, immutable");

/// A static file.
pub(crate) struct Asset {
    pub media_type: &'static str,
    pub content: Bytes,
    /// The compressed content, computed on first use.
    gzip: OnceLock<Option<Bytes>>,
    /// `None` for content that may differ in the next response. It is neither cached nor compressed.
    etag: Option<HeaderValue>,
}

impl Asset {
    /// Creates an asset that is not cached. Returns `None` for a file of an unknown type, such as an editor's backup.
    pub(crate) fn uncached(file: &str, content: impl Into<Bytes>) -> Option<Self> {
        let media_type = match file.rsplit_once('.')?.1 {
            "html" => HTML,
            "css" => CSS,
            "js" => SCRIPT,
            "json" => JSON,
            "png" => "image/png",
            "svg" => "image/svg+xml",
            "txt" => "text/plain; charset=utf-8",
            "webmanifest" => "application/manifest+json",
            "woff2" => "font/woff2",
            _ => return None,
        };
        Some(Self {
            media_type,
            content: content.into(),
            gzip: OnceLock::new(),
            etag: None,
        })
    }

    /// Creates an asset from text that the node has produced. It is revalidated and compressed like an embedded one.
    pub(crate) fn generated(file: &str, content: String) -> Option<Self> {
        let mut hasher = DefaultHasher::new();
        hasher.write(content.as_bytes());
        Some(Self {
            etag: HeaderValue::from_str(&format!("\"{:016x}\"", hasher.finish())).ok(),
            ..Self::uncached(file, content)?
        })
    }

    /// Returns the files of an embedded directory, by their relative path.
    pub(crate) fn all<Directory: RustEmbed>() -> HashMap<String, Self> {
        Directory::iter()
            .filter_map(|file| Some((file.to_string(), Self::embedded(&file, Directory::get(&file)?)?)))
            .collect()
    }

    fn embedded(file: &str, embedded: EmbeddedFile) -> Option<Self> {
        let hash = u64::from_be_bytes(*embedded.metadata.sha256_hash().first_chunk()?);
        Some(Self {
            etag: HeaderValue::from_str(&format!("\"{hash:016x}\"")).ok(),
            ..Self::uncached(file, Bytes::from_owner(embedded.data))?
        })
    }

    /// Reads a file from the directory that the environment variable names, which lets developers change pages without
    /// rebuilding the server. Always returns `None` in release builds.
    pub(crate) fn from_directory(variable: &str, file: &str) -> Option<Self> {
        let is_inside = (Path::new(file).components()).all(|part| matches!(part, Component::Normal(_)));
        let directory = std::env::var_os(variable).filter(|_| cfg!(debug_assertions) && is_inside)?;
        Self::uncached(file, std::fs::read(Path::new(&directory).join(file)).ok()?)
    }

    pub(crate) fn gzip(&self) -> Option<Bytes> {
        let compress = || {
            let mut compressed = Vec::new();
            let mut encoder = GzEncoder::new(&self.content[..], Compression::best());
            encoder.read_to_end(&mut compressed).ok()?;
            Some(compressed.into())
        };
        self.gzip.get_or_init(compress).clone()
    }

    /// Returns the response to a GET request, with `policy` as its Content Security Policy.
    pub(crate) fn respond(&self, request: &HeaderMap, policy: HeaderValue) -> Response {
        let lists = |name: HeaderName, item: &[u8]| {
            let values = request.get_all(name).into_iter();
            let mut items = values.flat_map(|value| value.as_bytes().split(|byte| *byte == b','));
            items.any(|listed| listed.trim_ascii() == item)
        };
        let mut headers = HeaderMap::from_iter([
            (header::CONTENT_TYPE, HeaderValue::from_static(self.media_type)),
            (header::CONTENT_SECURITY_POLICY, policy),
            (header::X_CONTENT_TYPE_OPTIONS, HeaderValue::from_static("nosniff")),
            (header::REFERRER_POLICY, HeaderValue::from_static("no-referrer")),
            (header::CACHE_CONTROL, HeaderValue::from_static("no-cache")),
            (header::VARY, HeaderValue::from_static("accept-encoding")),
            // The widget is embedded in third-party sites, and the assets contain no secrets.
            (header::ACCESS_CONTROL_ALLOW_ORIGIN, HeaderValue::from_static("*")),
        ]);
        if let Some(etag) = &self.etag {
            headers.insert(header::ETAG, etag.clone());
            if lists(header::IF_NONE_MATCH, etag.as_bytes()) {
                return (StatusCode::NOT_MODIFIED, headers).into_response();
            }
            if (self.media_type.starts_with("text/") || self.media_type == JSON)
                && lists(header::ACCEPT_ENCODING, b"gzip")
                && let Some(gzip) = self.gzip()
            {
                return (headers, [(header::CONTENT_ENCODING, "gzip")], gzip).into_response();
            }
        }
        (headers, self.content.clone()).into_response()
    }
}

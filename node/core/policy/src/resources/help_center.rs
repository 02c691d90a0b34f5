use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use super::article::title_error;
use super::{Resource, ResourceScope, StaffFields};
use crate::image::InlineImage;

/// The public website that shows a tenant's articles, at `/help/{tenant}`. If a tenant has several of these resources,
/// only the first by name is used.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct HelpCenter {
    /// The site's name, by language code.
    #[schema(example = json!({"en": "Tea Shop Help"}))]
    pub title: BTreeMap<String, String>,
    /// Whether the site is online.
    #[serde(default)]
    pub published: bool,
    /// The heading above the search field, by language code. Defaults to "How can we help?".
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub headline: BTreeMap<String, String>,
    /// The language for visitors whose own language has no articles. Defaults to `en`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(pattern = "^[a-z]{2,3}(-[A-Za-z0-9]{2,8})*$", max_length = 35, example = "de")]
    pub default_language: Option<String>,
    /// The color of the header and links, such as `#0b5fb0`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(pattern = "^#[0-9a-fA-F]{6}$", example = "#0b5fb0")]
    pub color: Option<String>,
    /// The logo and favicon: a PNG, JPEG or WebP image of up to 24 KiB, as a Base64 `data:` URL.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub logo: Option<String>,
    /// The URL of your main website, to which the header links.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(max_length = 500, example = "https://shop.example")]
    pub website_url: Option<String>,
    /// The URL at which your reverse proxy serves the site. It is used in the sitemap and in links to articles.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(max_length = 500, example = "https://help.shop.example")]
    pub base_url: Option<String>,
    /// The name of the `widget` resource to show on every page. Its `origins` must include the site's origin.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(max_length = 64)]
    pub widget: Option<String>,
    /// Whether search engines are asked not to index the site.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub noindex: bool,
}

impl Resource for HelpCenter {
    const KIND: &'static str = "help_center";
    const SCOPE: ResourceScope = ResourceScope::Workspace;
    const STAFF_FIELDS: StaffFields = StaffFields::All;

    fn validation_error(&self) -> Option<(&'static str, String)> {
        if let Some(Err(error)) = self.logo.as_deref().map(InlineImage::parse) {
            return Some(("logo", error.to_string()));
        }
        for (field, url) in [("website_url", &self.website_url), ("base_url", &self.base_url)] {
            if url.as_deref().is_some_and(|url| !is_site_url(url)) {
                let message = "enter a URL such as https://shop.example, without a query or fragment";
                return Some((field, message.to_owned()));
            }
        }
        title_error(&self.title)
    }
}

fn is_site_url(url: &str) -> bool {
    let rest = url.strip_prefix("https://").or(url.strip_prefix("http://"));
    let is_allowed = |c: char| c.is_alphanumeric() || "-._~:/%[]".contains(c);
    rest.is_some_and(|rest| !rest.is_empty() && !rest.starts_with('/') && rest.chars().all(is_allowed))
}

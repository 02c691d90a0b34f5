//! Decides which links and images HTML may refer to.

use std::collections::{HashMap, HashSet};

use ammonia::Url;
use percent_encoding::percent_decode_str;

use crate::message::Attachment;

/// The schemes that a link may have.
pub(super) const LINK_SCHEMES: [&str; 8] = ["http", "https", "mailto", "tel", "sms", "sip", "ftp", "webcal"];
/// The maximum length of a base URL or a content ID. Both are repeated for every reference.
const REPEATED_MAX_BYTES: usize = 256;
/// The maximum number of image URLs in one email.
const IMAGES_MAX: usize = 20_000;

/// The attachments that HTML can display.
#[derive(Default)]
pub(crate) struct InlineImages<'a> {
    attachments: &'a mut [Attachment],
    /// Indexes by content ID, location and file name.
    references: HashMap<String, usize>,
    /// The number of image URLs that were resolved.
    resolved: usize,
}

impl<'a> InlineImages<'a> {
    /// Indexes the attachments. Removes content IDs that are duplicates or would need escaping in HTML or CSS.
    pub(crate) fn new(attachments: &'a mut [Attachment], locations: &HashMap<String, usize>) -> Self {
        let (mut references, mut seen) = (locations.clone(), HashSet::new());
        for (index, attachment) in attachments.iter_mut().enumerate() {
            if let Some(id) = attachment.content_id.take().filter(|id| seen.insert(id.clone())) {
                references.entry(id.to_lowercase()).or_insert(index);
                references.insert(id.clone(), index);
                attachment.content_id = is_plain_id(&id).then_some(id);
            }
            references.entry(attachment.name.clone()).or_insert(index);
        }
        Self {
            resolved: 0,
            attachments,
            references,
        }
    }

    /// Returns HTML that displays an attachment, unless it is displayed already.
    pub(crate) fn display_once(&mut self, index: usize) -> Option<String> {
        let url = (!self.attachments[index].is_inline).then(|| self.display(index))?;
        Some(format!("<div><img src=\"{url}\" style=\"max-width:100%\"></div>"))
    }

    fn display(&mut self, index: usize) -> String {
        let attachment = &mut self.attachments[index];
        // Apple Mail also puts PDF files in `img` elements. They must stay in the list of attachments.
        attachment.is_inline = match infer::get(&attachment.content) {
            Some(kind) => ["png", "jpg", "gif", "webp", "avif", "bmp"].contains(&kind.extension()),
            None => attachment.media_type.starts_with("image/") && !attachment.media_type.contains("svg"),
        };
        format!(
            "cid:{}",
            attachment
                .content_id
                .get_or_insert_with(|| format!("part{index}@inline.invalid"))
        )
    }

    fn find(&mut self, reference: &str) -> Option<String> {
        let decoded = percent_decode_str(reference).decode_utf8_lossy();
        let decoded = decoded.trim_matches(['<', '>']);
        let index = *[reference, decoded, &decoded.to_lowercase()]
            .iter()
            .find_map(|key| self.references.get(*key))?;
        Some(self.display(index))
    }
}

fn is_plain_id(id: &str) -> bool {
    id.len() <= REPEATED_MAX_BYTES && id.chars().all(|c| c.is_ascii_alphanumeric() || "@.-_$+=".contains(c))
}

/// Makes the URLs of one document absolute. A relative URL would otherwise point into the application.
pub(super) struct Resolver<'a, 'b> {
    base: Option<Url>,
    images: &'a mut InlineImages<'b>,
}

impl<'a, 'b> Resolver<'a, 'b> {
    pub(super) fn new(base: Option<&str>, images: &'a mut InlineImages<'b>) -> Self {
        let base = base.and_then(|base| Url::parse(base.trim_matches('"')).ok());
        Self {
            base: base.filter(|base| base.as_str().len() <= REPEATED_MAX_BYTES),
            images,
        }
    }

    /// Returns the target for a link, or `None` if it is not allowed.
    pub(super) fn link(&self, href: &str) -> Option<String> {
        self.absolute(href, &LINK_SCHEMES)
    }

    /// Returns the source for an image, or `None` if it is not allowed.
    pub(super) fn image(&mut self, source: &str) -> Option<String> {
        self.images.resolved += 1;
        let source = (self.images.resolved <= IMAGES_MAX).then(|| source.trim())?;
        let starts_with = |prefix: &str| {
            source
                .get(..prefix.len())
                .is_some_and(|start| start.eq_ignore_ascii_case(prefix))
        };
        if starts_with("data:") {
            let formats = ["png", "jpeg", "jpg", "gif", "webp", "avif", "bmp"];
            return formats
                .iter()
                .any(|format| starts_with(&format!("data:image/{format};")))
                .then(|| source.to_owned());
        }
        if starts_with("cid:") {
            let id = &source[4..];
            return self
                .images
                .find(id)
                .or_else(|| is_plain_id(id).then(|| format!("cid:{id}")));
        }
        self.images.find(source).or_else(|| {
            let url = self.absolute(source, &["http", "https"])?;
            self.images.find(&url).or(Some(url))
        })
    }

    fn absolute(&self, reference: &str, schemes: &[&str]) -> Option<String> {
        let reference = reference.trim().replace(char::is_control, "");
        let text = match Url::parse(&reference) {
            // A browser resolves `https:path` against the page.
            Ok(url) if url.is_special() && !reference[url.scheme().len()..].starts_with("://") => url.into(),
            Ok(_) => reference,
            Err(_) if reference.is_empty() || reference.starts_with('#') => return None,
            Err(_) if reference.starts_with("//") => format!("https:{reference}"),
            Err(_) if reference.starts_with("www.") => format!("https://{reference}"),
            Err(_) => self.base.as_ref()?.join(&reference).ok()?.into(),
        };
        schemes.contains(&Url::parse(&text).ok()?.scheme()).then_some(text)
    }
}

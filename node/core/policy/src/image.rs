//! Small images, such as logos and avatars, that are stored inline as `data:` URLs.

use base64::Engine;
use base64::engine::general_purpose::STANDARD;

/// The maximum size of a decoded image, in bytes.
pub const IMAGE_MAX_BYTES: usize = 24 << 10;

/// A PNG, JPEG or WebP image. SVG is excluded because it can contain scripts.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct InlineImage {
    /// The media type, detected from the content.
    pub media_type: &'static str,
    /// The content of the image file.
    pub bytes: Vec<u8>,
}

/// The reason why a `data:` URL is not an acceptable image.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ImageError {
    /// The text is not a Base64 `data:` URL.
    #[error("the image must be a Base64 data URL, such as `data:image/png;base64,…`")]
    NotDataUrl,
    /// The content has another format.
    #[error("the image must be a PNG, JPEG or WebP file")]
    UnsupportedFormat,
    /// The content exceeds [`IMAGE_MAX_BYTES`].
    #[error("the image exceeds 24 KiB; scale it down to about 128 by 128 pixels")]
    TooLarge,
}

impl InlineImage {
    /// Decodes a `data:image/…;base64,` URL. Only the file's signature is checked, not its pixels.
    ///
    /// # Errors
    /// Fails if the URL is malformed, or the image is too large or has an unsupported format.
    pub fn parse(url: &str) -> Result<Self, ImageError> {
        let parts = url
            .strip_prefix("data:image/")
            .and_then(|rest| rest.split_once(";base64,"));
        let (_, encoded) = parts.ok_or(ImageError::NotDataUrl)?;
        let bytes = STANDARD.decode(encoded).map_err(|_| ImageError::NotDataUrl)?;
        if bytes.len() > IMAGE_MAX_BYTES {
            return Err(ImageError::TooLarge);
        }
        let media_type = match bytes.as_slice() {
            [0x89, b'P', b'N', b'G', ..] => "image/png",
            [0xff, 0xd8, 0xff, ..] => "image/jpeg",
            [b'R', b'I', b'F', b'F', _, _, _, _, b'W', b'E', b'B', b'P', ..] => "image/webp",
            _ => return Err(ImageError::UnsupportedFormat),
        };
        Ok(Self { media_type, bytes })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn media_type(bytes: &[u8]) -> Result<&'static str, ImageError> {
        let url = format!("data:image/png;base64,{}", STANDARD.encode(bytes));
        InlineImage::parse(&url).map(|image| image.media_type)
    }

    #[test]
    fn the_content_decides_the_format() {
        assert_eq!(media_type(b"\x89PNG\r\n"), Ok("image/png"));
        assert_eq!(media_type(b"\xff\xd8\xff\xe0"), Ok("image/jpeg"));
        assert_eq!(
            media_type(b"<svg onload='alert(1)'/>"),
            Err(ImageError::UnsupportedFormat)
        );
        assert_eq!(media_type(&[0; IMAGE_MAX_BYTES + 1]), Err(ImageError::TooLarge));
        assert_eq!(
            InlineImage::parse("https://shop.example/logo.png"),
            Err(ImageError::NotDataUrl)
        );
    }
}

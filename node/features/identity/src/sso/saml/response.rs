//! What is checked of a SAML response before the library verifies it.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use saml_rs::constants::transform_algorithm::{ENVELOPED_SIGNATURE, EXC_C14N};

use super::xml;
use crate::sso::error::SsoError;

/// How often an element may occur in a response with one assertion and two signatures. Each costs a pass over the XML.
const ELEMENTS_MAX: [(&str, usize); 4] = [("Assertion", 1), ("Signature", 2), ("Reference", 2), ("Transform", 4)];
const ENCRYPTED_ELEMENTS: [&str; 3] = ["EncryptedAssertion", "EncryptedID", "EncryptedAttribute"];

/// A response that is small and simple enough to verify. Nothing in it can be trusted yet.
pub(in crate::sso) struct UnverifiedResponse {
    /// The ID of the request that it claims to answer.
    pub(in crate::sso) in_response_to: Option<String>,
    /// The XML in Base64.
    pub(super) encoded: String,
}

impl UnverifiedResponse {
    /// Reads the `SAMLResponse` field of a form.
    pub(in crate::sso) fn parse(field: &str) -> Result<Self, SsoError> {
        let invalid = |reason: &str| SsoError::InvalidToken(reason.to_owned());
        let encoded: String = field.split_whitespace().collect();
        let bytes = STANDARD.decode(&encoded).map_err(|_| invalid("it is not Base64"))?;
        let text = String::from_utf8(bytes).map_err(|_| invalid("it is not UTF-8"))?;
        let root = xml::parse(&text).map_err(SsoError::InvalidToken)?;
        if has_unusual_prefix(&text) || text.contains("<!--") {
            return Err(invalid("it has a comment or an unusual namespace prefix"));
        }
        let count = |name: &str| xml::find_all(&root, name).len();
        if ENCRYPTED_ELEMENTS.into_iter().any(|name| count(name) > 0) {
            return Err(SsoError::Encrypted);
        }
        if let Some((name, most)) = ELEMENTS_MAX.into_iter().find(|&(name, most)| count(name) > most) {
            return Err(invalid(&format!("it has more than {most} `{name}` elements")));
        }
        // The library refuses other transforms, such as XPath, only after it has run them.
        let transforms = xml::find_all(&root, "Transform");
        for (name, value) in transforms.into_iter().flat_map(|transform| &transform.attrs) {
            if name == "Algorithm" && !matches!(value.as_str(), ENVELOPED_SIGNATURE | EXC_C14N) {
                return Err(invalid("its signature uses an unsupported transform"));
            }
        }
        let in_response_to = root.attr("InResponseTo").filter(|id| !id.is_empty());
        Ok(Self {
            in_response_to: in_response_to.map(str::to_owned),
            encoded,
        })
    }
}

/// Returns whether `xml` declares a namespace prefix that is a capitalized word. Providers use none, so a response
/// with one is outside the strict profile that kaiwa accepts.
fn has_unusual_prefix(xml: &str) -> bool {
    xml.split("xmlns:").skip(1).any(|rest| {
        let after_letters = rest.trim_start_matches(|c: char| c.is_ascii_alphabetic());
        rest.starts_with(|c: char| c.is_ascii_uppercase()) && !after_letters.starts_with(|c: char| c.is_ascii_digit())
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_small_and_simple_responses_reach_the_verifier() {
        let refusal = |content: &str| {
            let field = STANDARD.encode(format!("<Response>{content}</Response>"));
            UnverifiedResponse::parse(&field).err().map(|error| error.code())
        };
        assert_eq!(refusal("<Assertion xmlns:saml=\"urn:a\" xmlns:NS1=\"urn:b\"/>"), None);
        assert_eq!(refusal("<EncryptedAssertion/>"), Some("sso_encrypted_assertion"));
        for content in [
            "<Assertion/>".repeat(2),
            "<Signature/>".repeat(3),
            "<Issuer xmlns:Unused=\"urn:a\"/>".to_owned(),
            "<!-- A note -->".to_owned(),
            "<Transform Algorithm=\"urn:other\"/>".to_owned(),
            "<a/>".repeat(xml::LIMITS.max_nodes),
            "<a>".repeat(xml::LIMITS.max_depth) + &"</a>".repeat(xml::LIMITS.max_depth),
            " ".repeat(xml::LIMITS.max_bytes),
        ] {
            assert_eq!(refusal(&content), Some("sso_invalid_token"));
        }
    }
}

//! The spellings of an email address.

use std::collections::BTreeSet;

use icu_normalizer::ComposingNormalizerBorrowed;
use url::Url;

/// Converts an internationalized domain in `address` to its `xn--` form (RFC 5891), which every server accepts. An address
/// whose domain is ASCII or cannot be converted is returned unchanged.
pub fn with_ascii_domain(address: &str) -> String {
    let parts = address.rsplit_once('@').filter(|(_, domain)| !domain.is_ascii());
    let converted = parts.and_then(|(local, domain)| {
        let url = Url::parse(&format!("http://{domain}")).ok()?;
        Some(format!("{local}@{}", url.domain()?))
    });
    converted.unwrap_or_else(|| address.to_owned())
}

/// Returns the form in which addresses are compared, which is the same for all spellings of one mailbox.
///
/// It is lowercase, has an ASCII domain without a trailing dot, and has an unquoted local part in NFC (RFC 6532, section
/// 3.1). A `+tag` is kept. The result is not always valid for SMTP.
pub fn canonical(address: &str) -> String {
    let address = with_ascii_domain(address.trim()).to_lowercase();
    let Some((local, domain)) = address.rsplit_once('@') else {
        return address;
    };
    let local = ComposingNormalizerBorrowed::new_nfc().normalize(local.trim_matches('"'));
    format!("{local}@{}", domain.trim_end_matches('.'))
}

/// Returns `address` in lowercase: as it is, with an ASCII domain, and with a Unicode domain. Use them to search data that
/// was stored as each sender wrote it. Text without an internationalized domain has one spelling.
pub fn spellings(address: &str) -> BTreeSet<String> {
    let ascii = with_ascii_domain(address).to_lowercase();
    let unicode = ascii
        .rsplit_once('@')
        .map(|(local, domain)| format!("{local}@{}", idna::domain_to_unicode(domain).0));
    // A malformed `xn--` label can decode to a different domain.
    let unicode = unicode.filter(|unicode| with_ascii_domain(unicode) == ascii);
    unicode.into_iter().chain([address.to_lowercase(), ascii]).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn spellings_of_one_mailbox_have_one_canonical_form() {
        for (spelling, expected) in [
            (" Max@Out.Example. ", "max@out.example"),
            ("\"max\"@out.example", "max@out.example"),
            ("max@\u{ff4f}ut\u{3002}exam\u{ad}ple", "max@out.example"),
            ("max@BÜCHER.example", "max@xn--bcher-kva.example"),
            ("max@XN--bcher-kva.example", "max@xn--bcher-kva.example"),
            ("JO\u{308}RG+1@out.example", "jörg+1@out.example"),
            ("No address", "no address"),
        ] {
            assert_eq!(canonical(spelling), expected);
        }
    }

    #[test]
    fn only_an_internationalized_domain_has_two_spellings() {
        let both = ["max@bücher.example", "max@xn--bcher-kva.example"];
        for address in both {
            assert_eq!(Vec::from_iter(spellings(&address.to_uppercase())), both);
        }
        for address in ["max@out.example", "max@xn--out-.example", "+81355550100"] {
            assert_eq!(Vec::from_iter(spellings(address)), [address]);
        }
    }
}

//! Decides whether an email's `From` address is verified, from the `Authentication-Results` header (RFC 8601) that the
//! mailbox's own mail server added.

use crate::phrases::Phrases;

/// The results of SPF, DKIM and DMARC (RFC 8601, section 2.7), and Microsoft's `bestguesspass`.
const RESULTS: Phrases = Phrases("pass|fail|softfail|neutral|none|policy|temperror|permerror|bestguesspass");

/// What the mailbox's mail server found out about an email's sender.
///
/// A result is a lowercase keyword such as `pass`, or `None` if the server reported none. A pass can be for any domain,
/// so only `is_verified` says something about the `From` address.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Authentication {
    /// Whether the domain of the `From` address is authenticated.
    pub is_verified: bool,
    /// The SPF result.
    pub spf: Option<String>,
    /// The DKIM result, which is `pass` if any signature is valid.
    pub dkim: Option<String>,
    /// The DMARC result, which is `fail` if any check failed.
    pub dmarc: Option<String>,
}

/// Returns what the mail server `authserv_id` reported about an email from the lowercase address `from`.
///
/// Only the topmost header counts, because the sender can write all others. DKIM and SPF need strict alignment. A
/// domain that allows relaxed alignment passes through DMARC, and a DMARC failure overrides any pass.
pub fn check(raw: &[u8], authserv_id: Option<&str>, from: &str) -> Authentication {
    let header = raw_headers(raw, "authentication-results").into_iter().next();
    let header = without_comments_and_strings(&header.unwrap_or_default()).to_ascii_lowercase();
    let (server, results) = header.split_once(';').unwrap_or_default();
    let servers = server.split_ascii_whitespace().next().zip(authserv_id);
    if !servers.is_some_and(|(server, trusted)| server.eq_ignore_ascii_case(trusted)) {
        return Authentication::default();
    }
    let dmarc = result_of(results, "dmarc", "fail");
    let is_aligned =
        author_domain(raw, from).is_some_and(|domain| results.split(';').any(|result| passes(result, domain)));
    Authentication {
        is_verified: is_aligned && dmarc.as_deref() != Some("fail"),
        spf: result_of(results, "spf", "fail"),
        dkim: result_of(results, "dkim", "pass"),
        dmarc,
    }
}

/// Returns the domain of `from`, if the email has exactly one author. With several, the server may have checked another
/// address than the one that is shown.
fn author_domain<'a>(raw: &[u8], from: &'a str) -> Option<&'a str> {
    let has_one_author = match raw_headers(raw, "from").as_slice() {
        [author] => names_only(author, from),
        _ => false,
    };
    let (_, domain) = from.rsplit_once('@')?;
    (has_one_author && !domain.is_empty()).then_some(domain)
}

/// Returns whether `from` is literally the only address in a header, and not the result of repairing or decoding it.
fn names_only(header: &[u8], from: &str) -> bool {
    let plain = without_comments_and_strings(header).to_ascii_lowercase();
    // `plain` has one character for each byte.
    let literal: String = from.bytes().map(char::from).collect();
    let quoted = format!("<\"{}>", from.replacen('@', "\"@", 1));
    plain.matches('@').count() == 1
        && (plain.split(['<', '>', ' ', '\t']).any(|word| word == literal)
            || (plain.contains("<@")
                && plain.ends_with('>')
                && header.to_ascii_lowercase().ends_with(quoted.as_bytes())))
}

/// Returns `overriding` if it is among the results of `method`, and otherwise the first of them.
fn result_of(results: &str, method: &str, overriding: &str) -> Option<String> {
    let keywords = results.split(';').filter_map(|result| {
        let mut words = result.split('=').flat_map(str::split_ascii_whitespace);
        let (name, keyword) = (words.next()?, words.next()?);
        (name == method && RESULTS.includes(keyword)).then_some(keyword)
    });
    keywords.min_by_key(|keyword| *keyword != overriding).map(str::to_owned)
}

/// Returns whether one result, such as `dkim=pass header.d=example.org`, is a pass for `domain`.
fn passes(result: &str, domain: &str) -> bool {
    let mut words = result.split_ascii_whitespace();
    let properties: &[&str] = match words.next() {
        Some("dmarc=pass") => &["header.from"],
        Some("dkim=pass") => &["header.d", "header.i"],
        Some("spf=pass") => &["smtp.mailfrom"],
        _ => return false,
    };
    let mut pairs = words.filter_map(|word| word.split_once('='));
    let identity = pairs.find(|(name, _)| properties.contains(name));
    identity.is_some_and(|(_, value)| {
        value
            .rsplit('@')
            .next()
            .is_some_and(|value| is_same_domain(value, domain))
    })
}

/// Compares a reported domain, which has one character for each byte, with `domain`. A server can report an
/// internationalized domain in either form (RFC 8616).
fn is_same_domain(reported: &str, domain: &str) -> bool {
    let is_equal = |domain: &str| reported.chars().eq(domain.bytes().map(char::from));
    is_equal(domain) || idna::domain_to_ascii_strict(domain).is_ok_and(|ascii| is_equal(&ascii))
}

/// Removes comments and quoted strings. They can hold text that the sender chose, such as `; dmarc=pass`.
fn without_comments_and_strings(value: &[u8]) -> String {
    let (mut plain, mut depth, mut is_quoted) = (String::new(), 0_usize, false);
    let mut bytes = value.iter().copied();
    while let Some(byte) = bytes.next() {
        match byte {
            b'\\' if is_quoted || depth > 0 => _ = bytes.next(),
            b'"' if depth == 0 => is_quoted = !is_quoted,
            _ if is_quoted => {}
            b'(' => depth += 1,
            b')' if depth > 0 => {
                depth -= 1;
                plain.push(' ');
            }
            _ if depth > 0 => {}
            _ => plain.push(char::from(byte)),
        }
    }
    plain
}

/// Returns the unfolded values of all headers called `name`, topmost first. Encoded words are left as they are.
///
/// This reads the bytes, because repairing a header or guessing its charset could turn the sender's text into a result.
fn raw_headers(raw: &[u8], name: &str) -> Vec<Vec<u8>> {
    let lines = raw.split(|byte| *byte == b'\n');
    let lines = lines.map(|line| line.strip_suffix(b"\r").unwrap_or(line));
    let mut values: Vec<Vec<u8>> = Vec::new();
    let mut is_wanted = false;
    for line in lines.take_while(|line| !line.is_empty()) {
        if matches!(line.first(), Some(b' ' | b'\t')) {
            if let Some(value) = values.last_mut().filter(|_| is_wanted) {
                value.extend_from_slice(line);
            }
            continue;
        }
        let colon = line.iter().position(|byte| *byte == b':');
        let colon = colon.filter(|at| line[..*at].trim_ascii_end().eq_ignore_ascii_case(name.as_bytes()));
        is_wanted = colon.is_some();
        values.extend(colon.map(|at| line[at + 1..].to_vec()));
    }
    values
}

#[cfg(test)]
mod tests {
    use super::*;

    fn authenticate(results: &str) -> Authentication {
        let raw = format!("Authentication-Results: {results}\r\nFrom: \"a@b\" <hana@example.org>\r\n\r\nhello");
        check(raw.as_bytes(), Some("mx.shop.example"), "hana@example.org")
    }

    #[test]
    fn an_aligned_pass_verifies_the_sender() {
        for results in [
            "mx.shop.example; dmarc=pass (p=none) header.from=example.org",
            "MX.shop.example 1; spf=fail;\r\n\tdkim=pass header.d=Example.org header.s=one",
            "mx.shop.example; dkim=pass header.i=@example.org",
            "mx.shop.example; dkim=pass header.d=example.org; dmarc=none",
            "mx.shop.example; spf=pass (a (nested) comment) smtp.mailfrom=bounce@example.org",
        ] {
            assert!(authenticate(results).is_verified, "{results}");
        }
    }

    #[test]
    fn nothing_else_verifies_the_sender() {
        for results in [
            "mx.example.net; dmarc=pass header.from=example.org",
            "mx.shop.example.example.net; dmarc=pass header.from=example.org",
            "mx.shop.example; dmarc=fail header.from=example.org",
            "mx.shop.example; spf=pass smtp.mailfrom=x@example.org; dmarc=fail",
            "mx.shop.example; DMARC = Fail (p=none) header.from=example.org; dkim=pass header.d=example.org",
            "mx.shop.example; dmarc=pass header.from=example.net",
            "mx.shop.example; dkim=pass header.d=notexample.org",
            "mx.shop.example; spf=pass smtp.mailfrom=example.org@example.net",
            "mx.shop.example; spf=pass smtp.helo=example.org",
            "mx.shop.example; spf=none (x; dmarc=pass header.from=example.org )",
            "mx.shop.example; spf=none smtp.mailfrom=\"; dmarc=pass header.from=example.org \"@example.net",
            "mx.shop.example; none\r\nAuthentication-Results: mx.shop.example; dmarc=pass header.from=example.org",
            "mx.shop.example; dmarc=pass header.from=example.org\r\nFrom: other@example.org",
        ] {
            assert!(!authenticate(results).is_verified, "{results}");
        }
    }

    #[test]
    fn only_the_literal_address_is_verified() {
        for (author, is_verified) in [
            ("Hana@example.org (Hana)", true),
            ("<\"hana\"@example.org>", true),
            ("<ha na@example.org>", false),
            ("\"hana@example.org\" <other@example.org>", false),
        ] {
            let raw = format!("Authentication-Results: mx; dmarc=pass header.from=example.org\nFrom: {author}\n\n");
            assert_eq!(
                check(raw.as_bytes(), Some("mx"), "hana@example.org").is_verified,
                is_verified,
                "{author}"
            );
        }
    }

    #[test]
    fn an_internationalized_domain_is_verified_in_either_form() {
        for (reported, is_verified) in [
            ("bücher.example", true),
            ("xn--bcher-kva.example", true),
            ("bucher.example", false),
        ] {
            let from = "jo@bücher.example";
            let raw = format!("Authentication-Results: mx; dmarc=pass header.from={reported}\nFrom: Jo <{from}>\n\n");
            assert_eq!(
                check(raw.as_bytes(), Some("mx"), from).is_verified,
                is_verified,
                "{reported}"
            );
        }
    }

    #[test]
    fn reports_only_the_results_of_the_trusted_server() {
        let results = "spf=softfail; dkim=fail; dkim=pass header.d=example.net";
        let expected = Authentication {
            spf: Some("softfail".into()),
            dkim: Some("pass".into()),
            ..Authentication::default()
        };
        assert_eq!(authenticate(&format!("mx.shop.example; {results}")), expected);
        assert_eq!(
            authenticate(&format!("mx.example.net; {results}")),
            Authentication::default()
        );
        let raw = b"Authentication-Results: ; dmarc=pass header.from=example.org\nFrom: hana@example.org\n\n";
        assert_eq!(check(raw, None, "hana@example.org"), Authentication::default());
    }
}

//! Decides whether an email's `From` address is verified, from the `Authentication-Results` header (RFC 8601) that the
//! mailbox's own mail server added.

/// Returns whether the mail server `authserv_id` authenticated the domain of the address `from`.
///
/// Only the topmost header counts, because the sender can write all others. DKIM and SPF need strict alignment. A
/// domain that allows relaxed alignment passes through DMARC.
pub(super) fn is_authenticated(raw: &[u8], authserv_id: &str, from: &str) -> bool {
    // With several authors, the server may have checked another address than the one that is shown.
    let has_one_author = match raw_headers(raw, "from").as_slice() {
        [author] => without_comments_and_strings(author).matches('@').count() == 1,
        _ => false,
    };
    let Some((_, domain)) = from
        .rsplit_once('@')
        .filter(|(_, domain)| has_one_author && !domain.is_empty())
    else {
        return false;
    };
    let Some(header) = raw_headers(raw, "authentication-results").into_iter().next() else {
        return false;
    };
    let header = without_comments_and_strings(&header).to_ascii_lowercase();
    let mut results = header.split(';');
    let server = results.next().and_then(|first| first.split_ascii_whitespace().next());
    server.is_some_and(|server| server.eq_ignore_ascii_case(authserv_id))
        && !results.clone().any(is_dmarc_failure)
        && results.any(|one| passes(one, domain))
}

/// Returns whether one result is `dmarc=fail`, which overrides any pass.
fn is_dmarc_failure(result: &str) -> bool {
    let mut words = result.split('=').flat_map(str::split_ascii_whitespace);
    words.next() == Some("dmarc") && words.next() == Some("fail")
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
    identity.is_some_and(|(_, value)| value.rsplit('@').next() == Some(domain))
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
pub(super) fn raw_headers(raw: &[u8], name: &str) -> Vec<Vec<u8>> {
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

    fn check(results: &str) -> bool {
        let raw = format!("Authentication-Results: {results}\r\nFrom: \"a@b\" <hana@example.org>\r\n\r\nhello");
        is_authenticated(raw.as_bytes(), "mx.shop.example", "hana@example.org")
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
            assert!(check(results), "{results}");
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
            assert!(!check(results), "{results}");
        }
    }
}

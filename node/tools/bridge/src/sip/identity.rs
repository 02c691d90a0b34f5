//! Reads who is calling, whom they dialed and how the call was forwarded from an inbound INVITE.
//!
//! A withheld number never leaves this module, even if the carrier sends it along.

use call_control::{CallDetails, CallReport};
use rsipstack::sip::{Headers, Request};

use super::headers::{Fields, name_in, parameter, uri_in, user_in};

/// What carriers write for a number that the caller withheld: a word, or the word spelled on a keypad.
const WITHHELD: &[&str] = &[
    "anonymous",
    "266696687",
    "1266696687",
    "restricted",
    "7378742833",
    "blocked",
    "2562533",
    "private",
    "withheld",
];
/// What carriers write for a number that they do not know.
const UNAVAILABLE: &[&str] = &["unavailable", "86282452253", "unknown", "8656696"];
/// The number of trailing digits by which a number is recognized, whatever its prefix.
const SUBSCRIBER_DIGITS: usize = 7;

fn is_any(text: &str, words: &[&str]) -> bool {
    let text = text.trim().trim_start_matches('+');
    words.iter().any(|word| word.eq_ignore_ascii_case(text))
}

fn is_placeholder(text: &str) -> bool {
    is_any(text, WITHHELD) || is_any(text, UNAVAILABLE) || text.chars().all(|c| "+0".contains(c))
}

fn is_number(user: &str) -> bool {
    !is_placeholder(user) && user.chars().all(|c| c.is_ascii_digit() || "+-.".contains(c))
}

fn digits(text: &str) -> String {
    text.chars().filter(char::is_ascii_digit).collect()
}

fn printable(text: &str) -> String {
    let letters = text.chars().filter(|c| !c.is_control());
    letters.take(CallDetails::VALUE_MAX).collect()
}

/// Returns whether the `Privacy` header (RFC 3323) has one of `levels`.
fn has_privacy(headers: &Headers, levels: &[&str]) -> bool {
    let mut requested = headers.list("Privacy").flat_map(|value| value.split(';'));
    requested.any(|level| is_any(level, levels))
}

/// Returns whether a `Remote-Party-ID` or `Diversion` entry hides `part`, which is `name` or `uri`.
fn hides(address: &str, part: &str) -> bool {
    let privacy = parameter(address, "privacy").unwrap_or_default().to_ascii_lowercase();
    privacy.contains("full") || privacy.contains(part)
}

/// Returns the first report of the call that `invite` starts.
pub(super) fn report(invite: &Request) -> CallReport {
    let headers = &invite.headers;
    let from = headers.value("From");
    // The network's assertion (RFC 3325) takes precedence over `From`, which the caller chooses.
    let asserted = headers
        .list("P-Asserted-Identity")
        .chain(headers.list("Remote-Party-ID"));
    let addresses: Vec<_> = asserted.chain([from]).collect();
    let numbers = || addresses.iter().copied().map(user_in).filter(|user| is_number(user));
    let caller = numbers().next().unwrap_or_else(|| user_in(from));
    let is_hidden = |part| addresses.iter().any(|address| hides(address, part));
    let withheld = is_placeholder(&caller)
        || is_hidden("uri")
        || has_privacy(headers, &["id", "user", "header"])
        || (is_any(&user_in(from), WITHHELD) && !has_privacy(headers, &["none"]));
    let reveals_caller = |value: &str| {
        let mut numbers = numbers().map(|number| digits(&number));
        withheld && numbers.any(|n| digits(value).contains(&n[n.len().saturating_sub(SUBSCRIBER_DIGITS)..]))
    };
    let mut names = addresses.iter().map(|address| printable(&name_in(address)));
    let name = names.find(|name| !is_placeholder(name) && !is_number(name));
    let verstat = (addresses.iter()).find_map(|one| parameter(uri_in(one), "verstat").or(parameter(one, "verstat")));
    let custom = (headers.iter())
        .map(|header| (header.name().to_ascii_lowercase(), printable(header.value())))
        .filter(|(name, value)| (name.starts_with("x-") || name == "user-to-user") && !reveals_caller(value));
    let (forwarded_from, forward_reason) = forwarding(headers).unzip();
    let details = CallDetails {
        name: name.filter(|_| !withheld && !is_hidden("name")),
        withheld,
        forwarded_from: forwarded_from
            .flatten()
            .filter(|from| !is_placeholder(from) && !reveals_caller(from)),
        forward_reason: forward_reason.map(printable),
        verified: verstat.and_then(|verstat| match verstat.to_ascii_lowercase().as_str() {
            "tn-validation-passed" | "tn-validation-passed-a" => Some(true),
            other => other.starts_with("tn-validation-failed").then_some(false),
        }),
        headers: custom.take(CallDetails::HEADERS_MAX).collect(),
    };
    // Some trunks address the account in the request line, and have the dialed number only in `To`.
    let dialed = [user_in(&format!("<{}>", invite.uri)), user_in(headers.value("To"))];
    CallReport {
        call: format!("{:032x}", rand::random::<u128>()),
        from: if withheld { String::new() } else { caller },
        to: dialed.iter().find(|user| is_number(user)).unwrap_or(&dialed[0]).clone(),
        details,
        ..CallReport::default()
    }
}

/// Returns who last forwarded the call, unless that is private, and why. Reads `Diversion` (RFC 5806), or else
/// `History-Info` (RFC 7044) with the causes of RFC 4458.
fn forwarding(headers: &Headers) -> Option<(Option<String>, &str)> {
    if let Some(latest) = headers.list("Diversion").next() {
        let reason = parameter(latest, "reason").unwrap_or("unknown");
        return Some(((!hides(latest, "uri")).then(|| user_in(latest)), reason));
    }
    let history: Vec<_> = headers.list("History-Info").collect();
    let step = history.windows(2).rfind(|step| user_in(step[0]) != user_in(step[1]))?;
    let reason = match parameter(uri_in(step[1]), "cause") {
        Some("302") => "unconditional",
        Some("408") => "no-answer",
        Some("480" | "487") => "deflection",
        Some("486") => "user-busy",
        Some("503") => "unavailable",
        _ => "unknown",
    };
    let is_private = has_privacy(headers, &["history"]) || step[0].to_ascii_lowercase().contains("privacy=history");
    Some(((!is_private).then(|| user_in(step[0])), reason))
}

#[cfg(test)]
mod tests {
    use rsipstack::sip::SipMessage;

    use super::*;

    fn read(from: &str, more: &str) -> CallReport {
        let text = format!("INVITE sip:account@host SIP/2.0\r\nFrom: {from}\r\nTo: <tel:+813>\r\n{more}\r\n\r\n");
        match SipMessage::try_from(text.as_bytes()) {
            Ok(SipMessage::Request(invite)) => report(&invite),
            other => panic!("{other:?}"),
        }
    }

    #[test]
    fn asserted_identity_takes_precedence() {
        let asserted = "P-Asserted-Identity: <sip:hana@ims>, <tel:+8190;verstat=TN-Validation-Passed>";
        let call = read("\"Sato, Hana\" <sip:100@pbx>", asserted);
        assert_eq!((call.from.as_str(), call.to.as_str()), ("+8190", "+813"));
        assert_eq!(
            (call.details.name.as_deref(), call.details.verified),
            (Some("Sato, Hana"), Some(true))
        );
    }

    #[test]
    fn withheld_identity_is_not_reported() {
        for (from, more) in [
            ("<sip:+266696687@host>", ""),
            ("<sip:0000000000@host>", ""),
            (
                "Hana <tel:+819055550100>",
                "Privacy: critical;id\r\nX-Ani: 090-5555-0100",
            ),
            ("<sip:anonymous@host>", "P-Asserted-Identity: Hana <tel:+819055550100>"),
            ("<sip:trunk@host>", "Remote-Party-ID: <tel:+819055550100>;privacy=full"),
        ] {
            let call = read(from, more);
            let nothing = CallDetails {
                withheld: true,
                ..CallDetails::default()
            };
            assert_eq!((call.from.as_str(), call.details), ("", nothing), "{from}");
        }
    }

    #[test]
    fn latest_forwarding_is_reported() {
        for (more, from) in [
            (
                "Diversion: <tel:2>;reason=\"user-busy\", <tel:1>;reason=away",
                Some("2"),
            ),
            ("Diversion: <tel:2>;reason=user-busy;privacy=full", None),
            (
                "History-Info: <sip:2@host>;index=1, <sip:3@host;cause=486>;index=1.1",
                Some("2"),
            ),
        ] {
            let details = read("<tel:+8190>", more).details;
            assert_eq!(details.forwarded_from.as_deref(), from);
            assert_eq!(details.forward_reason.as_deref(), Some("user-busy"));
        }
    }
}

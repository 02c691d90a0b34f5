//! Reads the verdict of the spam filter in front of a mailbox.

use crate::Message;
use crate::phrases::{Phrases, keyword, normalize};

const SPAM: Phrases = Phrases("yes|true|1|spam|junk|fail|reject|add|add_header|rewrite|rewrite_subject|quarantine");
const NOT_SPAM: Phrases = Phrases("no|false|0|ham|innocent|notspam|pass");
/// The headers whose first word is a verdict, and the filters that write them.
const VERDICT_HEADERS: [(&str, &str); 13] = [
    ("x-spam-status", "spamassassin"),
    ("x-spam-flag", "spamassassin"),
    ("x-spam", "rspamd"),
    ("x-rspamd-action", "rspamd"),
    ("x-ses-spam-verdict", "ses"),
    ("x-ses-virus-verdict", "ses"),
    ("x-gm-spam", "google"),
    ("x-gm-phishy", "google"),
    ("x-mailgun-sflag", "mailgun"),
    ("x-barracuda-spam-status", "barracuda"),
    ("x-bogosity", "bogofilter"),
    ("x-dspam-result", "dspam"),
    ("x-recommended-action", "spamexperts"),
];
/// The lowest spam confidence level (SCL) that Microsoft treats as spam.
const MICROSOFT_SPAM_LEVEL: i8 = 5;
const SUBJECT_TAGS: [&str; 5] = ["[spam]", "***spam***", "*****spam*****", "*** spam ***", "{spam?}"];

/// A spam filter's opinion of an email.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Verdict {
    /// Whether the filter considers the email spam, phishing or malware.
    pub is_spam: bool,
    /// The filter whose header format was found, such as `rspamd`, or `subject` for a tag in the subject.
    pub filter: &'static str,
    /// The score on the filter's own scale. Always finite.
    pub score: Option<f64>,
}

/// Returns the verdict in an email's headers, if any.
///
/// A spam verdict overrides all others, so a sender gains nothing by adding headers. A score alone is not a verdict,
/// because only the filter knows its threshold.
pub fn verdict(message: &Message) -> Option<Verdict> {
    let keywords = VERDICT_HEADERS.into_iter().flat_map(|(name, filter)| {
        message
            .headers(name)
            .filter_map(move |value| from_keyword(value, filter))
    });
    // For example, `default: True [16.10 / 15.00]; …`.
    let rspamd = message
        .headers("x-spamd-result")
        .filter_map(|value| from_keyword(value.split_once(':')?.1, "rspamd"));
    let verdicts = keywords
        .chain(rspamd)
        .chain(microsoft(message))
        .chain(subject_tag(message));
    let mut verdict = verdicts.min_by_key(|verdict| !verdict.is_spam)?;
    let score_headers = ["x-spam-score", "x-rspamd-score", "x-mailgun-sscore"];
    verdict.score = verdict
        .score
        .or_else(|| score_headers.iter().find_map(|name| number(message.header(name)?)));
    Some(verdict)
}

fn from_keyword(value: &str, filter: &'static str) -> Option<Verdict> {
    let word = keyword(value);
    let is_spam = SPAM.includes(&word);
    let score = ["score=", "hits=", "["]
        .iter()
        .find_map(|marker| number(value.split_once(marker)?.1));
    (is_spam || NOT_SPAM.includes(&word)).then_some(Verdict { is_spam, filter, score })
}

fn microsoft(message: &Message) -> Option<Verdict> {
    let fields = message
        .headers("x-forefront-antispam-report")
        .flat_map(|report| report.split(';'));
    let levels = fields.filter_map(|field| field.trim().strip_prefix("SCL:"));
    let levels = levels.chain(message.headers("x-ms-exchange-organization-scl"));
    let level = levels.filter_map(|level| level.trim().parse::<i8>().ok()).max()?;
    Some(Verdict {
        is_spam: level >= MICROSOFT_SPAM_LEVEL,
        filter: "microsoft",
        score: Some(level.into()),
    })
}

/// A tag after `Re:` does not count, because the customer's own filter added it to the email that they are answering.
fn subject_tag(message: &Message) -> Option<Verdict> {
    let subject = normalize(&message.subject);
    let is_spam = SUBJECT_TAGS.iter().any(|tag| subject.starts_with(tag));
    is_spam.then_some(Verdict {
        is_spam,
        filter: "subject",
        score: None,
    })
}

fn number(text: &str) -> Option<f64> {
    keyword(text).parse().ok().filter(|number: &f64| number.is_finite())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reads_the_verdicts_of_common_filters() {
        for (headers, expected) in [
            ("X-Spam-Status: Yes, score=19.2 required=5.0", Some((true, Some(19.2)))),
            ("X-Spam-Status: No, score=-1 tests=BAYES_00", Some((false, Some(-1.0)))),
            (
                "X-Spam-Flag: NO\nX-Spam-Flag: YES\nX-Spam-Score: NaN",
                Some((true, None)),
            ),
            (
                "X-Spamd-Result: default: True [16.10 / 15.00];",
                Some((true, Some(16.1))),
            ),
            (
                "X-Rspamd-Action: add header\nX-Rspamd-Score: 7",
                Some((true, Some(7.0))),
            ),
            ("X-Rspamd-Action: no action", Some((false, None))),
            (
                "X-Forefront-Antispam-Report: LANG:en;SCL:5;SFV:SPM",
                Some((true, Some(5.0))),
            ),
            ("X-MS-Exchange-Organization-SCL: -1", Some((false, Some(-1.0)))),
            (
                "X-SES-Spam-Verdict: PASS\nX-SES-Virus-Verdict: FAIL",
                Some((true, None)),
            ),
            ("Subject: ***SPAM*** Watches", Some((true, None))),
            ("Subject: Re: [SPAM] Your order", None),
            ("X-Spam-Score: 12", None),
        ] {
            let found = verdict(&crate::parse_headers(format!("{headers}\n\n").as_bytes()));
            assert_eq!(found.map(|found| (found.is_spam, found.score)), expected, "{headers}");
        }
    }
}

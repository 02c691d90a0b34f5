//! Reads the part of a report that is written for people.

use std::sync::LazyLock;

use regex::Regex;

use super::{PART_MAX_BYTES, ReportKind};
use crate::phrases::{Phrases, normalize, truncate};
use crate::{Message, sender, subject};

/// Words for a failed delivery, in a subject or a text.
const FAILURE: Phrases = Phrases(
    "undeliver|not deliver|not be deliver|n't be deliver|n't deliver|non-deliver|nondeliver|unable to deliver|\
     n't able to deliver|failed to deliver|delivery fail|delivery has failed|failed deliver|delivery problem|\
     delivery error|error delivering|failure notice|mail failure|mail failed|failed mail|\
     returned mail|returned to sender|\
     permanent error|permanent fail|failed permanently|fatal error|did not reach|user unknown|unknown user|\
     no such user|unknown recipient|invalid recipient|mailbox full|mailbox is full|mailbox unavailable|over quota|\
     quota exceeded|unzustellbar|nicht zugestellt|nicht zustellbar|non remis|pas pu être remis|non distribu|\
     no se puede entregar|no se pudo entregar|no entregado|não entregue|não é possível entregar|non recapitabile|\
     mancato recapito|onbestelbaar|niet bezorgd|olevererbart|kan ikke leveres|ei voi toimittaa|niedostarcz|\
     nie można dostarczyć|nedoručiteln|kézbesíthetetlen|teslim edilemez|не доставлено|не удается доставить|配信不能|\
     配信できま|送信できま|送信に失敗|配信に失敗|エラー通知|退信|无法投递|未送达|無法傳遞|배달되지 않음|발송 실패",
);
const REPORT_SUBJECT: Phrases = Phrases("delivery status|delivery notification|delivery report|mail system error");
const DELAY_SUBJECT: Phrases =
    Phrases("delay|for past|verzöger|retard|retras|ritard|atrasad|vertraagd|задерж|遅延|延迟");
/// These must not occur in a final failure, which often mentions temporary errors and earlier attempts.
const DELAY: Phrases = Phrases(
    "warning message only|warning only|only a warning|just a warning|will be retried|will retry|will keep trying|\
     will continue to try|will continue trying|attempts will continue|still being retried|not yet been delivered|\
     not been delivered yet|n't been delivered yet|has been delayed|delivery is delayed|not need to resend|\
     no need to resend|only a temporary failure",
);
const SUCCESS: Phrases =
    Phrases("successfully delivered|delivered successfully|successfully relayed|has been delivered|was delivered to");
/// The labels of lines whose addresses are not failed recipients.
const NOT_RECIPIENT: Phrases = Phrases("from:|sender:|reply-to:|cc:|message-id|references:");

/// An SMTP error code, or an enhanced status code (RFC 3463) that is not part of an IP address.
static STATUS_CODE: LazyLock<Regex> = LazyLock::new(|| {
    Regex::new(
        r"(?m-u)(?:^|[ \t(\[#:'])(?:(?:421|45[0-4]|55[0-4]|571)[ :-]+[A-Za-z<]|[45]\.[0-7]\.\d{1,3}(?:$|[ )\]]))",
    )
    .expect("the pattern is valid")
});
/// A header that shows the start of the returned email. People do not quote these.
static TRACE_HEADER: LazyLock<Regex> = LazyLock::new(|| {
    Regex::new(r"(?im-u)^[ \t>]*(?:received|return-path|dkim-signature|mime-version):").expect("the pattern is valid")
});
/// A line such as `--- Below this line is a copy of the message.`
static SEPARATOR: LazyLock<Regex> = LazyLock::new(|| {
    Regex::new(r"(?im-u)^[ |]*--[ -~]*(?:copy of|original (?:message|mail)|(?:unsent|returned) message|message (?:text|headers?) follow)").expect("the pattern is valid")
});

/// The text that a mail server wrote.
pub(super) struct Notice<'a> {
    /// The text without the returned email, whose words say nothing about the delivery.
    pub text: &'a str,
    /// Whether the headers of the returned email follow the text.
    pub quotes_headers: bool,
    normalized: String,
    subject_label: String,
}

impl<'a> Notice<'a> {
    pub(super) fn new(message: &'a Message) -> Self {
        let text = truncate(&message.text, PART_MAX_BYTES);
        let headers = TRACE_HEADER.find(text);
        let end = headers
            .into_iter()
            .chain(SEPARATOR.find(text))
            .map(|found| found.start())
            .min();
        let text = &text[..end.unwrap_or(text.len())];
        Self {
            text,
            quotes_headers: headers.is_some(),
            normalized: normalize(text),
            subject_label: subject::label(&message.subject),
        }
    }

    pub(super) fn has_report_subject(&self) -> bool {
        FAILURE.occur_in(&self.subject_label) || REPORT_SUBJECT.occur_in(&self.subject_label)
    }

    pub(super) fn has_report_wording(&self) -> bool {
        FAILURE.occur_in(&self.normalized) || DELAY.occur_in(&self.normalized)
    }

    pub(super) fn has_status_code(&self) -> bool {
        STATUS_CODE.is_match(self.text)
    }

    /// Returns what the notice reports. In doubt it is a failure, so that somebody looks at it.
    pub(super) fn kind(&self) -> ReportKind {
        // A quoted subject such as "Your order has been delayed" is not the server's wording.
        let lines = self
            .text
            .lines()
            .map(normalize)
            .filter(|line| !line.is_empty() && !line.starts_with("subject:"));
        let text = lines.collect::<Vec<_>>().join(" ");
        let has_failure = FAILURE.occur_in(&self.subject_label) || FAILURE.occur_in(&text) || self.has_status_code();
        if DELAY_SUBJECT.occur_in(&self.subject_label) || DELAY.occur_in(&text) {
            ReportKind::Delayed
        } else if SUCCESS.occur_in(&text) && !has_failure {
            ReportKind::Delivered
        } else {
            ReportKind::Failed
        }
    }

    /// Returns the text from the first paragraph that has a status code, or else all of it.
    pub(super) fn reason(&self) -> &'a str {
        let start = STATUS_CODE
            .find(self.text)
            .and_then(|code| self.text[..code.start()].rfind("\n\n"));
        &self.text[start.unwrap_or(0)..]
    }

    /// Returns the addresses that the notice is about.
    pub(super) fn recipients(&self, message: &Message) -> Vec<String> {
        if let Some(stated) = message.header("x-failed-recipients") {
            return addresses(truncate(stated, PART_MAX_BYTES)).collect();
        }
        let is_recipient = |address: &String| {
            !sender::is_no_reply(address) && message.to.first().is_none_or(|to| to.address != *address)
        };
        let lines = self
            .text
            .lines()
            .map(normalize)
            .filter(|line| !NOT_RECIPIENT.occur_in(line));
        // A quoted `To` header also lists the recipients who did get the email.
        let (quoted, stated): (Vec<_>, Vec<_>) = lines.partition(|line| line.starts_with("to:"));
        let found = [stated, quoted].map(|lines| addresses(&lines.join(" ")).filter(is_recipient).collect::<Vec<_>>());
        found.into_iter().find(|found| !found.is_empty()).unwrap_or_default()
    }
}

/// Returns the email addresses in a text, in lowercase.
pub(super) fn addresses(text: &str) -> impl Iterator<Item = String> {
    let words = text.split(|c: char| c.is_whitespace() || "<>()[],;:、。「」（）：".contains(c));
    words.filter_map(|word| {
        let (local_part, domain) = word.trim_matches(['.', '\'', '"', '*']).rsplit_once('@')?;
        let local_part = local_part.trim_matches('"');
        (!local_part.is_empty() && domain.contains('.'))
            .then(|| unescape(&format!("{local_part}@{domain}")).to_lowercase())
    })
}

/// Decodes the `\x{82B1}` escapes of an internationalized address (RFC 6533, section 3).
fn unescape(address: &str) -> String {
    let mut pieces = address.split("\\x{");
    let mut plain = pieces.next().unwrap_or_default().to_owned();
    for piece in pieces {
        let (code, rest) = piece.split_once('}').unwrap_or(("", piece));
        plain.extend(u32::from_str_radix(code, 16).ok().and_then(char::from_u32));
        plain.push_str(rest);
    }
    plain
}

//! Prints how email files are classified, one JSON object per line, to measure the rules against a corpus.
//!
//! ```text
//! cargo run -p kaiwa-mail --example classify -- FILE...
//! ```

use std::io::Write;

use mail::report::{self, Envelope};
use mail::{automatic, requester, spam};
use serde_json::json;

fn main() -> std::io::Result<()> {
    let context = requester::Context {
        is_own: &|_| false,
        is_from_staff: true,
    };
    for path in std::env::args().skip(1) {
        let raw = std::fs::read(&path)?;
        let message = mail::parse(&raw).unwrap_or_else(|_| mail::parse_headers(&raw));
        let [report, at_bounce_address] = [false, true].map(|to_bounce_address| {
            let report = report::detect(
                &message,
                Envelope {
                    sender: None,
                    to_bounce_address,
                },
            )?;
            Some(json!({
                "kind": format!("{:?}", report.kind),
                "recipients": report.recipients,
                "reason": report.reason,
                "original_message_id": report.original_message_id,
            }))
        });
        let line = json!({
            "path": path,
            "subject": message.subject,
            "report": report,
            "report_at_bounce_address": at_bounce_address,
            "automatic": automatic::detect(&message, None).map(automatic::Automatic::as_str),
            "spam": spam::verdict(&message).map(|verdict| verdict.is_spam),
            "requester": requester::find(&message, &context).map(|requester| requester.mailbox.address),
        });
        writeln!(std::io::stdout(), "{line}")?;
    }
    Ok(())
}

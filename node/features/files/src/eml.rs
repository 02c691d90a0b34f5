//! Finds the attachments inside a file that is an email.

use runtime::problem::Problem;

/// The maximum depth of emails inside emails. Each level is parsed for every request.
const DEPTH_MAX: usize = 8;

/// Parses an email, or fails with `invalid_value` if `raw` is something else.
pub(crate) fn parse(raw: &[u8]) -> Result<mail::Message, Problem> {
    let message = mail::parse(raw).ok().filter(|message| !message.fields.is_empty());
    message.ok_or_else(|| {
        Problem::unprocessable(
            "invalid_value",
            "the file cannot be read as an email; download it instead",
        )
    })
}

/// Returns the attachment at `part`. For example, `0.2` is the third attachment of the first attachment.
pub(crate) fn attachment(raw: Vec<u8>, part: &str) -> Result<mail::Attachment, Problem> {
    let unknown = || Problem::not_found("unknown_file", "the email has no such attachment");
    let mut found = mail::Attachment {
        content: raw,
        ..mail::Attachment::default()
    };
    for index in part.splitn(DEPTH_MAX, '.') {
        let index = index.parse().map_err(|_| unknown())?;
        found = parse(&found.content)?
            .attachments
            .into_iter()
            .nth(index)
            .ok_or_else(unknown)?;
    }
    Ok(found)
}

//! Validates the recipients, text and files of a request to send an email.

use std::collections::HashSet;

use engine::AppState;
use engine::query::{self, FileState};
use protocol::access::Identity;
use routing::conversation::email::{Attachment, Mailbox};
use routing::conversation::files::FileHead;
use routing::conversation::outbound_email::{ATTACHMENTS_MAX, RECIPIENTS_MAX};
use routing::ids::FileId;
use runtime::problem::Problem;
use text::markdown;

use super::context::DraftContext;
use super::model::{EmailMode, SendEmailRequest};
use crate::email::addresses::{AddressSet, SendingAccount, SendingAccounts, smtp_address};

/// Returns `To`, `Cc` and `Bcc`. An address that is repeated keeps its first place.
pub(super) fn recipients(request: &SendEmailRequest, accounts: &SendingAccounts) -> Result<[Vec<Mailbox>; 3], Problem> {
    if request.to.is_empty() {
        return Err(Problem::invalid(
            "missing_field",
            "/to",
            "an email needs at least one recipient in `to`",
        ));
    }
    if request.to.len() + request.cc.len() + request.bcc.len() > RECIPIENTS_MAX {
        let detail = format!("an email can have at most {RECIPIENTS_MAX} recipients, including `cc` and `bcc`");
        return Err(Problem::invalid("too_many_recipients", "/to", detail));
    }
    let (mut lists, mut seen) = (<[Vec<Mailbox>; 3]>::default(), AddressSet::default());
    let fields = [("to", &request.to), ("cc", &request.cc), ("bcc", &request.bcc)];
    for (list, (field, given)) in lists.iter_mut().zip(fields) {
        for (index, recipient) in given.iter().enumerate() {
            let (address, pointer) = (
                recipient.address.trim().to_lowercase(),
                format!("/{field}/{index}/address"),
            );
            if smtp_address(&address).is_none() {
                return Err(Problem::invalid(
                    "invalid_address",
                    pointer,
                    format!("{address:?} is not a valid email address"),
                ));
            }
            if accounts.is_own(&address) {
                let detail = format!("{address} is one of your own mailboxes; transfer the conversation instead");
                return Err(Problem::invalid("own_address", pointer, detail));
            }
            if seen.insert(&address) {
                let name = recipient.name.clone().filter(|name| !name.trim().is_empty());
                list.push(Mailbox { name, address });
            }
        }
    }
    Ok(lists)
}

/// Refuses the visible recipients that are in `revoked`, unless they have `regrant`. The author may have loaded them
/// before a colleague revoked their grant.
pub(super) fn check_grants(request: &SendEmailRequest, revoked: &AddressSet) -> Result<(), Problem> {
    let detail = "staff have revoked this recipient's copies; remove the recipient, or set its `regrant`";
    let mut problem = Problem::unprocessable("grant_revoked", detail);
    for (field, given) in [("to", &request.to), ("cc", &request.cc)] {
        for (index, recipient) in given.iter().enumerate() {
            if recipient.regrant != Some(true) && revoked.contains(&recipient.address) {
                problem = problem.at(format!("/{field}/{index}/address"));
            }
        }
    }
    if problem.errors.is_empty() {
        Ok(())
    } else {
        Err(problem)
    }
}

pub(super) fn check_text(request: &SendEmailRequest) -> Result<(), Problem> {
    let (pointer, detail) = if request
        .subject
        .as_ref()
        .is_some_and(|subject| subject.contains(['\r', '\n']))
    {
        ("/subject", "the subject must not contain line breaks")
    } else if !["text/plain", markdown::MEDIA_TYPE].contains(&request.body.media_type.as_str()) {
        ("/body/media_type", "the body must be `text/plain` or `text/markdown`")
    } else if request.body.text.trim().is_empty()
        && request.attachments.is_empty()
        && request.mode != EmailMode::Forward
    {
        ("/body/text", "an email needs a text or an attachment")
    } else {
        return Ok(());
    };
    Err(Problem::invalid("invalid_value", pointer, detail))
}

/// The files of an email.
#[derive(Default)]
pub(super) struct Files {
    pub attachments: Vec<Attachment>,
    /// Those that have no transcript entry yet.
    pub staged: Vec<FileHead>,
}

/// Looks up the attachments and embedded images, all of which must belong to the conversation.
pub(super) async fn files(
    state: &AppState,
    identity: &Identity,
    request: &SendEmailRequest,
    context: &DraftContext,
    account: &SendingAccount,
) -> Result<Files, Problem> {
    let unknown = || {
        Problem::not_found(
            "unknown_file",
            "an attachment or image is not a file of this conversation",
        )
    };
    let mut images = Vec::<FileId>::new();
    if request.body.media_type == markdown::MEDIA_TYPE {
        for url in markdown::image_urls(&request.body.text) {
            images.extend(
                url.strip_prefix("cid:")
                    .map(str::parse::<FileId>)
                    .transpose()
                    .map_err(|_| unknown())?,
            );
        }
    }
    let mut seen = HashSet::new();
    let ids: Vec<FileId> = images
        .iter()
        .chain(&request.attachments)
        .copied()
        .filter(|id| seen.insert(*id))
        .collect();
    if ids.len() > ATTACHMENTS_MAX {
        let detail = format!("an email can have at most {ATTACHMENTS_MAX} files, including images");
        return Err(Problem::invalid("email_too_large", "/attachments", detail));
    }
    let mut files = Files::default();
    for file in ids {
        let Some(FileState::Whole(head)) = state.query(identity.tenant, query::File(file)).await? else {
            return Err(unknown());
        };
        if head.conversation != context.view.conversation || (head.staged && head.by != identity.principal()) {
            return Err(unknown());
        }
        let inline = images.contains(&file);
        // The forwarded HTML refers to its images by their original IDs.
        let original = context.forwardable().iter().find(|original| original.file == file);
        files.attachments.push(match original {
            Some(original) if request.mode == EmailMode::Forward && !inline => original.clone(),
            _ => Attachment {
                file,
                name: head.name.clone(),
                media_type: head.media_type.clone(),
                bytes: head.bytes,
                content_id: inline.then(|| file.to_string()),
                inline,
            },
        });
        if head.staged {
            files.staged.push(head);
        }
    }
    let (bytes, max_bytes) = (
        files.attachments.iter().map(|file| file.bytes).sum::<u64>(),
        account.attachments_max_bytes(),
    );
    if bytes > max_bytes {
        let detail = format!(
            "the files have {bytes} bytes, but this mailbox sends at most {} MiB per email",
            max_bytes >> 20
        );
        return Err(Problem::invalid("email_too_large", "/attachments", detail));
    }
    Ok(files)
}

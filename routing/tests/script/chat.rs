//! Parses the script commands for events from messaging services.

use routing::command::{Command, Principal, RedactedKind, Redaction};
use routing::conversation::channels::ChannelAddress;
use routing::conversation::chat::{ChannelEvent, ChatEventKind, ChatInput, RecordChatEvent, ResolvedStart};
use routing::conversation::files::{Blob, FileRole, SmallFile};
use routing::ids::{Channel, CustomerId, FileId};
use routing::settings::Classification;

use super::parse::{Arguments, Fallible, Names, attributes, body, parts};

/// Parses `[details=text] [target=7] [files=1,2] [sent=5s]`.
pub(super) fn input(args: &mut Arguments<'_>) -> Fallible<ChatInput> {
    let files = parts(args.key("files")).map(|file| file.parse().map(FileId));
    Ok(ChatInput {
        files: files.collect::<Result<_, _>>()?,
        at_ms: Some(args.duration("sent", u64::MAX)?),
        reply_context: None,
        target: args.key("target").map(str::parse).transpose()?,
        details: args.key("details").map(str::to_owned),
    })
}

/// Parses `chat_event hana@line id=7 details=text [echo] [referral] [found=c1] [new=c2 queues=support]`.
pub(super) fn event(names: &mut Names, args: &mut Arguments<'_>) -> Fallible<Command> {
    let from = args.next("customer@account")?;
    let (customer, account) = from.split_once('@').ok_or("customer@account")?;
    let queues = parts(args.key("queues")).map(|queue| names.queue(queue)).collect();
    let fallback = args.key("new").map(|name| ResolvedStart {
        conversation: names.conversation(name),
        channel: Channel(account.to_owned()),
        classification: Classification {
            queues,
            priority: 5,
            ..Classification::default()
        },
    });
    Ok(Command::RecordChatEvent(Box::new(RecordChatEvent {
        from: ChannelAddress {
            account: account.into(),
            address: customer.into(),
        },
        provider: args.number("id", 0)?,
        customer: CustomerId(customer.to_owned()),
        conversation: args.key("found").map(|name| names.conversation(name)),
        fallback,
        kind: match (args.flag("echo"), args.flag("referral")) {
            (true, _) => ChatEventKind::Echo,
            (_, true) => ChatEventKind::Referral,
            _ => ChatEventKind::Other,
        },
        attributes: attributes(args),
        input: input(args)?,
    })))
}

/// Parses `download c1 store FILE`, `download c1 fail FILE` or `download c1 redact SEQ`.
pub(super) fn download(names: &mut Names, args: &mut Arguments<'_>) -> Fallible<Command> {
    let conversation = names.conversation(args.next("conversation")?);
    let (outcome, number) = (args.next("outcome")?, args.next("number")?.parse::<u64>()?);
    let (file, by) = (FileId(number.into()), Principal::Admin("root".to_owned()));
    Ok(match outcome {
        "store" => Command::StoreFile(Box::new(SmallFile {
            file,
            conversation,
            by,
            name: "photo.png".to_owned(),
            role: FileRole::Download,
            media_type: "image/png".to_owned(),
            sha256: [0; 32],
            content: Blob([].into()),
        })),
        "fail" => Command::FailDownload {
            conversation,
            file,
            reason: "it has expired".to_owned(),
        },
        "redact" => Command::Redact(Box::new(Redaction {
            conversation,
            seq: number,
            expected: None,
            prev_for_customer: 0,
            at_ms: 0,
            kind: RedactedKind::ChannelEvent {
                event: Box::new(ChannelEvent {
                    of: None,
                    target: None,
                    at_ms: None,
                    details: String::new(),
                    files: Vec::new(),
                }),
                cancels_downloads: true,
            },
            body: body("[redacted]"),
            attributes: Default::default(),
            by,
        })),
        other => return Err(format!("unexpected `{other}`").into()),
    })
}

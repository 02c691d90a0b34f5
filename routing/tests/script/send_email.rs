//! Parses the script commands that send email.

use routing::command::{Command, RecordEmail, SendEmail};
use routing::conversation::email::{Email, Mailbox};
use routing::conversation::outbound_email::Composition;
use routing::ids::ConversationId;

use super::parse::{Arguments, Fallible, Names, author, body, parts};

fn email(args: &mut Arguments<'_>) -> Email {
    let mailbox = |address: &str| Mailbox {
        name: None,
        address: address.to_owned(),
    };
    Email {
        account: args.key("account").unwrap_or("email").to_owned(),
        from: mailbox("help@shop.example"),
        to: parts(args.key("to")).map(mailbox).collect(),
        composition: Some(Composition::default()),
        ..Email::default()
    }
}

/// Parses the rest of `send_email c1 mia to=ann [account=email] [side] TEXT`.
pub(super) fn send(names: &mut Names, conversation: ConversationId, args: &mut Arguments<'_>) -> Fallible<Command> {
    Ok(Command::SendEmail(Box::new(SendEmail {
        conversation,
        author: author(names, args)?,
        email: email(args),
        starts_side: args.flag("side"),
        body: body(args.next("text")?),
        staged: Vec::new(),
    })))
}

/// Parses the rest of `record_email c1 SEQ to=ann [includes=SEQ]`.
pub(super) fn record(conversation: ConversationId, args: &mut Arguments<'_>) -> Fallible<Command> {
    Ok(Command::RecordEmail(Box::new(RecordEmail {
        conversation,
        of: args.next("seq")?.parse()?,
        email: email(args),
        includes: parts(args.key("includes")).map(str::parse).collect::<Result<_, _>>()?,
    })))
}

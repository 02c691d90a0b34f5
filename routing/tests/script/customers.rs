//! Parses the script commands for channel messages, contacts and bot turns.

use routing::command::{Command, Principal, Value};
use routing::conversation::channels::{
    ACCOUNT_KIND, Bounce, ChannelAddress, DeliveryStatus, OutboundStart, SentMessage,
};
use routing::conversation::email::{Email, Mailbox, SenderClaim};
use routing::conversation::quarantine::QuarantineReason;
use routing::conversation::turn::{BotActions, BotOutcome, Turn};
use routing::conversation::verification::VerificationSource;
use routing::ids::{Channel, CustomerId};
use routing::platform::contacts::ContactUpdate;
use routing::settings::Classification;
use routing::settings::resources::{ResourceChange, ResourceContent, ResourceId};

use super::parse::{Arguments, Fallible, Names, attributes, body, classification, parts, principal};

/// Parses an inbound message, such as `receive c1 hana@line id=7 queues=support text`. If the message starts a new
/// conversation, that conversation is named `c1`.
pub(super) fn receive(names: &mut Names, args: &mut Arguments<'_>) -> Fallible<Command> {
    let conversation = names.conversation(args.next("conversation")?);
    let (customer, account) = args
        .next("customer@account")?
        .split_once('@')
        .ok_or("customer@account")?;
    let queues = parts(args.key("queues")).map(|queue| names.queue(queue)).collect();
    Ok(Command::ReceiveMessage {
        from: ChannelAddress {
            account: account.into(),
            address: customer.into(),
        },
        claim: email(args)?,
        provider: args.number("id", 0)?,
        thread: args.key("thread").map(|name| names.conversation(name)),
        continues_recent: args.flag("goes_on"),
        is_opt_out: args.flag("stops"),
        conversation,
        channel: Channel(args.key("channel").unwrap_or(account).to_owned()),
        customer: CustomerId(customer.to_owned()),
        attributes: attributes(args),
        chat: args
            .flag("messaging")
            .then(|| super::chat::input(args))
            .transpose()?
            .map(Box::new),
        classification: Classification {
            queues,
            priority: 5,
            ..Classification::default()
        },
        body: body(args.next("text")?),
    })
}

/// Parses what makes an inbound message an email: `message_id=a [references=b,c] [cc=bob] [side=3] [away] [spam]`.
fn email(args: &mut Arguments<'_>) -> Fallible<Option<Box<SenderClaim>>> {
    let Some(message_id) = args.key("message_id") else {
        return Ok(None);
    };
    let mailbox = |address: &str| Mailbox {
        name: None,
        address: address.to_owned(),
    };
    let email = Email {
        message_id: Some(message_id.to_owned()),
        references: parts(args.key("references")).map(str::to_owned).collect(),
        cc: parts(args.key("cc")).map(mailbox).collect(),
        side: args.key("side").map(str::parse).transpose()?,
        automatic: args
            .flag("away")
            .then(|| routing::conversation::channels::AUTO_REPLY.to_owned()),
        source: VerificationSource::FromHeader,
        ..Email::default()
    };
    let quarantine = args.flag("spam").then_some(QuarantineReason::Spam);
    Ok(Some(Box::new(SenderClaim {
        email,
        quarantine,
        ..SenderClaim::default()
    })))
}

/// Parses `accounts chat email`, which creates these channel accounts.
pub(super) fn accounts(args: &mut Arguments<'_>) -> Command {
    let create = |name: &str| ResourceChange {
        resource: ResourceId {
            kind: ACCOUNT_KIND.to_owned(),
            name: name.to_owned(),
        },
        expected: None,
        content: Some(ResourceContent {
            body: "{}".into(),
            needs: Vec::new(),
        }),
    };
    Command::ChangeResources {
        changes: std::iter::from_fn(|| args.more()).map(create).collect(),
        by: Principal::Admin("root".to_owned()),
        note: String::new(),
    }
}

/// Parses a script line that starts an outbound conversation.
///
/// The syntax is `write_first CONVERSATION CUSTOMER@ACCOUNT queue=QUEUE [answers=DURATION] [pace=DURATION] TEXT`.
/// `answers` sets how long the customer has to reply (one day by default), and `pace` sets the minimum time until
/// the queue's next outbound message.
pub(super) fn write_first(names: &mut Names, args: &mut Arguments<'_>) -> Fallible<Command> {
    let conversation = names.conversation(args.next("conversation")?);
    let (customer, account) = args
        .next("customer@account")?
        .split_once('@')
        .ok_or("customer@account")?;
    Ok(Command::BeginOutbound {
        to: ChannelAddress {
            account: account.into(),
            address: customer.into(),
        },
        conversation,
        channel: Channel(account.to_owned()),
        customer: CustomerId(customer.to_owned()),
        attributes: attributes(args),
        queue: names.queue(args.key("queue").ok_or("queue")?),
        reply_window_ms: args.duration("answers", 86_400_000)?,
        pace_ms: args.duration("pace", 0)?,
        body: body(args.next("text")?),
    })
}

/// Parses `start_outbound c1 hana@email queues=support TEXT`. The principal of the line's `key=` is the author.
pub(super) fn start_outbound(names: &mut Names, args: &mut Arguments<'_>) -> Fallible<Command> {
    let conversation = names.conversation(args.next("conversation")?);
    let (customer, account) = args
        .next("customer@account")?
        .split_once('@')
        .ok_or("customer@account")?;
    Ok(Command::StartOutbound(Box::new(OutboundStart {
        to: ChannelAddress {
            account: account.into(),
            address: customer.into(),
        },
        conversation,
        channel: Channel(account.to_owned()),
        customer: CustomerId(customer.to_owned()),
        attributes: attributes(args),
        tags: Default::default(),
        classification: classification(names, args)?,
        message: Some(body(args.next("text")?)),
        schedule: None,
        callback: None,
    })))
}

/// Parses `external c1 driver ken@line`, which adds an external participant. Omitting the address removes the
/// participant.
pub(super) fn external_participant(names: &mut Names, args: &mut Arguments<'_>) -> Fallible<Command> {
    let conversation = names.conversation(args.next("conversation")?);
    let name = args.next("name")?;
    let contact = args.more().and_then(|at| at.split_once('@')).map(|(address, account)| {
        let reach = ChannelAddress {
            account: account.into(),
            address: address.into(),
        };
        (reach, CustomerId(address.to_owned()))
    });
    Ok(Command::SetExternalParticipant {
        conversation,
        name: name.to_owned(),
        contact,
    })
}

/// Parses `delivery c1 7 delivered`, which sets the delivery status of a sent message.
pub(super) fn delivery_status(names: &mut Names, args: &mut Arguments<'_>) -> Fallible<Command> {
    let sent = SentMessage::Entry {
        conversation: names.conversation(args.next("conversation")?),
        seq: args.next("seq")?.parse()?,
    };
    let sent = match args.key("known") {
        Some(id) => SentMessage::ByProviderId {
            customer: CustomerId(id.to_owned()),
            id: args.number("id", 0)?,
        },
        None => sent,
    };
    let delivery = match args.next("status")? {
        "taken" => DeliveryStatus::Accepted(args.key("as").map(str::parse).transpose()?),
        "part" => DeliveryStatus::PartAccepted(args.number("as", 0)?),
        "delivered" => DeliveryStatus::Delivered,
        "read" => DeliveryStatus::Read,
        "bounced" => DeliveryStatus::Bounced(Box::new(Bounce {
            id: args.number("id", 0)?,
            recipients: parts(args.key("for")).map(str::to_owned).collect(),
            reason: "no such user".to_owned(),
            is_side: false,
            reopens: true,
        })),
        "missed" => DeliveryStatus::Missed("driver: away".to_owned()),
        why => DeliveryStatus::Failed(why.to_owned()),
    };
    Ok(Command::UpdateDelivery { sent, status: delivery })
}

/// Parses a contact update: `customer hana field=plan@gold`, `customer hana address=email@hana@example.org` or
/// `customer hana other=guest` (a merge). The flag `not` removes the address or undoes the merge.
pub(super) fn customer(names: &mut Names, args: &mut Arguments<'_>) -> Fallible<Command> {
    let customer = CustomerId(args.next("customer")?.to_owned());
    let by = principal(names, args.key("by").unwrap_or("admin@root"));
    let two = |text: &str| {
        let (one, other) = text.split_once('@').unwrap_or((text, ""));
        (one.to_owned(), other.to_owned())
    };
    let (field, address, other) = (args.key("field"), args.key("address"), args.key("other"));
    let so = !args.flag("not");
    let known = match (field.map(two), address.map(two)) {
        (Some((name, value)), _) => {
            let value = (!value.is_empty()).then_some(Value::Text(value));
            ContactUpdate::Fields([(name, value)].into())
        }
        (None, Some((channel, address))) => ContactUpdate::Address {
            channel: Channel(channel),
            address,
            theirs: so,
            source: VerificationSource::Staff,
        },
        _ => ContactUpdate::Merge {
            other: CustomerId(other.unwrap_or_default().to_owned()),
            merged: so,
        },
    };
    let news = vec![(customer, known)];
    Ok(Command::UpdateContacts { updates: news, by })
}

/// Parses a bot's turn: `turn c1 by=bot epoch=1 after=2 say="one,two" to=people first=mia`. Without `by`, the turn only
/// sets attributes and priority.
pub(super) fn turn(names: &mut Names, args: &mut Arguments<'_>) -> Fallible<Command> {
    let conversation = names.conversation(args.next("conversation")?);
    let agent = args.key("first").map(|agent| names.agent(agent));
    let queue = args.key("to").map(|queue| names.queue(queue));
    let moves = BotActions {
        messages: parts(args.key("say")).map(body).collect(),
        then: queue.map_or(BotOutcome::Wait, |queue| BotOutcome::Handoff { queue, agent }),
        ..BotActions::default()
    };
    Ok(Command::ApplyTurn(Box::new(Turn {
        conversation,
        after: args.key("after").map(str::parse).transpose()?,
        attributes: attributes(args)
            .into_iter()
            .map(|(name, value)| (name, Some(value)))
            .collect(),
        tags: Default::default(),
        priority: args.key("priority").map(str::parse).transpose()?,
        owner: match args.key("by") {
            Some(bot) => Some((names.agent(bot), args.epoch()?, moves)),
            None => None,
        },
    })))
}

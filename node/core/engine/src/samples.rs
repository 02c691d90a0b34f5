//! Commands that several tests need.

use std::collections::{BTreeMap, BTreeSet};

use routing::command::{Author, Command};
use routing::ids::{Channel, ConversationId, CustomerId, QueueId};
use routing::settings::{Classification, QueueSettings};

/// Returns the command that starts a web chat in `queue`.
pub(crate) fn start_chat(
    conversation: ConversationId,
    customer: &str,
    queue: QueueId,
    tags: BTreeSet<String>,
) -> Command {
    Command::StartConversation {
        conversation,
        channel: Channel("web_chat".to_owned()),
        customer: CustomerId(customer.to_owned()),
        attributes: BTreeMap::new(),
        tags,
        classification: Classification {
            queues: vec![queue],
            ..Classification::default()
        },
        message: None,
        schedule: None,
        callback: None,
    }
}

/// Returns the commands that create a tenant with one queue, and a chat that its customer closes while waiting.
pub(crate) fn tenant_with_closed_chat(
    conversation: ConversationId,
    queue: QueueId,
    tags: BTreeSet<String>,
) -> Vec<Command> {
    vec![
        Command::PutTenant { name: "t".to_owned() },
        Command::PutQueue {
            queue,
            settings: QueueSettings::named("q"),
        },
        start_chat(conversation, "hana", queue, tags),
        Command::Close {
            conversation,
            by: Author::Customer,
            disposition: None,
            resolved: None,
        },
    ]
}

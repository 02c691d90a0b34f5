//! Finds the thread of a Cc recipient who replies to the customer's email instead of to one of ours. Such a reply has
//! neither our `Message-ID` nor a plus address.

use engine::{AppState, query};
use mail_parser::{Address, MessageParser};
use routing::command::Value;
use routing::event::{ConversationView, Phase};
use routing::ids::{Channel, ConversationId, TenantId};
use routing::limits::ATTRIBUTE_VALUE_MAX_BYTES;
use runtime::problem::Problem;

/// The conversation attribute that holds the `Message-ID` of the latest inbound email.
pub(crate) const MAIL_ID: &str = "mail_id";
/// The conversation attribute that lists the recipients of the customer's latest email with a `Cc` header.
pub(super) const CC: &str = "cc";
const SEPARATOR: &str = ", ";
/// How many of a reply's recipients are tried as the customer.
const RECIPIENTS_MAX: usize = 8;

fn addresses(header: Option<&Address<'_>>) -> Vec<String> {
    let all = header.into_iter().flat_map(|header| header.iter());
    all.filter_map(|one| one.address()).map(str::to_lowercase).collect()
}

/// Returns the value of the attribute [`CC`] for a `Cc` header: as many whole addresses as fit.
pub(super) fn attribute(header: Option<&Address<'_>>) -> Option<String> {
    let mut bytes = 0;
    let fits = |address: &String| {
        bytes += address.len() + SEPARATOR.len();
        bytes <= ATTRIBUTE_VALUE_MAX_BYTES
    };
    let listed: Vec<String> = addresses(header).into_iter().take_while(fits).collect();
    (!listed.is_empty()).then(|| listed.join(SEPARATOR))
}

fn recipients(raw: &[u8]) -> Vec<String> {
    let mail = MessageParser::default().parse_headers(raw);
    mail.map_or_else(Vec::new, |mail| [addresses(mail.to()), addresses(mail.cc())].concat())
}

fn text<'a>(view: &'a ConversationView, name: &str) -> &'a str {
    match view.attributes.get(name) {
        Some(Value::Text(text)) => text,
        _ => "",
    }
}

/// Returns the open conversation whose customer is a recipient of the email `raw`, has copied its sender `from`, and
/// wrote the email that it refers to.
pub(super) async fn thread(
    state: &AppState,
    (tenant, channel): (TenantId, &str),
    (raw, from): (&[u8], &str),
    references: &str,
) -> Result<Option<ConversationId>, Problem> {
    if references.trim().is_empty() || from.is_empty() {
        return Ok(None);
    }
    let mut customers = Vec::new();
    for address in recipients(raw).into_iter().take(RECIPIENTS_MAX) {
        let channel = Channel(channel.to_owned());
        let question = query::ContactsByAnyAddress { channel, address };
        for profile in state.query(tenant, question).await? {
            customers.push(profile.customer);
            customers.extend(profile.others);
        }
    }
    // Only open conversations matter, so new mail does not depend on the archive.
    let mut history = Vec::new();
    for customer in customers {
        let (filter, limit) = (
            query::ConversationFilter::Customer(customer),
            protocol::limits::PAGE_MAX,
        );
        history.extend(
            state
                .query(
                    tenant,
                    query::Conversations {
                        filter,
                        after: None,
                        limit,
                    },
                )
                .await?,
        );
    }
    history.sort_by_key(|view| std::cmp::Reverse(view.conversation));
    let found = history.iter().find(|view| {
        !matches!(view.phase, Phase::WrapUp | Phase::Closed)
            && references.split_whitespace().any(|id| id == text(view, MAIL_ID))
            && text(view, CC).split(SEPARATOR).any(|copied| copied == from)
    });
    Ok(found.map(|view| view.conversation))
}

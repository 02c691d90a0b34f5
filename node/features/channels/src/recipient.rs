//! Chooses the sending channel account and the customer's address when staff start an outbound conversation.

use std::collections::BTreeSet;

use axum::http::StatusCode;
use engine::executor::list_resources;
use engine::message_text::{set_preview, template_of};
use engine::query::customers::Profile;
use engine::query::{EvictedChats, FindChat};
use engine::service::addresses::{ChannelDrivers, Destination, Recipient, generated_customer_id};
use engine::service::commands::Start;
use engine::service::request_key::RequestKey;
use engine::service::scope::{check_contact, may_verify_addresses};
use engine::{AppState, query};
use futures::future::BoxFuture;
use policy::resources::{ChannelAccount, Resource};
use protocol::access::Identity;
use protocol::attribute::origin::unprefixed;
use protocol::frames::web_chat;
use protocol::messaging::FilledTemplate;
use routing::command::{Command, Value};
use routing::conversation::channels::{ChannelAddress, EMAIL, RECIPIENT, SUBJECT};
use routing::ids::{Channel, CustomerId, TenantId};
use routing::limits::ADDRESS_MAX_BYTES;
use routing::platform::contacts::ContactUpdate;
use runtime::problem::Problem;

use crate::channel::AddressKind;
use crate::inbound::find_chat;
use crate::messaging::templates;
use crate::registry;

/// The name of the conversation attribute and contact field that hold a phone number.
const PHONE: &str = "phone";

/// Implements [`ChannelDrivers`] with the [`registry`].
pub(crate) struct RegisteredDrivers;

impl ChannelDrivers for RegisteredDrivers {
    fn validate(&self, account: &ChannelAccount, at: &str) -> Result<(), Problem> {
        registry::validate(account, at)
    }

    fn check_unsolicited(&self, account: &ChannelAccount, is_template: bool) -> Result<(), Problem> {
        match (registry::capabilities(account).templates, is_template) {
            (true, false) => Err(Problem::unprocessable(
                "template_required",
                "this service delivers only approved templates to customers who have not written: set `template`",
            )),
            (false, true) => Err(templates::unsupported()),
            _ => Ok(()),
        }
    }

    fn check_template<'a>(
        &'a self,
        state: &'a AppState,
        tenant: TenantId,
        account: Option<&'a str>,
        template: &'a FilledTemplate,
    ) -> BoxFuture<'a, Result<Option<String>, Problem>> {
        Box::pin(templates::check(state, tenant, account, template))
    }

    fn normalize_address(&self, account: &ChannelAccount, address: String) -> String {
        match registry::config(account) {
            Ok(config) => config.normalize_address(address),
            Err(_) => address,
        }
    }

    fn choose_customer<'a>(
        &'a self,
        state: &'a AppState,
        by: &'a Identity,
        channel: &'a Channel,
        given: Option<CustomerId>,
        to: &'a Destination,
    ) -> BoxFuture<'a, Result<Option<CustomerId>, Problem>> {
        Box::pin(async move {
            let Some(address) = to.address.as_deref().filter(|_| !to.external) else {
                return Ok(given);
            };
            let (_, account) = choose_account(state, by.tenant, channel, to.account.as_deref()).await?;
            let address = self.normalize_address(&account, address.trim().to_owned());
            let generated = generated_customer_id(&channel.0, &address);
            let channel = channel.clone();
            let mut owner = None;
            for contact in state
                .query(by.tenant, query::ContactsByAddress { channel, address })
                .await?
            {
                match check_contact(&*state.backend, by, &contact.customer).await {
                    Ok(()) => {}
                    Err(problem) if problem.status != 404 => return Err(problem),
                    Err(_) if contact.is_bare_address() => {}
                    Err(_) => continue,
                }
                owner = Some(contact.customer);
                break;
            }
            let Some(given) = given else {
                return Ok(owner.or(Some(generated)));
            };
            // A first attempt saves such an address to its own contact, which a retry must not mistake for a conflict.
            let is_redirected = !registry::capabilities(&account).threaded
                && (given.is_visitor() || given.is_unverified() || !may_verify_addresses(by));
            Ok(owner
                .filter(|owner| is_redirected && *owner == generated)
                .or(Some(given)))
        })
    }

    fn resolve_recipient<'a>(
        &'a self,
        state: &'a AppState,
        by: &'a Identity,
        start: &'a mut Start,
        to: Destination,
    ) -> BoxFuture<'a, Result<Option<Recipient>, Problem>> {
        Box::pin(async move {
            let tenant = by.tenant;
            let is_explicit = to.account.is_some() || to.address.is_some();
            if to.external && is_explicit {
                let detail = "`to.external` cannot be combined with `to.account` or `to.address`";
                return Err(Problem::invalid("invalid_value", "/to/external", detail));
            }
            let is_callback = start.channel.is_spoken() && start.callback.is_some();
            if to.external || (!is_explicit && (start.channel == web_chat() || is_callback)) {
                return Ok(None);
            }
            let (name, account) = choose_account(state, tenant, &start.channel, to.account.as_deref()).await?;
            let config = registry::config(&account)?;
            let capabilities = config.capabilities();
            if let Some(body) = &mut start.message
                && let Some(template) = template_of(body)
            {
                let checked = templates::check(state, tenant, Some(&name), &template).await;
                if let Some(preview) = checked.map_err(|problem| problem.at("/message"))? {
                    set_preview(body, &preview);
                }
            }
            let profile = state.query(tenant, query::Contact(start.customer.clone())).await?;
            let address = match to.address {
                Some(address) => address,
                None => match (
                    known_address(start, capabilities.address_kind, profile.as_ref()),
                    &profile,
                ) {
                    (Err(problem), Some(profile)) if problem.code == "ambiguous_address" => {
                        let latest = latest_address(state, tenant, (&start.channel, &name), profile).await?;
                        latest.ok_or(problem)?
                    }
                    (result, _) => result?,
                },
            };
            let address = config.normalize_address(address.trim().to_owned());
            let channel = start.channel.clone();
            if address.is_empty() || address.len() > ADDRESS_MAX_BYTES || !config.is_valid_address(&address) {
                let detail = format!("the customer's address is not valid on the channel `{}`", channel.0);
                return Err(Problem::invalid("invalid_address", "/to/address", detail));
            }
            if let Some(profile) = profile {
                start.customer = profile.customer;
            }
            let question = query::ContactsByAddress {
                channel,
                address: address.clone(),
            };
            let owners = state.query(tenant, question).await?;
            // Email replies and bounces identify their conversation. Other providers report only the address, so it must
            // belong to this customer.
            let is_foreign = !owners.is_empty() && owners.iter().all(|owner| owner.customer != start.customer);
            if is_foreign && !capabilities.threaded {
                let detail = "this address belongs to another customer: start the conversation for that customer, or merge the two";
                return Err(Problem::new(StatusCode::CONFLICT, "address_in_use", detail).at("/to/address"));
            }
            let subject = unprefixed(&start.attributes).get(SUBJECT).copied().cloned();
            if let Some(subject) = subject.filter(|_| capabilities.threaded) {
                start.attributes.insert(SUBJECT.to_owned(), subject);
            }
            // A customer may have claimed an email address that is not theirs. Saving it would let them read the real
            // owner's later email.
            let is_new = owners.is_empty() && !capabilities.threaded;
            // If nobody can vouch that the address is this customer's, its owner's messages must not become theirs.
            let is_claim = start.customer.is_unverified() || !may_verify_addresses(by);
            if start.customer.is_visitor() || (is_new && is_claim) {
                start.customer = generated_customer_id(&start.channel.0, &address);
            }
            if capabilities.threaded && !start.customer.is_unverified() {
                start
                    .attributes
                    .insert(RECIPIENT.to_owned(), Value::Text(address.clone()));
            }
            let reach = ChannelAddress {
                account: name.into(),
                address: address.into(),
            };
            Ok(Some(Recipient { reach, is_new }))
        })
    }

    fn register_recipient<'a>(
        &'a self,
        state: &'a AppState,
        by: &'a Identity,
        start: &'a Start,
        recipient: Recipient,
    ) -> BoxFuture<'a, Result<ChannelAddress, Problem>> {
        Box::pin(async move {
            files::routes::ensure_link_key(state, by.tenant).await?;
            if recipient.is_new {
                let known = ContactUpdate::Address {
                    channel: start.channel.clone(),
                    address: recipient.reach.address.to_string(),
                    theirs: true,
                    source: (&by.principal()).into(),
                };
                let command = Command::UpdateContacts {
                    updates: vec![(start.customer.clone(), known)],
                    by: by.principal(),
                };
                state.submit(by, RequestKey::own(), command).await.map(drop)?;
            }
            Ok(recipient.reach)
        })
    }
}

/// Returns the account named `wanted`, or else the only active account of the conversation's channel.
async fn choose_account(
    state: &AppState,
    tenant: TenantId,
    channel: &Channel,
    wanted: Option<&str>,
) -> Result<(String, ChannelAccount), Problem> {
    let channel = &channel.0;
    let resources = list_resources(&*state.backend, tenant, ChannelAccount::KIND).await?;
    let accounts = resources.into_iter().filter_map(|resource| {
        let account: ChannelAccount = serde_json::from_str(resource.body.as_deref()?).ok()?;
        let name = resource.resource.name;
        let fits = account.channel == *channel && wanted.is_none_or(|wanted| wanted == name);
        (fits && !registry::capabilities(&account).is_notification_only()).then_some((name, account))
    });
    let (paused, mut active): (Vec<_>, Vec<_>) = accounts.partition(|(_, account)| account.paused);
    if active.len() > 1 {
        let names: Vec<&str> = active.iter().map(|(name, _)| name.as_str()).collect();
        let detail = format!(
            "several accounts can send on this channel; set `to.account` to one of: {}",
            names.join(", ")
        );
        return Err(Problem::invalid("ambiguous_channel_account", "/to/account", detail));
    }
    active.pop().ok_or_else(|| match (paused.first(), wanted) {
        (Some((name, _)), _) => {
            let detail = format!("the channel account `{name}` is paused and cannot send messages");
            Problem::new(StatusCode::CONFLICT, "channel_paused", detail)
        }
        (None, Some(name)) => {
            let detail = format!("account `{name}` was not found on the channel `{channel}`");
            Problem::invalid("no_channel_account", "/to/account", detail)
        }
        (None, None) => {
            let detail = format!(
                "no account can send on the channel `{channel}`: add one, or set `to.external` if you deliver the messages yourself"
            );
            Problem::invalid("no_channel_account", "/channel", detail)
        }
    })
}

/// Returns the address of the contact's latest conversation with `account`, if it is still a verified address of theirs.
async fn latest_address(
    state: &AppState,
    tenant: TenantId,
    (channel, account): (&Channel, &str),
    profile: &Profile,
) -> Result<Option<String>, Problem> {
    let query = FindChat {
        customers: profile.ids().cloned().collect(),
        account: account.to_owned(),
        target: None,
        evicted: EvictedChats::IfReadable,
    };
    let reach = find_chat(state, tenant, query).await?.and_then(|chat| chat.reach);
    let is_verified = |latest: &String| {
        profile.reply_addresses().any(|((on, address), source)| {
            on == channel && source.is_verified() && address.trim_start_matches('+') == latest.trim_start_matches('+')
        })
    };
    Ok(reach.map(|reach| reach.address.to_string()).filter(is_verified))
}

/// Looks up the customer's address for an outbound conversation. Tries the conversation's attributes, then the
/// customer's profile, then the customer ID.
pub(crate) fn known_address(start: &Start, kind: AddressKind, profile: Option<&Profile>) -> Result<String, Problem> {
    let field = match kind {
        AddressKind::Email => Some(EMAIL),
        AddressKind::Phone => Some(PHONE),
        AddressKind::Opaque | AddressKind::PushSubscription => None,
    };
    let text = |value: Option<&Value>| match value {
        Some(Value::Text(text)) if !text.trim().is_empty() => Some(text.clone()),
        _ => None,
    };
    let attributes = unprefixed(&start.attributes);
    if let Some(address) = field.and_then(|field| text(attributes.get(field).copied())) {
        return Ok(address);
    }
    let addresses = profile.iter().flat_map(|profile| profile.reply_addresses());
    let addresses: Vec<_> = addresses
        .filter(|((channel, _), _)| *channel == start.channel)
        .collect();
    let has_verified = addresses.iter().any(|(_, source)| source.is_verified());
    // After a merge, an unverified address may belong to someone else, so it serves only its own contact.
    let accepts_unverified = !has_verified && start.customer.is_unverified();
    let usable = addresses
        .iter()
        .filter(|(_, source)| source.is_verified() || accepts_unverified);
    let mut addresses: BTreeSet<String> = usable.map(|((_, address), _)| address.clone()).collect();
    // A service's user ID is an alias of the customer's number, and not a second destination.
    let is_number = |address: &String| !crate::channel::is_user_id(address);
    if kind == AddressKind::Phone && addresses.iter().any(is_number) {
        addresses.retain(is_number);
    }
    let is_primary = |address: &String| profile.is_some_and(|profile| profile.is_primary(address));
    if addresses.iter().any(is_primary) {
        addresses.retain(is_primary);
    }
    if addresses.len() > 1 {
        let detail = "the customer has several addresses on this channel: set `to.address`";
        return Err(Problem::invalid("ambiguous_address", "/to/address", detail));
    }
    let from_field = || text(profile?.fields.get(field?));
    let from_id = || {
        let id = start.customer.0.as_str();
        let generated = start.customer.address_on(&start.channel.0);
        let is_email = kind == AddressKind::Email && id.contains('@') && !start.customer.is_address();
        let address = generated.or(is_email.then_some(id));
        address.map(str::to_owned)
    };
    let address = addresses.pop_first().or_else(from_field).or_else(from_id);
    address.ok_or_else(|| {
        let detail = format!(
            "the customer has no address on the channel `{}`: set `to.address`",
            start.channel.0
        );
        Problem::invalid("no_address", "/to/address", detail)
    })
}

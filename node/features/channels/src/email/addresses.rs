//! The senders and recipients of outbound email.

use std::collections::HashSet;

use engine::AppState;
use engine::executor::list_resources;
use lettre::Address;
use policy::resources::{ChannelAccount, EmailService, PlusAddressing, Resource, render_signature};
use routing::conversation::email::Mailbox;
use routing::ids::{AgentId, TenantId};
use routing::limits::ADDRESS_MAX_BYTES;
use runtime::problem::Problem;
use text::email::{canonical, with_ascii_domain};

use super::ids::split_plus_address;

const DEFAULT_ATTACHMENTS_MAX_MB: u8 = 25;
/// The SMTP servers that refuse or rewrite an envelope sender other than the account's address.
const STRICT_SENDER_DOMAINS: [&str; 4] = [".gmail.com", ".googlemail.com", ".office365.com", ".outlook.com"];

/// Returns the mailbox's `plus_addressing` setting, or the default for its SMTP server.
pub(super) fn plus_addressing(settings: &EmailService) -> PlusAddressing {
    let url = reqwest::Url::parse(&settings.smtp).ok();
    let host = url
        .as_ref()
        .and_then(|url| url.host_str())
        .unwrap_or_default()
        .to_lowercase();
    let default = match STRICT_SENDER_DOMAINS.iter().any(|domain| host.ends_with(domain)) {
        true => PlusAddressing::ReplyTo,
        false => PlusAddressing::All,
    };
    settings.plus_addressing.unwrap_or(default)
}

/// Parses one address for SMTP, and converts its domain to ASCII.
///
/// The local part is quoted if necessary. Japanese mobile carriers have issued addresses with consecutive or trailing
/// dots, which are valid only when quoted.
pub(crate) fn smtp_address(address: &str) -> Option<Address> {
    let is_separator = |c: char| c.is_control() || c.is_whitespace() || ",;<>\\".contains(c);
    let (local, domain) = address.split_once('@')?;
    if address.len() > ADDRESS_MAX_BYTES
        || address.contains(is_separator)
        || local.is_empty()
        || domain.contains(['@', '/', '?', '#', ':'])
    {
        return None;
    }
    let address = with_ascii_domain(address);
    let (_, domain) = address.split_once('@')?;
    let quoted = |_| Address::new(format!("\"{}\"", local.trim_matches('"')), domain);
    Address::new(local, domain).or_else(quoted).ok()
}

/// A set of addresses, in which all [spellings](canonical) of a mailbox are one member.
#[derive(Default)]
pub(super) struct AddressSet(HashSet<String>);

impl AddressSet {
    pub(super) fn of<'a>(mailboxes: impl IntoIterator<Item = &'a Mailbox>) -> Self {
        let mut set = Self::default();
        set.extend(mailboxes);
        set
    }

    pub(super) fn extend<'a>(&mut self, mailboxes: impl IntoIterator<Item = &'a Mailbox>) {
        let addresses = mailboxes.into_iter().map(|mailbox| canonical(&mailbox.address));
        self.0.extend(addresses);
    }

    /// Returns whether the address is new.
    pub(super) fn insert(&mut self, address: &str) -> bool {
        self.0.insert(canonical(address))
    }

    pub(super) fn contains(&self, address: &str) -> bool {
        self.0.contains(&canonical(address))
    }

    pub(super) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }
}

/// A channel account that sends email.
pub(super) struct SendingAccount {
    pub name: String,
    pub channel: String,
    pub paused: bool,
    pub settings: EmailService,
}

impl SendingAccount {
    /// Returns the `From` header, such as `Mia (Example Shop) <support@shop.example>`.
    pub(super) fn sender(&self, agent: Option<&str>) -> Mailbox {
        let name = match (
            agent.filter(|_| !self.settings.hide_agent_name),
            self.settings.name.as_str(),
        ) {
            (None, "") => None,
            (None, name) | (Some(name), "") => Some(name.to_owned()),
            (Some(agent), mailbox) => Some(format!("{agent} ({mailbox})")),
        };
        let address = self.settings.address.to_lowercase();
        Mailbox { name, address }
    }

    /// Returns the agent's `personal` signature and the mailbox's in Markdown, or an empty string if there is neither.
    pub(super) fn signature(&self, agent: Option<&str>, personal: &str) -> String {
        let own = render_signature(&self.settings.signature, agent.unwrap_or_default(), &self.settings.name);
        super::signatures::combine(personal, &own.unwrap_or_default())
    }

    pub(super) fn attachments_max_bytes(&self) -> u64 {
        u64::from(self.settings.attachments_max_mb.unwrap_or(DEFAULT_ATTACHMENTS_MAX_MB)) << 20
    }

    /// Returns whether email to `address` arrives in this mailbox.
    pub(super) fn receives(&self, address: &str) -> bool {
        let mailbox = |address: &str| split_plus_address(&canonical(address)).0;
        mailbox(address) == mailbox(&self.settings.address)
    }
}

/// All mailboxes of a tenant, sorted by name.
pub(super) struct SendingAccounts(pub Vec<SendingAccount>);

impl SendingAccounts {
    pub(super) async fn load(state: &AppState, tenant: TenantId) -> Result<Self, Problem> {
        let resources = list_resources(&*state.backend, tenant, ChannelAccount::KIND).await?;
        let accounts = resources.into_iter().filter_map(|version| {
            let account: ChannelAccount = serde_json::from_str(version.body.as_deref()?).ok()?;
            Some(SendingAccount {
                name: version.resource.name,
                channel: account.channel,
                paused: account.paused,
                settings: account.email?,
            })
        });
        Ok(Self(accounts.collect()))
    }

    pub(super) fn named(&self, name: &str) -> Option<&SendingAccount> {
        self.0.iter().find(|account| account.name == name)
    }

    pub(super) fn is_own(&self, address: &str) -> bool {
        self.0.iter().any(|account| account.receives(address))
    }
}

/// Returns the agent's name for recipients, unless it is their personal email address.
pub(super) fn agent_name(state: &AppState, tenant: TenantId, agent: Option<AgentId>) -> Option<String> {
    state
        .backend
        .agent_name(tenant, agent?)
        .filter(|name| !name.contains('@'))
}

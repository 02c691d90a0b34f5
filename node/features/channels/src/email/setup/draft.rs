//! Turns the setup API's settings into a channel account and its secrets.

use std::collections::BTreeMap;

use engine::service::request_key::RequestKey;
use engine::service::resource_checks;
use engine::{AppState, query};
use policy::resources::{ChannelAccount, EmailService, MailboxOAuth, Resource, Secret, id_of};
use protocol::access::Identity;
use reqwest::Url;
use routing::command::Command;
use routing::ids::TenantId;
use routing::limits::NAME_MAX_BYTES;
use routing::settings::resources::ResourceChange;
use runtime::problem::Problem;
use runtime::secrets::hash_token;
use serde_json::json;

use super::model::{MailboxOAuthSettings, MailboxSettings};
use crate::email::connection::MailServer;
use crate::{Account, resource_change};

const PASSWORD: &str = "password";
const CLIENT_SECRET: &str = "client secret";
pub(super) const DKIM_KEY: &str = "DKIM key";

/// A mailbox with changes that are not saved yet.
pub(super) struct MailboxDraft {
    tenant: TenantId,
    pub name: String,
    /// The version that was read, or 0 for a new mailbox.
    pub version: u64,
    original: ChannelAccount,
    pub settings: EmailService,
    new_secrets: BTreeMap<String, Secret>,
}

impl MailboxDraft {
    /// Reads a mailbox, or begins an empty one if the name is free.
    pub(super) async fn open(state: &AppState, tenant: TenantId, name: &str) -> Result<Self, Problem> {
        let id = id_of::<ChannelAccount>(name);
        let stored = state.query(tenant, query::Resource { id, version: None }).await?;
        let original = match stored.as_ref().and_then(|stored| stored.body.as_deref()) {
            Some(body) => serde_json::from_str(body),
            None => serde_json::from_value(json!({"channel": "email", "email": {"address": "", "smtp": ""}})),
        };
        let original: ChannelAccount = original.map_err(|_| Problem::internal())?;
        let Some(settings) = original.email.clone() else {
            return Err(Problem::unprocessable(
                "invalid_value",
                format!("the channel account `{name}` is not a mailbox"),
            ));
        };
        Ok(Self {
            tenant,
            name: name.to_owned(),
            version: stored.map_or(0, |stored| stored.version),
            original,
            settings,
            new_secrets: BTreeMap::new(),
        })
    }

    /// Reads a mailbox that must exist.
    pub(super) async fn existing(state: &AppState, tenant: TenantId, name: &str) -> Result<Self, Problem> {
        let draft = Self::open(state, tenant, name).await?;
        match draft.version {
            0 => Err(Problem::not_found(
                "unknown_resource",
                format!("mailbox `{name}` was not found"),
            )),
            _ => Ok(draft),
        }
    }

    /// Replaces the connection settings, and validates the result.
    pub(super) fn apply(&mut self, input: MailboxSettings) -> Result<(), Problem> {
        let before = self.settings.clone();
        if input.address.parse::<lettre::Address>().is_err() {
            return Err(Problem::invalid(
                "invalid_address",
                "/address",
                "this is not a valid email address",
            ));
        }
        for (pointer, url) in [("/smtp", Some(&input.smtp)), ("/imap", input.imap.as_ref())] {
            if let Some(Err(error)) = url.map(|url| MailServer::parse(url, true)) {
                return Err(Problem::invalid("invalid_value", pointer, error.reason));
            }
        }
        let hosts = hosts_of(input.imap.iter().chain([&input.smtp]));
        let stored = before.password.filter(|_| input.oauth.is_none());
        let stored = stored.map(|name| (name, hosts_of(before.imap.iter().chain([&before.smtp]))));
        let has_new_password = input.password.as_ref().is_some_and(|password| !password.is_empty());
        let password = self.choose_secret(PASSWORD, input.password, stored, hosts);
        self.settings.password = password.map_err(|problem| problem.at("/password"))?;
        self.settings.oauth = input
            .oauth
            .map(|oauth| self.application(oauth, before.oauth))
            .transpose()?;

        let settings = &mut self.settings;
        // SMTP uses the password only if there is a user.
        let needs_user = settings.password.is_some() && (has_new_password || before.user.is_some());
        let user = input.user.filter(|user| !user.is_empty());
        settings.user = user.or_else(|| needs_user.then(|| input.address.clone()));
        (settings.address, settings.name) = (input.address, input.name);
        (settings.smtp, settings.imap, settings.folder) = (input.smtp, input.imap, input.folder);
        settings.signature = input.signature.unwrap_or(before.signature);
        settings.plus_addressing = input.plus_addressing.or(before.plus_addressing);
        settings.email_continuity = input.email_continuity.or(before.email_continuity);
        settings.authserv_id = input.authserv_id.or(before.authserv_id).filter(|id| !id.is_empty());
        match self.resource().validation_error() {
            Some((path, reason)) => Err(Problem::invalid(
                "invalid_value",
                path.strip_prefix("email").unwrap_or_default(),
                reason,
            )),
            None => Ok(()),
        }
    }

    fn application(
        &mut self,
        input: MailboxOAuthSettings,
        before: Option<MailboxOAuth>,
    ) -> Result<MailboxOAuth, Problem> {
        let mut application = MailboxOAuth {
            provider: input.provider,
            client_id: input.client_id,
            client_secret: None,
            directory: input.directory,
            authorization_url: input.authorization_url,
            token_url: input.token_url,
            scopes: input.scopes,
        };
        let hosts = hosts_of([&application.token_endpoint()]);
        if hosts.is_empty() {
            return Err(Problem::invalid(
                "invalid_value",
                "/oauth/token_url",
                "the token endpoint must be an HTTPS URL",
            ));
        }
        let stored =
            before.and_then(|before| Some((before.client_secret.clone()?, hosts_of([&before.token_endpoint()]))));
        let secret = self.choose_secret(CLIENT_SECRET, input.client_secret, stored, hosts);
        application.client_secret = secret.map_err(|problem| problem.at("/oauth/client_secret"))?;
        Ok(application)
    }

    /// Returns the name of the secret to send to `hosts`. `stored` is the current secret and the hosts that get it now.
    fn choose_secret(
        &mut self,
        purpose: &str,
        entered: Option<String>,
        stored: Option<(String, Vec<String>)>,
        hosts: Vec<String>,
    ) -> Result<Option<String>, Problem> {
        match (entered, stored) {
            (Some(value), _) if !value.is_empty() => Ok(Some(self.add_secret(purpose, Secret { value, hosts }))),
            (None, Some((name, known))) if hosts.iter().all(|host| known.contains(host)) => Ok(Some(name)),
            (None, Some(_)) => Err(Problem::unprocessable(
                "secret_required",
                format!("a server has changed, so enter the {purpose} again"),
            )),
            _ => Ok(None),
        }
    }

    /// Adds a secret that belongs to this mailbox, and returns its name.
    pub(super) fn add_secret(&mut self, purpose: &str, secret: Secret) -> String {
        let name = self.secret_name(purpose);
        self.new_secrets.insert(name.clone(), secret);
        name
    }

    fn secret_name(&self, purpose: &str) -> String {
        let readable = format!("mailbox {} {purpose}", self.name);
        match readable.len() <= NAME_MAX_BYTES {
            true => readable,
            false => format!("mailbox {:.22} {purpose}", hash_token(&self.name)),
        }
    }

    fn resource(&self) -> ChannelAccount {
        ChannelAccount {
            email: Some(self.settings.clone()),
            ..self.original.clone()
        }
    }

    /// Returns the account as it would be after saving.
    pub(super) async fn account(&self, state: &AppState) -> Result<Account, Problem> {
        let mut account = Account::load(state, self.tenant, &self.name, self.resource()).await?;
        for (name, secret) in &self.new_secrets {
            account.secrets.insert(name.clone(), secret.value.clone());
            account.secret_hosts.insert(name.clone(), secret.hosts.clone());
        }
        Ok(if self.version == 0 {
            account
        } else {
            account.on_node(state, self.tenant)
        })
    }

    pub(super) async fn save(&self, state: &AppState, by: &Identity, note: &str) -> Result<(), Problem> {
        submit(state, by, self.changes(Some(&self.resource())), note).await
    }

    pub(super) async fn delete(&self, state: &AppState, by: &Identity) -> Result<(), Problem> {
        submit(state, by, self.changes(None), "").await
    }

    /// Returns the changes that replace or delete the account. They delete the mailbox's own secrets that become unused.
    fn changes(&self, account: Option<&ChannelAccount>) -> Vec<ResourceChange> {
        let mut changes = vec![ResourceChange {
            expected: Some(self.version),
            ..resource_change(&self.name, account)
        }];
        for name in [PASSWORD, CLIENT_SECRET, DKIM_KEY].map(|purpose| self.secret_name(purpose)) {
            let is_used = |account: &ChannelAccount| account.secrets().any(|used| used == name);
            let secret = self.new_secrets.get(&name);
            if secret.is_some() || (is_used(&self.original) && !account.is_some_and(is_used)) {
                changes.push(resource_change(&name, secret));
            }
        }
        changes
    }
}

async fn submit(state: &AppState, by: &Identity, changes: Vec<ResourceChange>, note: &str) -> Result<(), Problem> {
    resource_checks::check(state, by, &changes)
        .await
        .map_err(|mut problem| {
            // The request's body has the fields of the account's `email` table.
            for error in &mut problem.errors {
                let field = error
                    .pointer
                    .split_once("/resource/email")
                    .map(|(_, field)| field.to_owned());
                error.pointer = field.unwrap_or_default();
            }
            problem
        })?;
    let command = Command::ChangeResources {
        changes,
        by: by.principal(),
        note: note.to_owned(),
    };
    state.submit(by, RequestKey::own(), command).await.map(drop)
}

fn hosts_of<'a>(urls: impl IntoIterator<Item = &'a String>) -> Vec<String> {
    let hosts = urls
        .into_iter()
        .filter_map(|url| Some(Url::parse(url).ok()?.host_str()?.to_lowercase()));
    let mut hosts: Vec<_> = hosts.collect();
    hosts.dedup();
    hosts
}

impl From<EmailService> for MailboxSettings {
    fn from(settings: EmailService) -> Self {
        Self {
            address: settings.address,
            name: settings.name,
            smtp: settings.smtp,
            imap: settings.imap,
            folder: settings.folder,
            user: settings.user,
            password: None,
            oauth: settings.oauth.map(|oauth| MailboxOAuthSettings {
                provider: oauth.provider,
                client_id: oauth.client_id,
                client_secret: None,
                directory: oauth.directory,
                authorization_url: oauth.authorization_url,
                token_url: oauth.token_url,
                scopes: oauth.scopes,
            }),
            signature: Some(settings.signature),
            plus_addressing: settings.plus_addressing,
            email_continuity: settings.email_continuity,
            authserv_id: settings.authserv_id,
        }
    }
}

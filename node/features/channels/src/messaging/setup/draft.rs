//! Turns the setup API's settings into a channel account and its secrets.

use std::collections::{BTreeMap, BTreeSet};

use engine::service::request_key::RequestKey;
use engine::service::resource_checks;
use engine::{AppState, query};
use messaging::{Adapter, Field, FieldKind, Service, services};
use policy::resources::{ChannelAccount, ChannelDriver, Secret, id_of};
use protocol::access::Identity;
use protocol::json_pointer;
use reqwest::Url;
use routing::command::Command;
use routing::ids::TenantId;
use routing::limits::NAME_MAX_BYTES;
use routing::settings::resources::ResourceChange;
use runtime::problem::Problem;
use runtime::secrets::hash_token;
use serde_json::{Map, Value, json};

use super::model::MessagingAccountSettings;
use crate::service_driver::{ServiceConfig, field, service_of};
use crate::{Account, resource_change};

/// The limit of a `secret` resource's value, which also applies to options.
const VALUE_MAX_BYTES: usize = 4_096;
/// The options that can select another server on the same host.
const SERVER_OPTIONS: [&str; 3] = ["api_url", "port", "ca_certificate"];

/// An account on a messaging service, with changes that are not saved yet.
pub(super) struct AccountDraft {
    tenant: TenantId,
    pub name: String,
    /// The version that was read, or 0 for a new account.
    pub version: u64,
    pub service: &'static Service,
    /// The settings apart from `driver`.
    base: ChannelAccount,
    pub driver: ChannelDriver,
    /// The names of the secrets that the saved account uses.
    saved_secrets: BTreeSet<String>,
    new_secrets: BTreeMap<String, Secret>,
    /// The values of the generated secrets, by field key.
    pub generated: BTreeMap<String, String>,
}

impl AccountDraft {
    /// Wraps a saved account. Returns `None` if it is not on a messaging service.
    pub(super) fn of(tenant: TenantId, name: &str, version: u64, base: ChannelAccount) -> Option<Self> {
        let (driver, service) = service_of(&base)?;
        Some(Self {
            tenant,
            name: name.to_owned(),
            version,
            service,
            driver: driver.clone(),
            saved_secrets: driver.secrets.values().cloned().collect(),
            new_secrets: BTreeMap::new(),
            generated: BTreeMap::new(),
            base,
        })
    }

    /// Reads an account that must exist.
    pub(super) async fn existing(state: &AppState, tenant: TenantId, name: &str) -> Result<Self, Problem> {
        let stored = read(state, tenant, name).await?;
        let draft = stored.and_then(|(version, account)| Self::of(tenant, name, version, account));
        draft.ok_or_else(|| Problem::not_found("unknown_resource", format!("messaging account `{name}` was not found")))
    }

    /// Applies `input` to the saved account, or to an empty one if the name is free.
    pub(super) async fn with_settings(
        state: &AppState,
        tenant: TenantId,
        name: &str,
        input: MessagingAccountSettings,
    ) -> Result<Self, Problem> {
        let Some(service) = services::find(&input.service) else {
            let detail = format!("`{}` is not a messaging service", input.service);
            return Err(Problem::invalid("unknown_driver", "/service", detail));
        };
        let (version, account) = match read(state, tenant, name).await? {
            Some(stored) => stored,
            None => {
                let empty = json!({"channel": service.channel, "driver": {"name": service.id}});
                (0, serde_json::from_value(empty).map_err(|_| Problem::internal())?)
            }
        };
        let draft = Self::of(tenant, name, version, account).filter(|draft| draft.service.id == service.id);
        let mut draft = draft.ok_or_else(|| {
            let detail = format!("the channel account `{name}` exists, and is not on {}", service.title);
            Problem::invalid("invalid_value", "/service", detail)
        })?;
        if let Some(channel) = input.channel {
            if !(1..=NAME_MAX_BYTES).contains(&channel.len()) {
                let detail = format!("a channel name must be 1 to {NAME_MAX_BYTES} bytes long");
                return Err(Problem::invalid("invalid_value", "/channel", detail));
            }
            draft.base.channel = channel;
        }
        draft.apply(&input.values)?;
        if let Some(url) = draft.driver.options.get("api_url").and_then(Value::as_str) {
            let checked = state.egress.check_url(url);
            checked
                .map_err(|error| Problem::invalid("destination_not_allowed", "/values/api_url", error.to_string()))?;
        }
        Ok(draft)
    }

    fn apply(&mut self, values: &BTreeMap<String, String>) -> Result<(), Problem> {
        let service = self.service;
        let saved = std::mem::take(&mut self.driver.options);
        let known_hosts = hosts(service, &saved);
        for (key, value) in values {
            let field = field(service, key).map_err(|problem| problem.at(pointer(key)))?;
            if value.len() > VALUE_MAX_BYTES {
                let detail = format!("`{key}` is longer than {VALUE_MAX_BYTES} bytes");
                return Err(Problem::invalid("invalid_value", pointer(key), detail));
            }
            if !field.kind.is_secret() && !value.trim().is_empty() {
                self.driver.options.insert(key.clone(), value.trim().into());
            }
        }
        let hosts = hosts(service, &self.driver.options);
        let is_changed = |key: &str| trimmed(&saved, key) != trimmed(&self.driver.options, key);
        let is_new_server = !hosts.is_subset(&known_hosts) || SERVER_OPTIONS.into_iter().any(is_changed);
        for field in service.fields.iter().filter(|field| field.kind.is_secret()) {
            let entered = values.get(field.key).map(|value| value.trim());
            if let Some(value) = self.new_value(field, entered, is_new_server)? {
                let (name, hosts) = (self.secret_name(field.key), hosts.iter().cloned().collect());
                self.driver.secrets.insert(field.key.to_owned(), name.clone());
                self.new_secrets.insert(name, Secret { value, hosts });
            }
        }
        Ok(())
    }

    /// Returns the value to store for a secret, or `None` if the secret is kept or removed.
    fn new_value(
        &mut self,
        field: &Field,
        entered: Option<&str>,
        is_new_server: bool,
    ) -> Result<Option<String>, Problem> {
        let is_stored = self.driver.secrets.contains_key(field.key);
        match entered {
            Some(value) if !value.is_empty() => Ok(Some(value.to_owned())),
            None if is_stored && !is_new_server => Ok(None),
            _ if field.kind == FieldKind::GeneratedSecret => {
                let value = format!("{:032x}", rand::random::<u128>());
                self.generated.insert(field.key.to_owned(), value.clone());
                Ok(Some(value))
            }
            // Otherwise an administrator could read the stored secret by changing the address.
            None if is_stored => {
                let detail = format!("the server has changed, so enter `{}` again", field.key);
                Err(Problem::invalid("secret_required", pointer(field.key), detail))
            }
            _ => {
                self.driver.secrets.remove(field.key);
                Ok(None)
            }
        }
    }

    fn secret_name(&self, key: &str) -> String {
        let readable = format!("channel {} {key}", self.name);
        match readable.len() <= NAME_MAX_BYTES {
            true => readable,
            false => format!("channel {:.22} {key}", hash_token(&self.name)),
        }
    }

    pub(super) fn resource(&self) -> ChannelAccount {
        ChannelAccount {
            driver: Some(self.driver.clone()),
            ..self.base.clone()
        }
    }

    /// Returns the adapter of the account as it would be after saving.
    pub(super) async fn adapter(&self, state: &AppState) -> Result<Box<dyn Adapter>, Problem> {
        let config = ServiceConfig::of(&self.resource(), "").map_err(point_at_values)?;
        let mut account = Account::load(state, self.tenant, &self.name, self.resource()).await?;
        for (name, secret) in &self.new_secrets {
            account.secrets.insert(name.clone(), secret.value.clone());
            account.secret_hosts.insert(name.clone(), secret.hosts.clone());
        }
        let adapter = config.ok_or_else(Problem::internal)?.adapter(&account);
        adapter.map_err(|error| Problem::invalid("invalid_value", pointer(error.field), error.to_string()))
    }

    pub(super) async fn save(&self, state: &AppState, by: &Identity) -> Result<(), Problem> {
        self.submit(state, by, Some(&self.resource())).await
    }

    pub(super) async fn delete(&self, state: &AppState, by: &Identity) -> Result<(), Problem> {
        self.submit(state, by, None).await
    }

    /// Replaces or deletes the account in one command, which also deletes its own secrets that become unused.
    async fn submit(&self, state: &AppState, by: &Identity, account: Option<&ChannelAccount>) -> Result<(), Problem> {
        let mut changes = vec![ResourceChange {
            expected: Some(self.version),
            ..resource_change(&self.name, account)
        }];
        for name in self.service.fields.iter().map(|field| self.secret_name(field.key)) {
            let is_used = account.is_some_and(|account| account.secrets().any(|used| used == name));
            let secret = self.new_secrets.get(&name);
            if secret.is_some() || (self.saved_secrets.contains(&name) && !is_used) {
                changes.push(resource_change(&name, secret));
            }
        }
        resource_checks::check(state, by, &changes)
            .await
            .map_err(point_at_values)?;
        let command = Command::ChangeResources {
            changes,
            by: by.principal(),
            note: String::new(),
        };
        state.submit(by, RequestKey::own(), command).await.map(drop)
    }
}

async fn read(state: &AppState, tenant: TenantId, name: &str) -> Result<Option<(u64, ChannelAccount)>, Problem> {
    let id = id_of::<ChannelAccount>(name);
    let stored = state.query(tenant, query::Resource { id, version: None }).await?;
    Ok(stored.and_then(|stored| Some((stored.version, serde_json::from_str(stored.body.as_deref()?).ok()?))))
}

/// Returns the JSON pointer to a field in the request.
pub(super) fn pointer(key: &str) -> String {
    format!("/values/{}", json_pointer::escape(key))
}

/// Translates pointers into a channel resource to pointers into the request.
fn point_at_values(mut problem: Problem) -> Problem {
    for error in &mut problem.errors {
        let key = error
            .pointer
            .split_once("/driver/")
            .and_then(|(_, path)| path.split_once('/'));
        error.pointer = key.map_or_else(|| "/values".to_owned(), |(_, key)| format!("/values/{key}"));
    }
    problem
}

/// Returns an option without surrounding whitespace, or `""` if it is not set.
fn trimmed<'a>(options: &'a Map<String, Value>, key: &str) -> &'a str {
    options.get(key).and_then(Value::as_str).unwrap_or_default().trim()
}

/// Returns the hosts that an account with these options talks to, in the syntax of a secret's `hosts`.
fn hosts(service: &Service, options: &Map<String, Value>) -> BTreeSet<String> {
    let option = |key: &str| options.get(key).and_then(Value::as_str);
    let xmpp_domain = || option("jid")?.split('/').next()?.rsplit('@').next();
    let server = option("host").or_else(xmpp_domain).map(|host| format!("http://{host}"));
    let urls = option("api_url").into_iter().chain(server.as_deref());
    let mut hosts: BTreeSet<String> = urls
        .filter_map(|url| Some(Url::parse(url).ok()?.host_str()?.to_owned()))
        .collect();
    for host in service.hosts {
        if host.starts_with('.') {
            hosts.insert(format!("*{host}"));
        }
        hosts.insert(host.trim_start_matches('.').to_owned());
    }
    if hosts.is_empty() {
        // An empty list would permit every host. This one cannot exist (RFC 6761).
        hosts.insert("none.invalid".to_owned());
    }
    hosts
}

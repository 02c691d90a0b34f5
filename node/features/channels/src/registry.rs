//! The registry of channel drivers. It is the only code that maps an account to its implementation.

use std::sync::LazyLock;

use messaging::services;
use parking_lot::RwLock;
use policy::resources::{ChannelAccount, EmailService, HttpService, PushService};
use runtime::problem::Problem;
use serde::de::DeserializeOwned;
use serde_json::Value;

use crate::Account;
use crate::channel::{Capabilities, Channel, ChannelConfig};
use crate::service_driver::ServiceConfig;

/// The drivers other than those of [`services::ALL`].
static DRIVERS: LazyLock<RwLock<Vec<Driver>>> = LazyLock::new(|| {
    RwLock::new(vec![
        Driver::new::<EmailService>("email"),
        Driver::new::<HttpService>("http"),
        Driver::new::<PushService>("push"),
    ])
});

type ParseResult = Result<Box<dyn ChannelConfig>, String>;

/// A named channel implementation.
#[derive(Clone, Copy)]
pub struct Driver {
    name: &'static str,
    parse: fn(Value) -> ParseResult,
}

impl Driver {
    /// Creates the driver for accounts whose `driver.name` is `name`. Their `driver.options` are deserialized as `C`.
    pub fn new<C: ChannelConfig + DeserializeOwned + 'static>(name: &'static str) -> Self {
        Self {
            name,
            parse: parse::<C>,
        }
    }
}

fn parse<C: ChannelConfig + DeserializeOwned + 'static>(options: Value) -> ParseResult {
    let config: C = serde_path_to_error::deserialize(options).map_err(|error| error.to_string())?;
    Ok(Box::new(config))
}

/// Adds a driver that is defined in another crate. Every node must call this before it starts.
///
/// # Errors
/// Fails if a driver with the same name is already registered.
pub fn register(driver: Driver) -> anyhow::Result<()> {
    let mut drivers = DRIVERS.write();
    let is_new = drivers.iter().all(|known| known.name != driver.name) && services::find(driver.name).is_none();
    anyhow::ensure!(is_new, "the channel driver `{}` is already registered", driver.name);
    drivers.push(driver);
    Ok(())
}

/// Finds the driver of an account and deserializes its options.
///
/// `at` is the JSON pointer to the account in the request, and prefixes the pointer in errors.
///
/// # Errors
/// Returns 422 `unknown_driver` if the driver is not registered, or 422 `invalid_value` if the options are invalid or a
/// required secret is not listed. A messaging service also returns `unknown_field` and `missing_field`.
pub fn config_at(account: &ChannelAccount, at: &str) -> Result<Box<dyn ChannelConfig>, Problem> {
    if let Some(config) = ServiceConfig::of(account, at)? {
        return Ok(Box::new(config));
    }
    let (name, options) = account.driver_options();
    let drivers = DRIVERS.read();
    let Some(driver) = drivers.iter().find(|driver| driver.name == name) else {
        let names = drivers.iter().map(|driver| driver.name);
        let names: Vec<&str> = names.chain(services::ALL.iter().map(|service| service.id)).collect();
        let detail = format!(
            "unknown channel driver `{name}`; available drivers: {}",
            names.join(", ")
        );
        return Err(Problem::invalid("unknown_driver", format!("{at}/driver/name"), detail));
    };
    let config = (driver.parse)(options).map_err(|why| {
        let detail = format!("invalid options for the channel driver `{name}`: {why}");
        Problem::invalid("invalid_value", format!("{at}/driver/options"), detail)
    })?;
    let has_secret = |key: &str| account.driver.iter().any(|driver| driver.secrets.contains_key(key));
    if let Some(key) = config.required_secrets().iter().find(|key| !has_secret(key)) {
        let detail = format!("the channel driver `{name}` needs the secret `{key}`");
        return Err(Problem::invalid(
            "invalid_value",
            format!("{at}/driver/secrets"),
            detail,
        ));
    }
    Ok(config)
}

/// Returns whether the account is taken to pay for SMS. A custom gateway need not split segments itself to do so.
pub(crate) fn sends_sms(account: &ChannelAccount, capabilities: &Capabilities) -> bool {
    let is_named_or_numbered = match account.channel.as_str() {
        "sms" => true,
        "whatsapp" => false,
        _ => capabilities.uses_phone_numbers(),
    };
    capabilities.sms || (account.http.is_some() && is_named_or_numbered)
}

/// Returns whether `sending_limits` apply to the account.
pub(crate) fn has_sending_limits(account: &ChannelAccount, capabilities: &Capabilities) -> bool {
    capabilities.uses_phone_numbers() || sends_sms(account, capabilities)
}

/// Checks an account before it is saved.
///
/// # Errors
/// Fails like [`config_at`], and also if a messaging service cannot use the value of an option.
pub fn validate(account: &ChannelAccount, at: &str) -> Result<(), Problem> {
    match ServiceConfig::of(account, at)? {
        Some(config) => config.check_options(at),
        None => config_at(account, at).map(drop),
    }?;
    if !account.sending_limits.is_default() && !has_sending_limits(account, &capabilities(account)) {
        let detail = "`sending_limits` applies only to an account that sends to phone numbers";
        return Err(Problem::invalid(
            "invalid_value",
            format!("{at}/sending_limits"),
            detail,
        ));
    }
    Ok(())
}

/// Returns the driver configuration of a stored channel account.
///
/// # Errors
/// Returns 422 `channel_misconfigured` if the driver is unknown or rejects the options, which can happen if a build
/// with different drivers saved the account.
pub fn config(account: &ChannelAccount) -> Result<Box<dyn ChannelConfig>, Problem> {
    config_at(account, "").map_err(|problem| Problem::unprocessable("channel_misconfigured", problem.detail))
}

/// Returns the capabilities of a stored account, or the defaults if [`config`] fails.
pub fn capabilities(account: &ChannelAccount) -> Capabilities {
    config(account).map(|config| config.capabilities()).unwrap_or_default()
}

/// A channel account that is ready to send and receive messages.
pub struct ActiveChannel {
    /// The name of the account's channel, such as `sms`, as used in routing rules and reports.
    pub channel_name: String,
    /// The name of the account's driver, such as `twilio`.
    pub driver_name: String,
    /// The account's driver-specific options.
    pub config: Box<dyn ChannelConfig>,
    /// The connection to the provider.
    pub channel: Box<dyn Channel>,
}

impl ActiveChannel {
    /// Builds the channel of `account` with its driver.
    ///
    /// # Errors
    /// Returns the reason if the driver is unknown or rejects the options or secrets.
    pub fn build(account: &Account) -> Result<Self, String> {
        let config = config(&account.settings).map_err(|problem| problem.detail)?;
        Ok(Self {
            channel_name: account.settings.channel.clone(),
            driver_name: account.settings.driver_options().0.to_owned(),
            channel: config.build(account)?,
            config,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_driver_cannot_replace_another() {
        let error = register(Driver::new::<PushService>("email")).unwrap_err();
        assert_eq!(error.to_string(), "the channel driver `email` is already registered");
        assert!(register(Driver::new::<PushService>("whatsapp")).is_err());
    }
}

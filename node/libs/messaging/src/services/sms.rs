//! Phone numbers, as the SMS gateways share them.

use text::phone::{self, Country};

use crate::{Settings, SettingsError};

/// Converts phone numbers to E.164. Short codes and alphanumeric senders stay as they are.
#[derive(Clone, Copy)]
pub(super) struct Numbering(Option<Country>);

impl Numbering {
    /// Reads the option `country`.
    pub(super) fn new(settings: &Settings) -> Result<Self, SettingsError> {
        let country = settings.get("country").map(str::parse).transpose();
        let advice = "use an ISO 3166 code such as `JP`, or a calling code such as `81`";
        country.map(Self).map_err(|_| SettingsError::new("country", advice))
    }

    pub(super) fn normalize(self, address: &str) -> String {
        let address = address.trim();
        // A number that starts with `+` reads the same in every country.
        let country = (self.0).or_else(|| address.starts_with('+').then(|| "US".parse().ok())?);
        let number = country.and_then(|country| phone::to_e164(address, country));
        number.unwrap_or_else(|| address.to_owned())
    }
}

pub(super) fn normalize_address(settings: &Settings, address: &str) -> String {
    Numbering::new(settings).unwrap_or(Numbering(None)).normalize(address)
}

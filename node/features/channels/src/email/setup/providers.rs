//! The published settings of common email providers.

use policy::resources::OAuthProvider;

use super::model::{MailboxPasswordKind as Password, MailboxPreset};

pub(super) struct Provider {
    pub id: &'static str,
    name: &'static str,
    /// The domains of the provider's own addresses.
    domains: &'static [&'static str],
    imap: &'static str,
    smtp: &'static str,
    oauth: Option<OAuthProvider>,
    password: Password,
    /// The domain that customers include in their SPF records.
    pub spf: &'static str,
}

static PROVIDERS: [Provider; 6] = [
    Provider {
        id: "google",
        name: "Google",
        domains: &["gmail.com", "googlemail.com"],
        imap: "imaps://imap.gmail.com:993",
        smtp: "smtps://smtp.gmail.com:465",
        oauth: Some(OAuthProvider::Google),
        password: Password::AppPassword,
        spf: "_spf.google.com",
    },
    Provider {
        id: "microsoft",
        name: "Microsoft 365",
        domains: &[
            "onmicrosoft.com",
            "outlook.com",
            "outlook.jp",
            "hotmail.com",
            "hotmail.co.jp",
            "live.com",
            "msn.com",
        ],
        imap: "imaps://outlook.office365.com:993",
        smtp: "smtp://smtp.office365.com:587",
        oauth: Some(OAuthProvider::Microsoft),
        password: Password::Unsupported,
        spf: "spf.protection.outlook.com",
    },
    Provider {
        id: "fastmail",
        name: "Fastmail",
        domains: &["fastmail.com", "fastmail.fm"],
        imap: "imaps://imap.fastmail.com:993",
        smtp: "smtps://smtp.fastmail.com:465",
        oauth: None,
        password: Password::AppPassword,
        spf: "spf.messagingengine.com",
    },
    Provider {
        id: "icloud",
        name: "iCloud",
        domains: &["icloud.com", "me.com", "mac.com"],
        imap: "imaps://imap.mail.me.com:993",
        smtp: "smtp://smtp.mail.me.com:587",
        oauth: None,
        password: Password::AppPassword,
        spf: "icloud.com",
    },
    Provider {
        id: "yahoo",
        name: "Yahoo",
        domains: &["yahoo.com", "ymail.com"],
        imap: "imaps://imap.mail.yahoo.com:993",
        smtp: "smtps://smtp.mail.yahoo.com:465",
        oauth: None,
        password: Password::AppPassword,
        spf: "_spf.mail.yahoo.com",
    },
    Provider {
        id: "zoho",
        name: "Zoho",
        domains: &["zoho.com", "zohomail.com"],
        imap: "imaps://imap.zoho.com:993",
        smtp: "smtps://smtp.zoho.com:465",
        oauth: None,
        password: Password::AppPassword,
        spf: "zohomail.com",
    },
];

/// The ID of the preset for an unknown provider.
pub(super) const OTHER: &str = "other";

/// Returns the provider that owns a lowercase domain.
pub(super) fn by_domain(domain: &str) -> Option<&'static Provider> {
    let is_within = |owned: &&str| domain == *owned || domain.ends_with(&format!(".{owned}"));
    PROVIDERS.iter().find(|provider| provider.domains.iter().any(is_within))
}

pub(super) fn by_smtp_host(host: &str) -> Option<&'static Provider> {
    PROVIDERS
        .iter()
        .find(|provider| provider.smtp.contains(&format!("//{host}:")))
}

/// Returns every provider's preset, and then a guess for `domain`.
pub(super) fn presets(domain: &str) -> Vec<MailboxPreset> {
    let known = PROVIDERS.iter().map(|provider| MailboxPreset {
        id: provider.id.to_owned(),
        name: provider.name.to_owned(),
        imap: provider.imap.to_owned(),
        smtp: provider.smtp.to_owned(),
        oauth: provider.oauth,
        password: provider.password,
    });
    let other = MailboxPreset {
        id: OTHER.to_owned(),
        name: "Other".to_owned(),
        imap: format!("imaps://imap.{domain}:993"),
        smtp: format!("smtps://smtp.{domain}:465"),
        oauth: None,
        password: Password::Account,
    };
    known.chain([other]).collect()
}

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// An OAuth 2.0 application with which a mailbox signs in to IMAP and SMTP.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct MailboxOAuth {
    /// The provider with which the application is registered.
    pub provider: OAuthProvider,
    /// The application's client ID.
    #[schema(min_length = 1, max_length = 254)]
    pub client_id: String,
    /// The name of the `secret` resource that contains the client secret. Omit it for a public client.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub client_secret: Option<String>,
    /// For `microsoft`, the directory (tenant) ID of a single-tenant application. Defaults to `common`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(min_length = 1, max_length = 254)]
    pub directory: Option<String>,
    /// For `custom`, the authorization endpoint.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(max_length = 500)]
    pub authorization_url: Option<String>,
    /// For `custom`, the token endpoint.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(max_length = 500)]
    pub token_url: Option<String>,
    /// For `custom`, the scopes to request. Most providers issue a refresh token only for `offline_access`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schema(max_items = 16)]
    pub scopes: Vec<String>,
}

/// A provider of OAuth 2.0 for mailboxes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum OAuthProvider {
    /// Gmail and Google Workspace.
    Google,
    /// Microsoft 365 and Outlook.com.
    Microsoft,
    /// Any other provider, given by its endpoints.
    Custom,
}

impl MailboxOAuth {
    /// Returns the URL of the page on which the user signs in.
    pub fn authorization_endpoint(&self) -> String {
        match self.provider {
            OAuthProvider::Google => "https://accounts.google.com/o/oauth2/v2/auth".to_owned(),
            OAuthProvider::Microsoft => self.microsoft_endpoint("authorize"),
            OAuthProvider::Custom => self.authorization_url.clone().unwrap_or_default(),
        }
    }

    /// Returns the URL that issues tokens.
    pub fn token_endpoint(&self) -> String {
        match self.provider {
            OAuthProvider::Google => "https://oauth2.googleapis.com/token".to_owned(),
            OAuthProvider::Microsoft => self.microsoft_endpoint("token"),
            OAuthProvider::Custom => self.token_url.clone().unwrap_or_default(),
        }
    }

    /// Returns the scopes that grant IMAP and SMTP access.
    pub fn requested_scopes(&self) -> Vec<&str> {
        match self.provider {
            OAuthProvider::Google => vec!["https://mail.google.com/"],
            OAuthProvider::Microsoft => vec![
                "https://outlook.office.com/IMAP.AccessAsUser.All",
                "https://outlook.office.com/SMTP.Send",
                "offline_access",
            ],
            OAuthProvider::Custom => self.scopes.iter().map(String::as_str).collect(),
        }
    }

    fn microsoft_endpoint(&self, name: &str) -> String {
        let directory = self.directory.as_deref().unwrap_or("common");
        format!("https://login.microsoftonline.com/{directory}/oauth2/v2.0/{name}")
    }

    pub(super) fn validation_error(&self) -> Option<&'static str> {
        if let Some(directory) = &self.directory {
            let is_id = directory
                .bytes()
                .all(|byte| byte.is_ascii_alphanumeric() || b"-.".contains(&byte));
            if !is_id || self.provider != OAuthProvider::Microsoft {
                return Some("`oauth.directory` must be the ID or domain of a Microsoft directory");
            }
        }
        let endpoints = [&self.authorization_url, &self.token_url];
        if self.provider != OAuthProvider::Custom {
            let is_customized = endpoints.iter().any(|url| url.is_some()) || !self.scopes.is_empty();
            return is_customized.then_some("only the `custom` OAuth provider takes endpoints and scopes");
        }
        let is_secure = |url: &str| {
            let prefixes = ["https://", "http://localhost:", "http://127.0.0.1:"];
            !url.contains('@') && prefixes.iter().any(|prefix| url.starts_with(prefix))
        };
        let is_complete = endpoints.iter().all(|url| url.as_deref().is_some_and(is_secure));
        (!is_complete).then_some("the `custom` OAuth provider needs `authorization_url` and `token_url` as HTTPS URLs")
    }
}

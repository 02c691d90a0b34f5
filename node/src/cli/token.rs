//! `kaiwa token`: issues tokens for testing and evaluation. In production, the tenant's own backend signs them.

use std::path::PathBuf;
use std::time::Duration;

use clap::{Args, Subcommand};
use routing::ids::TenantId;

use super::{CliError, duration, print_line, read_file};
use protocol::attribute::Attribute;
use protocol::token::{Grant, KeyError, Role, SECRET_MIN_BYTES, SigningKey, issue_token, unix_now_s};

#[derive(Debug, Subcommand)]
pub(super) enum TokenCommand {
    /// Sign a JSON Web Token (JWT) with one of a tenant's keys, and print it
    Issue(IssueArgs),
}

#[derive(Debug, Args)]
pub(super) struct IssueArgs {
    /// Tenant ID (`ten_…`)
    #[arg(long, value_name = "ID")]
    tenant: TenantId,
    /// Role of the token's holder: `customer`, `agent` or `supervisor`
    #[arg(long)]
    role: Role,
    /// Subject (`sub` claim): a customer's ID or an agent's name
    #[arg(long, value_name = "NAME")]
    sub: String,
    /// ID of the tenant's signing key (`kid` header)
    #[arg(long)]
    kid: String,
    /// Name of the environment variable that contains the shared secret of an HS256 key
    #[arg(
        long,
        value_name = "VARIABLE",
        required_unless_present = "private_key",
        conflicts_with = "private_key"
    )]
    secret_env: Option<String>,
    /// Ed25519 private key file in PKCS#8 PEM format, for an EdDSA key
    #[arg(long, value_name = "FILE")]
    private_key: Option<PathBuf>,
    /// Time until the token expires
    #[arg(long, value_name = "DURATION", default_value = "1h", value_parser = duration)]
    ttl: Duration,
    /// Audience (`aud` claim)
    #[arg(long, default_value = "kaiwa")]
    audience: String,
    /// Issuer (`iss` claim)
    #[arg(long)]
    issuer: Option<String>,
    /// Restrict the token to web pages from this origin, such as `https://shop.example`
    #[arg(long, value_name = "ORIGIN")]
    origin: Option<String>,
    /// Attribute of the token's holder that routing rules and agents can see, such as `vip=true`. Repeat for each
    /// attribute
    #[arg(long = "attribute", value_name = "NAME=VALUE", value_parser = attribute)]
    attributes: Vec<(String, Attribute)>,
}

/// Parses a `NAME=VALUE` argument. The value becomes a number or boolean if it parses as one, and a string otherwise.
fn attribute(argument: &str) -> Result<(String, Attribute), String> {
    let (name, value) = argument.split_once('=').ok_or("expected NAME=VALUE")?;
    let value = serde_json::from_str(value).unwrap_or_else(|_| Attribute::Text(value.to_owned()));
    Ok((name.to_owned(), value))
}

pub(super) fn run(TokenCommand::Issue(args): TokenCommand) -> Result<(), CliError> {
    let key = match (&args.secret_env, &args.private_key) {
        (Some(variable), _) => {
            let secret = std::env::var(variable).map_err(|_| {
                CliError::Usage(format!(
                    "the environment variable {variable} is not set or is not valid UTF-8"
                ))
            })?;
            if secret.len() < SECRET_MIN_BYTES {
                return Err(CliError::Usage(KeyError::SecretTooShort.to_string()));
            }
            SigningKey::Hs256(secret)
        }
        (None, Some(path)) => SigningKey::EdDsa(read_file(path)?),
        (None, None) => {
            return Err(CliError::Usage(
                "a signing key is required: pass --secret-env or --private-key".to_owned(),
            ));
        }
    };
    let now = unix_now_s();
    let grant = Grant {
        tenant: args.tenant,
        role: args.role,
        subject: args.sub,
        audience: args.audience,
        issuer: args.issuer,
        origin: args.origin,
        attributes: args.attributes.into_iter().collect(),
        not_before_s: now,
        expires_at_s: now + args.ttl.as_secs(),
    };
    print_line(&issue_token(&args.kid, &key, &grant).map_err(|error| CliError::Usage(error.to_string()))?);
    Ok(())
}

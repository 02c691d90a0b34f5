//! Readers for other help desks. Each turns export files or a REST API into [records](crate::record).
//!
//! A reader holds only a few conversations in memory at a time. It also keeps the name and addresses of each user, or
//! for an mbox file the position and message IDs of each email.

mod api;
mod chatwoot;
mod files;
mod intercom;
mod json;
mod markup;
mod mbox;
mod output;
mod staff;
#[cfg(test)]
mod tests;
mod vcon;
mod zammad;
mod zendesk;

use std::collections::HashSet;
use std::path::Path;
use std::sync::mpsc;
use std::thread;

use anyhow::{Context as _, Result, anyhow, bail, ensure};
use reqwest::header::{AUTHORIZATION, HeaderMap};
use url::Url;

use self::api::{Api, Endpoint};
use self::output::Output;
use self::staff::Staff;
use crate::record::Items;

/// The number of items that a reader may be ahead of the import.
const READ_AHEAD: usize = 16;

/// A help desk or file format that can be imported.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Format {
    /// Zendesk's REST API or full JSON export.
    Zendesk,
    /// Intercom's REST API.
    Intercom,
    /// Chatwoot's application API.
    Chatwoot,
    /// Zammad's REST API.
    Zammad,
    /// Mailbox files (RFC 4155).
    Mbox,
    /// vCon files (draft-ietf-vcon-vcon-core).
    Vcon,
}

impl Format {
    /// Every format.
    pub const ALL: [Self; 6] = [
        Self::Zendesk,
        Self::Intercom,
        Self::Chatwoot,
        Self::Zammad,
        Self::Mbox,
        Self::Vcon,
    ];

    /// Returns the name that the command line uses.
    pub fn name(self) -> &'static str {
        match self {
            Self::Zendesk => "zendesk",
            Self::Intercom => "intercom",
            Self::Chatwoot => "chatwoot",
            Self::Zammad => "zammad",
            Self::Mbox => "mbox",
            Self::Vcon => "vcon",
        }
    }
}

/// The settings of a reader.
#[derive(Clone, Default)]
pub struct Options {
    /// The email addresses, domains and phone numbers of staff, for mbox and vCon files.
    pub staff: Vec<String>,
    /// The help desk's API token.
    pub token: Option<String>,
    /// The IDs of conversations to leave out, because an interrupted run has imported them.
    pub done: HashSet<String>,
}

/// Returns whether `input` is the address of an API rather than a path.
pub fn is_url(input: &str) -> bool {
    input.starts_with("https://") || input.starts_with("http://")
}

/// Starts reading `input`, which is a file, a directory or the URL of a help desk. The iterator blocks.
///
/// # Errors
///
/// Fails if the format cannot be read from this kind of input, the path cannot be read, or a required option is missing.
pub fn open(format: Format, input: &str, options: &Options) -> Result<Items> {
    let staff = Staff::new(&options.staff);
    let read_api = match (format, is_url(input)) {
        (Format::Zendesk, false) => {
            let files = files::list(Path::new(input))?;
            return spawn(options, move |output| zendesk::read_export(&files, output));
        }
        (Format::Mbox, _) => {
            ensure!(
                !options.staff.is_empty(),
                "an mbox file does not say who is an agent; pass your addresses or domains, such as --staff example.com"
            );
            let files = files::list(Path::new(input))?;
            return spawn(options, move |output| mbox::read(&files, &staff, output));
        }
        (Format::Vcon, _) => {
            let files = files::list(Path::new(input))?;
            return spawn(options, move |output| vcon::read(&files, &staff, output));
        }
        (Format::Zendesk, true) => zendesk::read,
        (Format::Intercom, _) => intercom::read,
        (Format::Chatwoot, _) => chatwoot::read,
        (Format::Zammad, _) => zammad::read,
    };
    let endpoint = endpoint(format, input, options)?;
    spawn(options, move |output| read_api(&Api::new(endpoint)?, output))
}

/// Runs a reader on its own thread, which ends when the items are dropped.
fn spawn(options: &Options, read: impl FnOnce(&mut Output) -> Result<()> + Send + 'static) -> Result<Items> {
    let (sender, receiver) = mpsc::sync_channel(READ_AHEAD);
    let mut output = Output::new(sender, options.done.clone());
    let reader = thread::Builder::new()
        .name("import-reader".to_owned())
        .spawn(move || read(&mut output))?;
    let failure = std::iter::once_with(move || match reader.join() {
        Ok(result) => result.err(),
        Err(_) => Some(anyhow!("the reader panicked")),
    });
    Ok(Box::new(receiver.into_iter().map(Ok).chain(failure.flatten().map(Err))))
}

fn endpoint(format: Format, input: &str, options: &Options) -> Result<Endpoint> {
    let name = format.name();
    let endpoint = match format {
        Format::Zendesk => zendesk::endpoint,
        Format::Intercom => intercom::endpoint,
        Format::Chatwoot => chatwoot::endpoint,
        Format::Zammad => zammad::endpoint,
        Format::Mbox | Format::Vcon => bail!("--from {name} reads a file or directory, not a URL"),
    };
    ensure!(
        is_url(input),
        "--from {name} reads the product's API; pass its https:// URL instead of a path"
    );
    let url = Url::parse(input).context("the URL is invalid")?;
    let token = options
        .token
        .as_deref()
        .map(str::trim)
        .filter(|token| !token.is_empty());
    endpoint(
        &url,
        token.context("set KAIWA_IMPORT_TOKEN to an API token of the help desk")?,
    )
}

/// The authorization for downloading a help desk's attachments.
#[derive(Clone, Default)]
pub struct Credentials(Option<Endpoint>);

impl Credentials {
    /// Returns the credentials for the arguments of [`open`]. They are empty if `input` is a path.
    ///
    /// # Errors
    ///
    /// Fails if the URL or the token is invalid.
    pub fn new(format: Format, input: &str, options: &Options) -> Result<Self> {
        is_url(input)
            .then(|| endpoint(format, input, options))
            .transpose()
            .map(Self)
    }

    /// Returns the headers for downloading `url`. They are empty unless it has the help desk's own origin.
    ///
    /// The only header is `Authorization`, which reqwest removes when it follows a redirect to another host.
    pub fn headers_for(&self, url: &Url) -> HeaderMap {
        let own = self.0.iter().filter(|endpoint| endpoint.base.origin() == url.origin());
        own.filter_map(|endpoint| Some((AUTHORIZATION, endpoint.headers.get(AUTHORIZATION)?.clone())))
            .collect()
    }
}

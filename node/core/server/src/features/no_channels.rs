//! Stands in for the channels feature, which the core API needs, in a node without the Cargo feature `full`.

use std::sync::Arc;

use axum::http::Extensions;
use engine::service::addresses::{ChannelDrivers, Destination, Recipient};
use engine::service::commands::Start;
use engine::{AppState, Feature};
use futures::future::{BoxFuture, ready};
use policy::resources::ChannelAccount;
use protocol::access::Identity;
use protocol::frames::web_chat;
use protocol::messaging::FilledTemplate;
use routing::conversation::channels::ChannelAddress;
use routing::ids::{Channel, CustomerId, TenantId};
use runtime::problem::Problem;

/// Allows web chats and externally delivered conversations, and rejects everything that needs a channel account.
pub(super) struct NoChannels;

fn unsupported<T>() -> Result<T, Problem> {
    let detail = "this build is for measurements and has no channel drivers; use a release build";
    Err(Problem::unprocessable("unknown_driver", detail))
}

impl Feature for NoChannels {
    fn install(&self, extensions: &mut Extensions) {
        extensions.insert::<Arc<dyn ChannelDrivers>>(Arc::new(Self));
    }
}

impl ChannelDrivers for NoChannels {
    fn validate(&self, _: &ChannelAccount, _: &str) -> Result<(), Problem> {
        unsupported()
    }

    fn check_unsolicited(&self, _: &ChannelAccount, _: bool) -> Result<(), Problem> {
        unsupported()
    }

    fn check_template<'a>(
        &'a self,
        _: &'a AppState,
        _: TenantId,
        _: Option<&'a str>,
        _: &'a FilledTemplate,
    ) -> BoxFuture<'a, Result<Option<String>, Problem>> {
        Box::pin(ready(unsupported()))
    }

    fn normalize_address(&self, _: &ChannelAccount, address: String) -> String {
        address
    }

    fn choose_customer<'a>(
        &'a self,
        _: &'a AppState,
        _: &'a Identity,
        _: &'a Channel,
        given: Option<CustomerId>,
        to: &'a Destination,
    ) -> BoxFuture<'a, Result<Option<CustomerId>, Problem>> {
        Box::pin(ready(if to.address.is_none() { Ok(given) } else { unsupported() }))
    }

    fn resolve_recipient<'a>(
        &'a self,
        _: &'a AppState,
        _: &'a Identity,
        start: &'a mut Start,
        to: Destination,
    ) -> BoxFuture<'a, Result<Option<Recipient>, Problem>> {
        let is_explicit = to.account.is_some() || to.address.is_some();
        let needs_account = is_explicit || !(to.external || start.channel == web_chat());
        Box::pin(ready(if needs_account { unsupported() } else { Ok(None) }))
    }

    fn register_recipient<'a>(
        &'a self,
        _: &'a AppState,
        _: &'a Identity,
        _: &'a Start,
        _: Recipient,
    ) -> BoxFuture<'a, Result<ChannelAddress, Problem>> {
        Box::pin(ready(unsupported()))
    }
}

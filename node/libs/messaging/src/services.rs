//! One module for each messaging service.

mod instagram;
mod kakaotalk;
mod kannel;
mod line;
mod messenger;
mod meta;
mod slack;
mod sms;
mod telegram;
mod twilio;
mod viber;
mod wechat;
mod whatsapp;
mod x;
mod xmpp;

#[cfg(test)]
mod reference;

use crate::Service;

/// All services, in the order in which the gallery and the documentation list them.
pub static ALL: [&Service; 13] = [
    &whatsapp::SERVICE,
    &messenger::SERVICE,
    &instagram::SERVICE,
    &line::SERVICE,
    &telegram::SERVICE,
    &slack::SERVICE,
    &viber::SERVICE,
    &wechat::SERVICE,
    &kakaotalk::SERVICE,
    &x::SERVICE,
    &twilio::SERVICE,
    &kannel::SERVICE,
    &xmpp::SERVICE,
];

/// Returns the service whose channel driver is named `id`.
pub fn find(id: &str) -> Option<&'static Service> {
    ALL.into_iter().find(|service| service.id == id)
}

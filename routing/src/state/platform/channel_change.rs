//! Continues a conversation on another channel, for example a chat by email.

use std::sync::Arc;

use super::outbox;
use crate::conversation::channels::ChannelChange;
use crate::event::{EntryKind, Receipt};
use crate::limits;
use crate::rejection::Rejection;
use crate::state::conversation::{message, ownership, start};
use crate::state::draft::Draft;
use crate::state::rows::conversation::{Alarm, Stage};
use crate::state::validate;

pub(crate) fn change(d: &mut Draft<'_>, change: &ChannelChange) -> Result<Receipt, Rejection> {
    let id = change.conversation;
    validate::staff(d, &change.by)?;
    validate::channel(&change.channel)?;
    validate::customer(&change.customer)?;
    validate::length("address", change.to.address.len(), limits::ADDRESS_MAX_BYTES)?;
    let row = d.conversation(id)?;
    // Offers and queue positions depend on the channel, and a call lasts only as long as its audio.
    if !matches!(row.stage, Stage::Assigned { .. } | Stage::Paused { .. }) || row.is_call() {
        return Err(validate::wrong_state(row, "assigned and not a call"));
    }
    let account = outbox::account_of(&change.to);
    if d.resource(&account).is_none() {
        return Err(Rejection::UnknownResource(account.to_string()));
    }
    let previous_customer = (*row.customer != change.customer).then(|| (*row.customer).clone());
    let (occupants, previous_channel) = (row.occupants(), row.channel.clone());
    let channel = d.base().index.channels.share(Arc::new(change.channel.clone()));
    for agent in occupants {
        d.agent_mut(agent)?.release(&previous_channel);
        ownership::waive_capacity(d, agent, &channel)?;
        d.agent_mut(agent)?.take(&channel);
    }
    message::update_attributes(d, id, &change.attributes, message::AttributeSource::Client)?;
    start::is_present(d, id)?;
    let row = d.conversation_mut(id)?;
    row.channel = channel;
    row.update_triage(|triage| triage.original_topic = None);
    row.clear_alarm(Alarm::SilentAbandon);
    row.update_delivery(|delivery| delivery.reach = Some(change.to.clone()));
    if let Some(was) = previous_customer {
        row.customer = Arc::new(change.customer.clone());
        d.entry(id, EntryKind::Identified { was })?;
    }
    let channel = change.channel.clone();
    Ok(Receipt {
        seq: Some(d.entry(id, EntryKind::ChannelChanged { channel })?),
        ..d.receipt_for(id)
    })
}

//! Commands that change a conversation's tags, mentions, external participants and other data in [`FeatureState`].

use std::collections::BTreeSet;

use super::grants;
use crate::conversation::channels::ChannelAddress;
use crate::conversation::features::{BotState, ExternalParticipant, FeatureState, Features, PushChange, PushTransport};
use crate::event::{EntryKind, Receipt};
use crate::ids::{ConversationId, CustomerId, Millis};
use crate::limits;
use crate::platform::grants::Grantee;
use crate::rejection::Rejection;
use crate::state::draft::Draft;
use crate::state::rows::conversation::Conversation;
use crate::state::validate;

static NO_FEATURES: Features = Features::NONE;

impl Conversation {
    pub(crate) fn features(&self) -> &Features {
        self.extras.as_ref().map_or(&NO_FEATURES, |extras| &extras.features)
    }
}

/// Applies `change` to a conversation's feature state, such as tags and mentions, whether it is open or closed. Rejects
/// the change if the result exceeds a limit. Every grant that it adds gets an expiry time.
pub(crate) fn update(
    d: &mut Draft<'_>,
    id: ConversationId,
    change: impl FnOnce(&mut FeatureState),
) -> Result<(), Rejection> {
    let until_ms = grants::full_term(d);
    update_granting_until(d, id, until_ms, change)
}

/// Like [`update`], but the grants that `change` adds end at `until_ms`.
pub(super) fn update_granting_until(
    d: &mut Draft<'_>,
    id: ConversationId,
    until_ms: Millis,
    change: impl FnOnce(&mut FeatureState),
) -> Result<(), Rejection> {
    let before: &FeatureState = d.conversation(id)?.features();
    let mut state = before.clone();
    change(&mut state);
    if state != *before {
        check(&state)?;
        let (old, new) = (Grantee::all_in(before), Grantee::all_in(&state));
        let row = d.conversation_mut(id)?;
        row.extras_mut().features = state.into();
        row.compact();
        for grantee in old.iter().filter(|grantee| !new.contains(grantee)) {
            grants::set_expiry(d, id, *grantee, None);
        }
        for grantee in new.iter().filter(|grantee| !old.contains(grantee)) {
            grants::extend(d, id, *grantee, until_ms);
        }
    }
    Ok(())
}

/// Sets a grant's expiry time if one is given, and ends the grant if it has expired.
pub(crate) fn change_grant(
    d: &mut Draft<'_>,
    id: ConversationId,
    grantee: Grantee,
    expires_at_ms: Option<Millis>,
) -> Result<Receipt, Rejection> {
    let row = d.conversation(id)?;
    let (features, is_open) = (row.features().clone(), validate::editable(row).is_ok());
    let Some(at_ms) = expires_at_ms.or_else(|| Some(grants::expiry(d, id, grantee)?.at_ms)) else {
        return Ok(d.receipt_for(id));
    };
    let (at_ms, has_expired) = (at_ms.max(d.at_ms), at_ms <= d.at_ms);
    match grantee {
        Grantee::Copy(..) => grants::set_expiry(d, id, grantee, Some(at_ms)),
        _ if !Grantee::all_in(&features).contains(&grantee) => grants::set_expiry(d, id, grantee, None),
        _ if !has_expired => grants::set_expiry(d, id, grantee, Some(at_ms)),
        Grantee::Agent(agent) => update(d, id, |state| _ = state.mentioned.remove(&agent))?,
        Grantee::External(since) => {
            let leaving = features.external_participants.iter().find(|one| one.since == since);
            match leaving.filter(|_| is_open) {
                Some(one) => return set_external_participant(d, id, &one.name, None),
                // An announcement would look like new activity to the customer of a closed conversation.
                None => update(d, id, |state| {
                    state.external_participants.retain(|one| one.since != since)
                })?,
            }
        }
    }
    Ok(d.receipt_for(id))
}

pub(crate) fn change_tags(
    d: &mut Draft<'_>,
    id: ConversationId,
    add: &BTreeSet<String>,
    remove: &BTreeSet<String>,
) -> Result<Receipt, Rejection> {
    validate::classifiable(d, id)?;
    update(d, id, |state| {
        state.tags.retain(|tag| !remove.contains(tag));
        state.tags.extend(add.iter().cloned());
    })?;
    Ok(d.receipt_for(id))
}

/// Adds, replaces or removes an external participant, and announces the change in the transcript.
pub(crate) fn set_external_participant(
    d: &mut Draft<'_>,
    id: ConversationId,
    name: &str,
    contact: Option<&(ChannelAddress, CustomerId)>,
) -> Result<Receipt, Rejection> {
    let row = d.conversation(id)?;
    validate::editable(row)?;
    let mut all = row.features().external_participants.clone();
    let current = all.iter().find(|one| one.name == name);
    if current.map(|one| (&one.reach, &one.customer)) == contact.map(|(reach, customer)| (reach, customer)) {
        return Ok(d.receipt_for(id));
    }
    let announcement = |joined| EntryKind::ExternalParticipant {
        name: name.to_owned(),
        joined,
    };
    if current.is_some() {
        all.retain(|one| one.name != name);
        d.entry(id, announcement(false))?;
    }
    if let Some((reach, customer)) = contact.cloned() {
        all.push(ExternalParticipant {
            name: name.to_owned(),
            reach,
            customer,
            since: d.entry(id, announcement(true))?,
        });
        all.sort_by(|a, b| a.name.cmp(&b.name));
    }
    update(d, id, |state| state.external_participants = all)?;
    Ok(d.receipt_for(id))
}

pub(crate) fn set_push_subscription(
    d: &mut Draft<'_>,
    id: ConversationId,
    change: &PushChange,
) -> Result<Receipt, Rejection> {
    // Removal is always allowed, because a push service may end the subscription after the conversation has closed.
    if matches!(change, PushChange::Add(_)) {
        validate::editable(d.conversation(id)?)?;
    }
    update(d, id, |state| {
        let all = &mut state.push_subscriptions;
        match change {
            PushChange::Add(new) => {
                all.retain(|old| old.address != new.address);
                if all.len() >= limits::PUSH_SUBSCRIPTIONS_MAX {
                    all.remove(0);
                }
                all.push(new.clone());
            }
            PushChange::Remove(address) => all.retain(|old| old.address != *address),
            PushChange::Clear => all.clear(),
        }
    })?;
    Ok(d.receipt_for(id))
}

/// Checks that a conversation's tags, mentions and other non-routing data are within their size limits.
pub(crate) fn check(state: &FeatureState) -> Result<(), Rejection> {
    check_tags(&state.tags)?;
    let (mentioned, external) = (state.mentioned.len(), state.external_participants.len());
    validate::at_most("number of mentioned agents", mentioned, limits::MENTIONED_AGENTS_MAX)?;
    let most = limits::EXTERNAL_PARTICIPANTS_MAX;
    validate::at_most("number of external participants", external, most)?;
    for participant in &state.external_participants {
        validate::name("external participant name", &participant.name)?;
        validate::name("account", &participant.reach.account)?;
        validate::length("address", participant.reach.address.len(), limits::ADDRESS_MAX_BYTES)?;
        validate::customer(&participant.customer)?;
    }
    for push in &state.push_subscriptions {
        validate::name("account", &push.account)?;
        validate::length("push endpoint", push.address.len(), limits::PUSH_ENDPOINT_MAX_BYTES)?;
        if let PushTransport::Web { p256dh, auth } = &push.transport {
            validate::length("push key", p256dh.len().max(auth.len()), limits::PUSH_KEY_MAX_BYTES)?;
        }
    }
    state.bot.iter().try_for_each(check_bot)
}

pub(crate) fn check_tags(tags: &BTreeSet<String>) -> Result<(), Rejection> {
    validate::at_most("number of tags", tags.len(), limits::TAGS_MAX)?;
    tags.iter().try_for_each(|tag| validate::name("tag", tag))
}

fn check_bot(bot: &BotState) -> Result<(), Rejection> {
    validate::text("language", &bot.language)?;
    let Some(flow) = &bot.flow else { return Ok(()) };
    validate::text("flow", &flow.name)?;
    validate::text("article", flow.state.article.as_deref().unwrap_or_default())?;
    validate::text("answer digest", &flow.state.answers)?;
    validate::length("question", flow.state.question.len(), limits::REMARK_MAX_BYTES)
}

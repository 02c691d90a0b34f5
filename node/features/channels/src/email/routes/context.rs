//! Chooses the mailbox and the draft for a request.

use engine::service::grants::{self, Expiries};
use engine::{AppState, query};
use protocol::attribute::origin::for_rules;
use routing::command::{Author, Reader, Value};
use routing::conversation::channels::{ChannelAddress, SUBJECT};
use routing::conversation::email::Attachment;
use routing::event::{ConversationView, Entry, EntryKind};
use routing::ids::{Seq, TenantId};
use runtime::problem::Problem;

use super::model::DraftMode;
use crate::email::addresses::{SendingAccount, SendingAccounts};
use crate::email::draft::{Draft, Drafter};
use crate::email::history::{History, agent};

/// Everything that the drafts of one conversation depend on.
pub(super) struct DraftContext {
    pub view: ConversationView,
    pub history: History,
    pub accounts: SendingAccounts,
    pub expiries: Option<Expiries>,
    reach: Option<ChannelAddress>,
    in_reply_to: Option<Seq>,
}

fn unknown_entry() -> Problem {
    Problem::not_found(
        "unknown_entry",
        "`in_reply_to` must be the `seq` of a recent message or email",
    )
}

impl DraftContext {
    pub(super) async fn load(
        state: &AppState,
        tenant: TenantId,
        view: ConversationView,
        in_reply_to: Option<Seq>,
    ) -> Result<Self, Problem> {
        let history = History::load(state, tenant, view.conversation, view.last_seq).await?;
        // A note is never sent, unless it is itself the text of an email.
        let is_message = |entry: &Entry| matches!(entry.kind, EntryKind::Message { .. });
        if in_reply_to.is_some_and(|seq| history.email(seq).is_none() && !history.entry(seq).is_some_and(is_message)) {
            return Err(unknown_entry());
        }
        Ok(Self {
            accounts: SendingAccounts::load(state, tenant).await?,
            reach: state.query(tenant, query::ReplyAddress(view.conversation)).await?,
            expiries: grants::expiries(&*state.backend, tenant, view.conversation).await?,
            view,
            history,
            in_reply_to,
        })
    }

    /// Returns the first reply by staff that follows all those that the mail server has accepted.
    pub(super) fn first_unsent(&self) -> Option<Seq> {
        let accepted = self.view.read.iter().find(|(reader, _)| *reader == Reader::Provider);
        let accepted = accepted.map_or(0, |(_, seq)| *seq);
        let is_unsent = |entry: &&Entry| entry.seq > accepted && entry.kind.for_customer() && agent(entry).is_some();
        self.history.0.iter().find(is_unsent).map(|entry| entry.seq)
    }

    /// Returns the message that a forward includes.
    fn forwarded(&self) -> Option<Seq> {
        let is_question = |entry: &&Entry| {
            matches!(
                entry.kind,
                EntryKind::Message {
                    author: Author::Customer,
                    ..
                }
            )
        };
        let latest = self.history.0.iter().rfind(is_question).map(|entry| entry.seq);
        self.in_reply_to
            .or(latest)
            .or_else(|| self.history.quotable(self.view.last_seq).first().copied())
    }

    /// Returns the files of the message that a forward includes.
    pub(super) fn forwardable(&self) -> &[Attachment] {
        let past = self.forwarded().and_then(|seq| self.history.email(seq));
        past.map(|past| past.email.attachments.as_slice()).unwrap_or_default()
    }

    /// Returns the sending mailbox and the defaults. `wanted` is the mailbox that the caller asked for.
    pub(super) fn draft(&self, mode: DraftMode, wanted: Option<&str>) -> Result<(&SendingAccount, Draft), Problem> {
        let parent = self.in_reply_to.and_then(|seq| self.history.email(seq));
        let side_parent = parent.filter(|past| past.email.side.is_some());
        let own = self
            .reach
            .as_ref()
            .and_then(|reach| self.accounts.named(&reach.account));
        let account = match (mode, wanted) {
            (DraftMode::Reply | DraftMode::ReplyAll, _) => own.filter(|own| wanted.is_none_or(|name| name == own.name)),
            (_, Some(name)) => self.accounts.named(name),
            (_, None) => side_parent
                .and_then(|past| self.accounts.named(&past.email.account))
                .or(own)
                .or_else(|| self.accounts.0.iter().find(|account| !account.paused)),
        };
        let account = account.ok_or_else(|| {
            let detail = "the mailbox does not exist, or the customer is not reached through it";
            Problem::unprocessable("no_channel_account", detail)
        })?;
        let (_, verified) = for_rules(&self.view.attributes, &self.view.features.automated_attributes);
        let topic = match verified.get(SUBJECT) {
            Some(Value::Text(subject)) => Some(subject.as_str()),
            _ => self.view.subject().filter(|_| !self.view.customer.is_visitor()),
        };
        let drafter = Drafter {
            history: &self.history,
            accounts: &self.accounts,
            account,
            topic,
            expiries: self.expiries.as_ref(),
        };
        let last = self.view.last_seq;
        let draft = match (mode, side_parent) {
            (DraftMode::Forward, _) => drafter.forward(self.forwarded().ok_or_else(unknown_entry)?),
            (DraftMode::Side, Some(parent)) => drafter.side_reply(parent),
            (DraftMode::Side, None) => drafter.side(self.in_reply_to.unwrap_or(last)),
            (_, Some(_)) => {
                let detail = "this email belongs to a side conversation; answer it with the mode `side`";
                return Err(Problem::invalid("invalid_value", "/in_reply_to", detail));
            }
            (_, None) => {
                // The recipients are always the current ones, so that answering an old email restores no removed copy.
                let mut draft = drafter.reply(self.reach.as_ref().map_or("", |reach| &*reach.address), last);
                if let Some(parent) = parent.filter(|parent| Some(parent.entry.seq) != draft.parent) {
                    draft.answer(parent);
                    draft.composition.quoted = self.history.quotable(parent.entry.seq);
                }
                if mode == DraftMode::Reply {
                    draft.suggested.append(&mut draft.cc);
                    draft.unverified.clear();
                    draft.expired.clear();
                }
                draft
            }
        };
        Ok((account, draft))
    }
}

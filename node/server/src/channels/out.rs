//! What customers are answered by way of channels. Each account reads the feed of its tenant like a webhook ([`crate::webhooks`]), and sends what is said
//! to those who were last heard from there.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use cluster::shards::Lane;
use parking_lot::Mutex;
use policy::documents::{ChannelAccount, Document, Secret, id_of};
use protocol::conversation::{EntryContent, Party, TranscriptEntry};
use routing::channels::{AUTOMATIC, EMAIL, Fate, Reach, Route, Sent, provider_id};
use routing::command::{Command, Reader, Value};
use routing::event::ConversationView;
use routing::ids::{ConversationId, FileId, Seq, TenantId};
use routing::limits::FILE_MAX_BYTES;
use routing::state::Tenant;
use serde::Deserialize;
use serde_json::json;
use text::sms;

use super::mail::EmailChannel;
use super::push::WebPushChannel;
use super::request::{at_most, client, short};
use super::service::{Answered, HttpChannel, cut};
use super::{Account, Extras, mail, parts};
use crate::actors::supervisor::LeaderContext;
use crate::api::files;
use crate::metrics;
use crate::webhooks::pages::Pages;
use crate::webhooks::{Event, Outcome};

/// The timeout of one attempt to record a delivery result in the log.
const NOTED_WITHIN: Duration = Duration::from_secs(10);
/// The pause between two such attempts.
const NOTE_RETRY: Duration = Duration::from_millis(100);
/// The failure reason for a rich message that leaves nothing to send, such as a sticker of another service.
const NO_CONTENT: &str = "the message has no content that this channel supports";
/// How long customers can open a file that was sent to them, in seconds.
const SENT_LINK_FOR_S: u64 = 7 * 24 * 3_600;

/// For so long somebody who takes part beside the customer is tried: what is said to the others waits behind it.
const OUTSIDER_TRIED_FOR: Duration = Duration::from_secs(600);
/// Of what is said with a place; LINE takes no more.
const CAPTION_CHARS: usize = 100;
/// Who speaks to somebody by a channel when nobody knows the name.
const NAMELESS: &str = "Customer";

/// What came of sending a message.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum SendResult {
    /// The provider has it, and calls it this.
    Accepted(Option<String>),
    /// It will never take it: why.
    Rejected(String),
    /// Not now: why, and how long it asks to be left alone, in milliseconds.
    Retry(String, u64),
    /// It may have it.
    Unknown(String),
    /// There is nobody any more who would take it there: why.
    AddressGone(String),
}

/// A message on its way.
pub struct OutboundMessage {
    /// Of which conversation.
    pub conversation: ConversationId,
    /// Its place there.
    pub seq: Seq,
    /// To whom.
    pub to: Reach,
    /// What.
    pub text: String,
    /// Answers to choose among.
    pub choices: Vec<String>,
    /// A place, a sticker.
    pub extras: Extras,
    /// A file instead.
    pub file: Option<OutboundFile>,
    /// Nobody has written it: a greeting, a bot.
    pub is_automatic: bool,
    /// The first of all: they have not written.
    pub is_unasked: bool,
    /// What they are called who take part beside the customer, if it goes to one of them.
    pub outsider: Option<String>,
}

impl OutboundMessage {
    /// Whether there is nothing to send, apart from a sticker.
    fn is_blank(&self) -> bool {
        self.text.trim().is_empty() && self.choices.is_empty() && self.file.is_none() && self.extras.place.is_none()
    }
}

/// A file on its way.
#[derive(Clone)]
pub struct OutboundFile {
    /// Which.
    pub file: FileId,
    /// As its sender calls it.
    pub name: String,
    /// What its bytes are.
    pub media_type: String,
}

enum By {
    Service(Box<HttpChannel>),
    Mail(Box<EmailChannel>),
    Push(Box<WebPushChannel>),
    /// The account's settings or secrets are invalid. Every message fails with this reason.
    Misconfigured(String),
}

/// An account that sends.
pub struct Sender {
    leader: Arc<LeaderContext>,
    pages: Arc<Pages>,
    tenant: TenantId,
    name: String,
    email_continuity: bool,
    sends_notifications: bool,
    by: By,
    /// Of events that are not with everybody yet: who has it, and since when it is tried with the others.
    tried: Mutex<HashMap<(u64, Reach), Tried>>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Tried {
    Done,
    Since(Instant),
}

impl Sender {
    /// # Errors
    /// The documents cannot be read.
    pub(crate) fn new(
        leader: Arc<LeaderContext>,
        pages: Arc<Pages>,
        tenant: TenantId,
        name: &str,
        said: ChannelAccount,
    ) -> anyhow::Result<Self> {
        let account = Account::read(name, said, |secret| pages.document::<Secret>(secret))?;
        let by = match &account.said {
            ChannelAccount { email: Some(_), .. } => EmailChannel::new(&account)
                .map(|mailer| By::Mail(Box::new(mailer)))
                .map_err(|error| error.to_string()),
            ChannelAccount { push: Some(_), .. } => {
                WebPushChannel::new(&account).map(|pusher| By::Push(Box::new(pusher)))
            }
            _ => HttpChannel::new(&account).map(|service| By::Service(Box::new(service))),
        };
        let by = by.unwrap_or_else(|why| {
            tracing::warn!(%tenant, channel = name, why, "the channel account is misconfigured, so its messages fail");
            By::Misconfigured(format!("the channel account `{name}` is misconfigured: {why}"))
        });
        let goes_on = |said: &ChannelAccount| said.email.as_ref().is_some_and(|mail| mail.email_continuity);
        let mut email_continuity = goes_on(&account.said);
        if email_continuity {
            // Two would answer twice: the first by name does it.
            let before: Vec<String> = {
                let state = leader.state.read();
                let all = state.tenant(tenant).into_iter();
                let all = all.flat_map(|tenant| tenant.documents(ChannelAccount::KIND, ""));
                all.map(|(document, _)| document.name.clone())
                    .take_while(|other| other != name)
                    .collect()
            };
            for other in before {
                let other: Option<ChannelAccount> = pages.document(&other)?;
                email_continuity &= !other.is_some_and(|other| goes_on(&other) && !other.paused);
            }
        }
        Ok(Self {
            leader,
            pages,
            tenant,
            name: name.to_owned(),
            email_continuity,
            sends_notifications: account.said.push.is_some(),
            by,
            tried: Mutex::default(),
        })
    }

    /// Whether a message is sent again when nobody knows whether it has left.
    pub fn repeats(&self) -> bool {
        match &self.by {
            By::Service(service) => service.repeats,
            By::Mail(_) | By::Misconfigured(_) => false,
            By::Push(_) => true,
        }
    }

    /// The message of an event, for each of this account's people who are to have it: the customer first.
    pub fn going(&self, event: &Event) -> Vec<OutboundMessage> {
        self.going_when(event, false)
    }

    /// Whether it is for this account if the customer of a chat turns out to have left before they saw it.
    pub fn may_yet_want(&self, event: &Event) -> bool {
        let follows_chats = self.email_continuity || self.sends_notifications;
        follows_chats && !self.going_when(event, true).is_empty()
    }

    fn going_when(&self, event: &Event, leaves: bool) -> Vec<OutboundMessage> {
        #[derive(Deserialize)]
        struct Told {
            data: TranscriptEntry,
        }
        if !matches!(event.kind.as_str(), "conversation.message" | "conversation.file") {
            return Vec::new();
        }
        let Ok(Told { data: entry }) = serde_json::from_slice(&event.body) else {
            return Vec::new();
        };
        let (author, text, choices, extras, file) = match entry.content {
            EntryContent::Message { author, body } => {
                let (text, choices) = parts(&body);
                let mut extras = Extras::of(&body);
                if author == Party::Customer {
                    // It would go without their name, as if the house had sent it.
                    extras.sticker.clear();
                }
                (author, text, choices, extras, None)
            }
            EntryContent::File {
                author,
                file,
                name,
                media_type,
                ..
            } => {
                let file = OutboundFile { file, name, media_type };
                (author, String::new(), Vec::new(), Extras::default(), Some(file))
            }
            _ => return Vec::new(),
        };
        let state = self.leader.state.read();
        let Some(tenant) = state.tenant(self.tenant) else {
            return Vec::new();
        };
        let Some(view) = tenant.conversation(entry.conversation) else {
            return Vec::new();
        };
        // What programs answer on their own would be answered by others, and so on.
        let is_inbound = matches!(author, Party::Customer | Party::External { .. });
        let original = |file: &OutboundFile| is_inbound && file.name == mail::ORIGINAL;
        let is_said = !tenant.is_by_program(entry.conversation, entry.seq) && !file.as_ref().is_some_and(original);
        let is_automatic = match &author {
            Party::Agent { agent } => tenant.agent(*agent).is_some_and(|view| view.settings.is_bot()),
            author => *author == Party::System,
        };
        let began_so = (view.attributes.get(AUTOMATIC)).is_some_and(|why| *why != Value::Bool(false));
        // Two programs would go on for ever.
        let is_for_customer = author != Party::Customer && is_said && !(is_automatic && began_so);
        let customer = match tenant.route(entry.conversation, entry.seq) {
            Route::Unsent(to) => Some(to.clone()),
            Route::Untracked if is_for_customer => self.customer_at(tenant, &view, (entry.seq, is_automatic, leaves)),
            Route::Untracked | Route::Settled => None,
        };
        let beside = (view.features.external_participants.iter())
            .filter(|outsider| is_said && !is_automatic && outsider.since < entry.seq)
            .filter(|outsider| !matches!(&author, Party::External { name } if *name == outsider.name))
            .map(|outsider| (Some(outsider.name.clone()), outsider.reach.clone()));
        let all = customer.map(|reach| (None, reach)).into_iter().chain(beside);
        // Among several, it has to be said who speaks; nobody else speaks for the house.
        let speaker = match &author {
            Party::External { name } => Some(name.clone()),
            Party::Customer => Some(self.name_for_others(tenant, &view)),
            _ => None,
        };
        let text = match speaker {
            Some(speaker) => format!("{speaker}: {text}"),
            None => text,
        };
        all.filter(|(_, reach)| *reach.account == *self.name)
            .map(|(outsider, to)| OutboundMessage {
                conversation: entry.conversation,
                seq: entry.seq,
                to,
                text: text.clone(),
                choices: choices.clone(),
                extras: extras.clone(),
                file: file.clone(),
                is_automatic,
                is_unasked: entry.seq == 1,
                outsider,
            })
            .collect()
    }

    /// What a customer is called to those who may not know where they are reached.
    fn name_for_others(&self, tenant: &Tenant, view: &ConversationView) -> String {
        let is_address = |name: &String| {
            let reach = tenant.reach(view.conversation);
            let is_number = !name.chars().any(char::is_alphabetic);
            is_number || name.contains('@') || reach.is_some_and(|reach| *reach.address == **name)
        };
        let name = word(view, "name").filter(|name| !is_address(name));
        name.unwrap_or_else(|| NAMELESS.to_owned())
    }

    /// Where the customer has what is said: where they last wrote, or, when they have left the page of their chat, where they wanted to be told.
    fn customer_at(
        &self,
        tenant: &Tenant,
        view: &ConversationView,
        (seq, is_automatic, leaves): (Seq, bool, bool),
    ) -> Option<Reach> {
        if let Some(reach) = tenant.reach(view.conversation) {
            return Some(reach.clone());
        }
        let mut read = view.read.iter();
        let has_seen = read.any(|(reader, read)| *reader == Reader::Customer && *read >= seq);
        if is_automatic || has_seen || !(leaves || tenant.has_left(view.conversation)) {
            return None;
        }
        let notified = view.features.push_subscription.as_ref().and_then(|subscription| {
            let account = id_of::<ChannelAccount>(&subscription.account);
            tenant
                .document(&account)
                .map(|_| (subscription.account.clone(), subscription.endpoint.clone()))
        });
        let (account, address) = match notified {
            Some(notified) if self.sends_notifications => notified,
            None if self.email_continuity => {
                let address = word(view, EMAIL).filter(|address| address.contains('@'))?;
                (self.name.clone(), address)
            }
            _ => return None,
        };
        Some(Reach {
            account: account.into(),
            address: address.into(),
        })
    }

    /// Sends it to all who are to have it, and has the log note what became of it.
    pub async fn send(&self, event: Arc<Event>) -> (u64, Outcome) {
        let number = event.number;
        let all = self.going(&event);
        let mut held = None;
        for going in &all {
            let this = (number, going.to.clone());
            let tried = self.tried.lock().get(&this).copied();
            // Another node may have sent it, and died before it told the others.
            let has_it = all.len() > 1 && going.outsider.is_none() && self.is_taken(going);
            if tried == Some(Tried::Done) || has_it {
                continue;
            }
            let since = match tried {
                Some(Tried::Since(since)) => since,
                _ => Instant::now(),
            };
            let now = match self.send_to(going).await {
                Ok(()) => Tried::Done,
                Err((why, _)) if going.outsider.is_some() && since.elapsed() > OUTSIDER_TRIED_FOR => {
                    self.note(going, Fate::Failed(why)).await;
                    Tried::Done
                }
                // It says nothing of the account: others have another browser, another number.
                Err((why, _)) if going.outsider.is_some() || matches!(self.by, By::Push(_)) => {
                    held = Some(why);
                    Tried::Since(since)
                }
                Err((why, retry_after_ms)) => return (number, Outcome::Silent(why, retry_after_ms)),
            };
            self.tried.lock().insert(this, now);
        }
        if let Some(why) = held {
            return (number, Outcome::Refused(why));
        }
        self.tried.lock().retain(|(done, _), _| *done != number);
        (number, Outcome::Delivered)
    }

    /// `Err`: not now, why, and how long it asks to be left alone.
    async fn send_to(&self, going: &OutboundMessage) -> Result<(), (String, u64)> {
        let mut parts = Vec::new();
        let took = match &self.by {
            By::Service(service) => {
                let file = going.file.as_ref().map(|file| self.address_of(file)).transpose()?;
                by_service(service, going, file, &mut parts).await
            }
            By::Misconfigured(why) => SendResult::Rejected(why.clone()),
            By::Mail(_) if going.is_blank() => SendResult::Rejected(NO_CONTENT.to_owned()),
            By::Mail(mailer) => match self.attachment(going).await {
                Ok(file) => mailer.send(going, &self.leader, self.tenant, file).await,
                Err(why) => SendResult::Rejected(format!("the file could not be read: {why}")),
            },
            By::Push(pusher) => {
                let view = {
                    let state = self.leader.state.read();
                    let tenant = state.tenant(self.tenant);
                    tenant.and_then(|tenant| tenant.conversation(going.conversation))
                };
                let page = view.as_ref().and_then(|view| word(view, "page"));
                let subscription = view.and_then(|view| view.features.push_subscription.clone());
                pusher.send(going, subscription.as_ref(), page.as_deref()).await
            }
        };
        metrics::channel_sent(&took);
        let fate = match took {
            SendResult::Accepted(id) => Fate::Taken(id.map(|id| provider_id(&self.name, &id))),
            SendResult::Rejected(why) => Fate::Failed(why),
            SendResult::Unknown(why) => Fate::Failed(format!("it may have been sent: {why}")),
            SendResult::Retry(why, retry_after_ms) => return Err((why, retry_after_ms)),
            SendResult::AddressGone(why) => {
                // The next answer finds another way to them.
                let command = Command::SetPushSubscription {
                    conversation: going.conversation,
                    subscription: None,
                };
                self.leader.propose(self.tenant, command);
                Fate::Failed(why)
            }
        };
        // Any `Taken` removes the message from the outbox, so earlier parts are recorded only when the last one was accepted too.
        if matches!(fate, Fate::Taken(_)) {
            for id in parts {
                self.note(going, Fate::Taken(Some(provider_id(&self.name, &id)))).await;
            }
        }
        self.note(going, fate).await;
        Ok(())
    }

    /// Name and bytes of the file that goes. One that a store has is fetched as services do it.
    async fn attachment(&self, going: &OutboundMessage) -> Result<Option<(String, Vec<u8>)>, String> {
        let Some(file) = &going.file else { return Ok(None) };
        if let Ok(Some(content)) = self.pages.file(file.file) {
            return Ok(Some((file.name.clone(), content)));
        }
        let told = self.address_of(file).map_err(|(why, _)| why)?;
        let answer = client()?.get(told["url"].as_str().unwrap_or_default()).send().await;
        let answer = answer.map_err(|error| short(&error))?;
        if !answer.status().is_success() {
            return Err(answer.status().to_string());
        }
        Ok(Some((
            file.name.clone(),
            at_most(answer, FILE_MAX_BYTES as usize).await?,
        )))
    }

    /// Where a service can fetch a file, or a customer see it.
    fn address_of(&self, file: &OutboundFile) -> Result<serde_json::Value, (String, u64)> {
        let directory = self.leader.directory.read().clone();
        let near = (&*directory, self.leader.shards.node().0);
        let url = files::address(near, self.tenant, file.file, SENT_LINK_FOR_S);
        let url = url.ok_or_else(|| (format!("{} has no address yet", file.name), 0))?;
        Ok(json!({ "name": file.name, "media_type": file.media_type, "url": url }))
    }

    /// It was on its way when a server died.
    pub async fn unknown(&self, event: &Event) {
        for going in self.going(event) {
            if going.outsider.is_some() || !self.is_taken(&going) {
                let why = "it may have been sent: a server died in that moment".to_owned();
                self.note(&going, Fate::Failed(why)).await;
            }
        }
    }

    fn is_taken(&self, going: &OutboundMessage) -> bool {
        let state = self.leader.state.read();
        let tenant = state.tenant(self.tenant);
        tenant.is_some_and(|tenant| tenant.is_taken(going.conversation, going.seq))
    }

    async fn note(&self, going: &OutboundMessage, fate: Fate) {
        // How far a message came is told of the customer; of others only that it did not.
        let fate = match (&going.outsider, fate) {
            (None, fate) => fate,
            (Some(name), Fate::Failed(why)) => Fate::Missed(format!("{name}: {why}")),
            (Some(_), _) => return,
        };
        let (conversation, seq) = (going.conversation, going.seq);
        let command = Command::Fate {
            sent: Sent::Entry { conversation, seq },
            fate: fate.fit(),
        };
        // If leadership ends first, the checkpoint still lists the message and the next leader settles it.
        while !self.leader.ended.is_cancelled() {
            let noted = self
                .leader
                .try_propose(self.tenant, Lane::Decision, &command, NOTED_WITHIN);
            match noted.await {
                Ok(Ok(_)) => return,
                Ok(Err(why)) => {
                    tracing::warn!(%conversation, seq, code = why.code(), "a delivery result was rejected");
                    return;
                }
                Err(_) => tokio::time::sleep(NOTE_RETRY).await,
            }
        }
    }
}

/// Answers to choose among, for whoever can only read them.
pub(super) fn written_out(text: &str, choices: &[String]) -> String {
    choices
        .iter()
        .fold(text.to_owned(), |text, choice| text + "\n– " + choice)
}

fn word(view: &ConversationView, name: &str) -> Option<String> {
    match view.attributes.get(name) {
        Some(Value::Text(text)) => Some(text.clone()),
        _ => None,
    }
}

/// In as many parts as the service wants; the first that is not taken ends it. What they are called is in `known`. `file`: what is told of one.
async fn by_service(
    service: &HttpChannel,
    going: &OutboundMessage,
    file: Option<serde_json::Value>,
    known: &mut Vec<String>,
) -> SendResult {
    let fits = |(most, length): (u8, u8)| {
        let short = |choice: &String| choice.chars().count() <= length.into();
        going.choices.len() <= most.into() && going.choices.iter().all(short)
    };
    // Neither has room for answers, or for much to be said.
    let is_brief = going.choices.is_empty() && going.text.chars().count() <= CAPTION_CHARS;
    let place = going.extras.on_a_map().filter(|_| is_brief && service.takes_places);
    let sticker = going.extras.sticker.get(&service.channel);
    let sticker = sticker.filter(|_| is_brief && going.extras.place.is_none());
    if going.is_blank() && sticker.is_none() {
        return SendResult::Rejected(NO_CONTENT.to_owned());
    }
    let text = match place {
        Some(_) => going.text.clone(),
        None => going.extras.written_out(&going.text),
    };
    let (text, choices) = match service.choices_max.is_none_or(fits) {
        true => (text, &going.choices[..]),
        false => (written_out(&text, &going.choices), &[][..]),
    };
    let text = match &file {
        Some(file) if !service.takes_files => {
            let line = |name: &str| file[name].as_str().unwrap_or_default().to_owned();
            format!("{text}{}\n{}", line("name"), line("url"))
        }
        _ => text,
    };
    let carried = service.text_messages.then(|| sms::parts(&text, going.seq as u8));
    let texts = match &carried {
        Some(parts) => parts.iter().map(|part| part.text.clone()).collect(),
        None => cut(&text, service.length_max),
    };
    let of = texts.len();
    if carried.is_some() && of > sms::PARTS_MAX {
        return SendResult::Rejected(format!("it is too long: {of} text messages"));
    }
    for (number, text) in (1..).zip(&texts) {
        // The same for a repeat, and another for each part and each of several people; services want a UUID.
        let whose = going
            .outsider
            .as_ref()
            .map_or(0, |_| provider_id("", &going.to.address));
        let which = (u128::from(going.seq) << 8) ^ number as u128 ^ (u128::from(whose) << 40);
        let key = uuid::Uuid::from_u128(going.conversation.0 ^ which);
        let answered = Answered {
            to: &going.to.address,
            text,
            choices: if number == of { choices } else { &[] },
            key: &key.to_string(),
            number: (number, of),
            part: carried.as_ref().map(|parts| &parts[number - 1]),
            file: file.as_ref().filter(|_| service.takes_files),
            place: place.as_ref(),
            sticker: sticker.map_or("", String::as_str),
        };
        match service.send(&answered).await {
            SendResult::Accepted(id) => known.extend(id),
            // A part has left: whole is what the customer will not have it.
            SendResult::Retry(why, _) if number > 1 && !service.repeats => {
                return SendResult::Rejected(format!("only a part was taken: {why}"));
            }
            other => return other,
        }
    }
    SendResult::Accepted(known.pop())
}

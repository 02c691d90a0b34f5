//! Idempotency windows, which store the results of recent commands for each principal and client instance. A retry
//! through any node gets the original result.

use std::cmp::Ordering;

use bincode::Options;
use serde::{Deserialize, Serialize};
use xxhash_rust::xxh3::xxh3_64_with_seed;

use super::digest;
use crate::command::{Author, Body, Command, Due, Principal, TOKEN_ATTRIBUTES, TicketCommand, TicketOrigin, Timer};
use crate::conversation::channels::SUBJECT;
use crate::event::Receipt;
use crate::ids::{ConversationId, Epoch, Millis, Seq};
use crate::limits;
use crate::rejection::Rejection;
use crate::settings::{Calendar, Classification};
use crate::util::binary_encoding;
use crate::util::json_encoding;

pub(crate) type WindowKey = (Principal, u64);

/// The bytes of framing around each encoded command result ([`Answer`]): one length byte before it and one after it.
/// The six fields take at most 62 bytes.
const LENGTHS_BYTES: usize = 2;
/// The size of a window's evicted results, in bytes, at which they are removed. Removing them moves all the others.
const EVICTED_MAX_BYTES: usize = 512;

/// An idempotency window: the results of one client instance's recent commands, kept so that a retry gets the original
/// result.
///
/// Results are stored for a day and rarely read, so they are packed into about a tenth of their unpacked size.
#[derive(Clone, Debug, Default)]
pub(crate) struct Window {
    /// The stored command results, as encoded [`Answer`]s in ascending order of command number. Each has a one-byte
    /// length before and after it, which allows scanning in both directions.
    packed: Vec<u8>,
    /// The offset of the oldest result in `packed`. The bytes before it belong to evicted results.
    start: usize,
    count: usize,
    /// The highest command number that has a stored result.
    newest: u64,
    /// The command number of the last evicted result. Results with this or a lower number may be missing.
    floor: Option<u64>,
    pub last_used_ms: Millis,
    /// The timestamp and conversation ID of the first stored command result. The other results are encoded relative to
    /// these values to save space.
    first: (Millis, Option<ConversationId>),
}

#[derive(Serialize, Deserialize)]
struct Answer {
    number: u64,
    /// The time of this command result, in milliseconds after the client's first stored result. The subtraction wraps
    /// on overflow.
    after_ms: Millis,
    conversation: ConversationRef,
    seq: Option<Seq>,
    epoch: Option<Epoch>,
    /// A hash of the command that produced this result, used to detect a different command with the same idempotency
    /// key.
    planned: CommandFingerprint,
}

#[derive(Serialize, Deserialize)]
enum ConversationRef {
    First,
    Other(Option<ConversationId>),
}

/// One client instance's stored command results in decoded form, which is how snapshots serialize them.
#[derive(Serialize, Deserialize)]
pub(crate) struct Unpacked {
    answers: Vec<(u64, Receipt, CommandFingerprint)>,
    floor: Option<u64>,
    last_used_ms: Millis,
}

/// A 32-bit hash of the caller-supplied parts of a command. It distinguishes a retry from a different command with the
/// same idempotency key.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct CommandFingerprint(u32);

impl CommandFingerprint {
    pub(crate) fn of(command: &Command) -> Self {
        // The other parts of a transaction follow from its command, and a retry may find other records.
        let hash = match command.inner() {
            Command::Transaction(transaction) => {
                let records = Vec::from_iter(transaction.records.changes.iter().map(|(id, _)| id));
                let entries = Vec::from_iter(transaction.entries.iter().map(|(id, entry)| (id, &entry.kind)));
                let events = Vec::from_iter(transaction.events.iter().map(|event| (event.conversation, &event.kind)));
                digest::chain(0, &(records, entries, events))
            }
            Command::PostMessage { conversation, body, .. } => return Self::of_message(*conversation, body),
            command => {
                let canonical = without_node_fields(command.clone());
                match canonical.is_settings() {
                    // Settings omit fields at their default, which only JSON does unambiguously.
                    true => xxh3_64_with_seed(&json_encoding::write(&canonical).unwrap_or_default(), 0),
                    false => digest::chain(0, &canonical),
                }
            }
        };
        Self(hash as u32)
    }

    /// Returns the fingerprint of a [`Command::PostMessage`]. It is the most frequent command, so it is not cloned.
    pub(crate) fn of_message(conversation: ConversationId, body: &Body) -> Self {
        let parts = [body.media_type.as_bytes(), body.text.as_bytes()];
        let begin = xxh3_64_with_seed(&conversation.0.to_le_bytes(), 0);
        Self(parts.iter().fold(begin, |before, part| xxh3_64_with_seed(part, before)) as u32)
    }
}

/// Clears the command's server-generated fields before it is fingerprinted, because they can differ between a command
/// and its retry.
///
/// These include generated IDs, the output of routing rules and LLMs, token attributes, times derived from settings,
/// and the author's role and epoch.
fn without_node_fields(mut canonical: Command) -> Command {
    let is_from_caller = |name: &str| {
        !name.starts_with(TOKEN_ATTRIBUTES)
            && !crate::conversation::turn::LABELS.contains(&name)
            && name != crate::conditions::COMPANY
    };
    match &mut canonical {
        Command::StartConversation {
            conversation,
            attributes,
            classification,
            ..
        } => {
            (*conversation, *classification) = (ConversationId(0), Classification::default());
            attributes.retain(|name, _| is_from_caller(name));
        }
        // The first attempt changes the conversation from which these are derived.
        Command::ChangeChannel(change) => {
            change.customer.0.clear();
            change.attributes.clear();
        }
        Command::SendEmail(request) => {
            (request.author, request.staged) = (Author::System, Vec::new());
            let email = std::mem::take(&mut request.email);
            request.email = crate::conversation::email::Email {
                to: email.to,
                cc: email.cc,
                bcc: email.bcc,
                attachments: email.attachments,
                side: email.side,
                ..Default::default()
            };
        }
        Command::Automation(command) => {
            if let crate::platform::automation::AutomationCommand::RunMacro(run) = &mut **command {
                run.plan.steps.clear();
                (run.editor.supervising, run.may_write) = (false, false);
            }
        }
        Command::Ticket(TicketCommand::Open(ticket)) => {
            (ticket.conversation, ticket.classification) = (ConversationId(0), Classification::default());
            ticket.attributes.retain(|name, _| is_from_caller(name));
            // The IDs of the email's files follow from the new conversation's, and the source can change meanwhile.
            if let TicketOrigin::Split { email, .. } = &mut ticket.origin {
                (*email, ticket.to) = (None, None);
                ticket.attributes.retain(|name, _| name == SUBJECT);
            }
        }
        Command::StartOutbound(start) => {
            (start.conversation, start.classification) = (ConversationId(0), Classification::default());
            start.attributes.retain(|name, _| is_from_caller(name));
        }
        Command::BeginOutbound {
            conversation,
            reply_window_ms,
            pace_ms,
            attributes,
            ..
        } => {
            (*conversation, *reply_window_ms, *pace_ms) = (ConversationId(0), 0, 0);
            attributes.remove(crate::conditions::COMPANY);
        }
        Command::PostMessage { author: by, .. }
        | Command::Close { by, .. }
        | Command::Resume { by, .. }
        | Command::Reopen { by, .. }
        | Command::Schedule { by, .. }
        | Command::CancelSchedule { by, .. }
        | Command::RequestCallback { by, .. } => *by = Author::System,
        Command::Pause { epoch, .. }
        | Command::Invite { epoch, .. }
        | Command::RemoveParticipant { epoch, .. }
        | Command::CompleteTransfer { epoch, .. } => *epoch = Epoch(0),
        Command::Transfer { epoch, supervising, .. } => (*epoch, *supervising) = (Epoch(0), false),
        Command::Pull { supervising, .. } => *supervising = false,
        Command::PutCalendar { given, .. } => as_written(given),
        Command::PutRouting { settings } => settings.day_starts_ms.clear(),
        Command::ActivatePolicy { policy, .. } => {
            policy.calendars.values_mut().for_each(as_written);
            policy.routing.day_starts_ms.clear();
        }
        _ => {}
    }
    canonical
}

fn as_written(calendar: &mut Calendar) {
    let settings = std::mem::take(&mut calendar.settings);
    *calendar = Calendar {
        settings,
        ..Calendar::default()
    };
}

impl Window {
    /// Returns the stored receipt for command `number`, or `None` if the number is new.
    ///
    /// # Errors
    /// Returns [`Rejection::TooOld`] if the result may have been evicted, and [`Rejection::KeyReused`] if the number
    /// belongs to a different command.
    pub(crate) fn answer(
        &self,
        number: u64,
        planned: impl FnOnce() -> CommandFingerprint,
    ) -> Result<Option<Receipt>, Rejection> {
        if number > self.newest {
            return Ok(None);
        }
        match self.place_of(number).ok().and_then(|at| take(&mut &self.packed[at..])) {
            Some(answer) if answer.planned != planned() => Err(Rejection::KeyReused { number }),
            Some(answer) => Ok(Some(Receipt {
                repeated: true,
                ..self.receipt(&answer)
            })),
            None if self.floor.is_some_and(|floor| number <= floor) => Err(Rejection::TooOld { number }),
            None => Ok(None),
        }
    }

    /// Returns the highest command number that has a stored result.
    pub(crate) fn newest(&self) -> u64 {
        self.newest
    }

    pub(crate) fn remember(&mut self, number: u64, receipt: &Receipt, planned: CommandFingerprint) {
        self.last_used_ms = receipt.at_ms;
        if self.count == 0 {
            self.first = (receipt.at_ms, receipt.conversation);
        }
        let answer = Answer {
            number,
            after_ms: receipt.at_ms.wrapping_sub(self.first.0),
            conversation: match receipt.conversation == self.first.1 {
                true => ConversationRef::First,
                false => ConversationRef::Other(receipt.conversation),
            },
            seq: receipt.seq,
            epoch: receipt.epoch,
            planned,
        };
        let Err(at) = self.place_of(number) else { return };
        self.insert(at, &answer);
        if self.count > limits::IDEMPOTENCY_WINDOW {
            self.evict_oldest();
        }
    }

    /// Returns the byte offset of the stored result of command `number`, or `Err` with the offset at which to insert
    /// it.
    ///
    /// Commands arrive almost in order, so the search starts from the newest result.
    fn place_of(&self, number: u64) -> Result<usize, usize> {
        let mut end = self.packed.len();
        while end > self.start && number <= self.newest {
            let begin = end - usize::from(self.packed[end - 1]) - LENGTHS_BYTES;
            match self.number_at(begin).cmp(&Some(number)) {
                Ordering::Equal => return Ok(begin),
                Ordering::Less => break,
                Ordering::Greater => end = begin,
            }
        }
        Err(end)
    }

    /// Decodes the command number, which is the first field of the result at byte offset `at`.
    fn number_at(&self, at: usize) -> Option<u64> {
        bincode::options()
            .allow_trailing_bytes()
            .deserialize(&self.packed[at + 1..])
            .ok()
    }

    fn insert(&mut self, at: usize, answer: &Answer) {
        // Serializing into a slice would call `memcpy` for each integer.
        binary_encoding::with_buffer(|bytes| {
            bytes.push(0);
            binary_encoding::append(bytes, answer).expect("writing to a vector cannot fail");
            bytes[0] = (bytes.len() - 1) as u8;
            bytes.push(bytes[0]);
            // Avoid doubling the capacity, because most windows never receive another result.
            self.packed.reserve_exact(bytes.len());
            self.packed.extend_from_slice(bytes);
            self.packed[at..].rotate_right(bytes.len());
        });
        self.count += 1;
        self.newest = self.newest.max(answer.number);
    }

    fn evict_oldest(&mut self) {
        self.floor = self.number_at(self.start);
        self.start += usize::from(self.packed[self.start]) + LENGTHS_BYTES;
        self.count -= 1;
        if self.start >= EVICTED_MAX_BYTES {
            self.packed.drain(..self.start);
            self.start = 0;
        }
    }

    fn answers(&self) -> impl Iterator<Item = Answer> {
        let mut rest = &self.packed[self.start..];
        std::iter::from_fn(move || take(&mut rest))
    }

    fn receipt(&self, answer: &Answer) -> Receipt {
        Receipt {
            at_ms: self.first.0.wrapping_add(answer.after_ms),
            conversation: match answer.conversation {
                ConversationRef::First => self.first.1,
                ConversationRef::Other(conversation) => conversation,
            },
            seq: answer.seq,
            epoch: answer.epoch,
            repeated: false,
        }
    }

    pub(crate) fn unpack(&self) -> Unpacked {
        let unpack = |answer: Answer| (answer.number, self.receipt(&answer), answer.planned);
        Unpacked {
            answers: self.answers().map(unpack).collect(),
            floor: self.floor,
            last_used_ms: self.last_used_ms,
        }
    }

    pub(crate) fn pack(unpacked: &Unpacked) -> Self {
        let mut window = Self::default();
        for (number, receipt, planned) in &unpacked.answers {
            window.remember(*number, receipt, *planned);
        }
        Self {
            floor: unpacked.floor,
            last_used_ms: unpacked.last_used_ms,
            ..window
        }
    }

    pub(crate) fn len(&self) -> usize {
        self.count
    }

    pub(crate) fn unused_at(&self, at_ms: Millis) -> bool {
        self.last_used_ms.saturating_add(limits::IDEMPOTENCY_TTL_MS) <= at_ms
    }
}

/// Decodes the next stored command result and advances `packed` past it. Returns `None` at the end of the buffer.
fn take(packed: &mut &[u8]) -> Option<Answer> {
    let length = usize::from(*packed.first()?);
    let bytes = packed.split_off(..length + LENGTHS_BYTES)?;
    binary_encoding::read(&bytes[1..=length]).ok()
}

/// Returns the timer that deletes the tenant's expired idempotency records, or `None` if no cleanup is scheduled.
pub(crate) fn expiry_timer(expire_at_ms: Option<Millis>) -> Option<Due> {
    expire_at_ms.map(|at_ms| Due {
        at_ms,
        timer: Timer::ExpireIdempotency,
    })
}

/// Returns when to delete the idempotency records of a client instance that was last active at `last_used_ms`. This is
/// an hour after they expire, so that one cleanup covers many clients.
pub(crate) fn expire_at_ms(last_used_ms: Millis) -> Millis {
    // The extra hour lets one sweep remove many windows, instead of scanning all of them for each expiry.
    last_used_ms
        .saturating_add(limits::IDEMPOTENCY_TTL_MS)
        .saturating_add(3_600_000)
}

#[cfg(test)]
mod tests;

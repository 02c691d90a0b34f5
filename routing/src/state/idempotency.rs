//! The idempotency window: the results of recent commands per principal and instance, so that a retry on any node gets the original result.

use std::cmp::Ordering;

use bincode::Options;
use serde::{Deserialize, Serialize};
use xxhash_rust::xxh3::xxh3_64_with_seed;

use super::digest;
use crate::command::{Author, Command, Due, Principal, TOKEN_ATTRIBUTES, Timer};
use crate::event::Receipt;
use crate::ids::{ConversationId, Epoch, Millis, Seq};
use crate::json_encoding;
use crate::limits;
use crate::rejection::Rejection;
use crate::settings::{Calendar, Classification};

pub(crate) type WindowKey = (Principal, u64);

/// An [`Answer`] with the highest numbers: 9 + 9 + 19 + 10 + 10 + 5.
const ANSWER_MAX_BYTES: usize = 62;
/// Around each of them.
const LENGTHS_BYTES: usize = 2;

/// Answers by number. Most who get one never ask again, and those of a million conversations are remembered for a day: they are packed,
/// into a tenth of what they would take as values.
#[derive(Clone, Debug, Default)]
pub(crate) struct Window {
    /// Each [`Answer`], ascending by number; before and behind it its length, in one byte.
    packed: Vec<u8>,
    count: usize,
    /// The highest number with an answer.
    newest: u64,
    /// Whatever has this number or a lower one may have been forgotten.
    floor: Option<u64>,
    pub last_used_ms: Millis,
    /// What came first of all: answers are told by how they differ from it.
    first: (Millis, Option<ConversationId>),
}

#[derive(Serialize, Deserialize)]
struct Answer {
    number: u64,
    /// Since the first of all; wraps around.
    after_ms: Millis,
    conversation: ConversationRef,
    seq: Option<Seq>,
    epoch: Option<Epoch>,
    /// The fingerprint of the command that used the number.
    planned: CommandFingerprint,
}

#[derive(Serialize, Deserialize)]
enum ConversationRef {
    First,
    Other(Option<ConversationId>),
}

/// A window as it stands in snapshots.
#[derive(Serialize, Deserialize)]
pub(crate) struct Unpacked {
    answers: Vec<(u64, Receipt, CommandFingerprint)>,
    floor: Option<u64>,
    last_used_ms: Millis,
}

/// All that whoever gave a command said, in short: a retry says the same, another command does not.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct CommandFingerprint(u32);

impl CommandFingerprint {
    pub(crate) fn of(command: &Command) -> Self {
        let hash = match command {
            // The usual command: nothing of it is copied.
            Command::PostMessage { conversation, body, .. } => {
                let parts = [body.media_type.as_bytes(), body.text.as_bytes()];
                let begin = xxh3_64_with_seed(&conversation.0.to_le_bytes(), 0);
                parts.iter().fold(begin, |before, part| xxh3_64_with_seed(part, before))
            }
            _ => {
                let said = without_node_fields(command.clone());
                match said.is_settings() {
                    // Settings omit fields at their default, which only JSON does unambiguously.
                    true => xxh3_64_with_seed(&json_encoding::write(&said).unwrap_or_default(), 0),
                    false => digest::chain(0, &said),
                }
            }
        };
        Self(hash as u32)
    }
}

/// Without what a node fills in: a retry through another one, or a moment later, may have something else there. That is new ids, what the
/// rules and models said, what a token says, hours and days made from settings, and as what part of a conversation, under which epoch, somebody acts.
fn without_node_fields(mut said: Command) -> Command {
    let is_from_caller = |name: &str| !name.starts_with(TOKEN_ATTRIBUTES) && !crate::turn::LABELS.contains(&name);
    match &mut said {
        Command::StartConversation {
            conversation,
            attributes,
            classification,
            ..
        } => {
            (*conversation, *classification) = (ConversationId(0), Classification::default());
            attributes.retain(|name, _| is_from_caller(name));
        }
        Command::StartOutbound(start) => {
            (start.conversation, start.classification) = (ConversationId(0), Classification::default());
            start.attributes.retain(|name, _| is_from_caller(name));
        }
        Command::BeginOutbound {
            conversation,
            reply_window_ms,
            pace_ms,
            ..
        } => (*conversation, *reply_window_ms, *pace_ms) = (ConversationId(0), 0, 0),
        Command::PostMessage { author: by, .. }
        | Command::Close { by, .. }
        | Command::Resume { by, .. }
        | Command::Reopen { by, .. }
        | Command::Schedule { by, .. }
        | Command::CancelSchedule { by, .. }
        | Command::RequestCallback { by, .. } => *by = Author::System,
        Command::Pause { epoch, .. }
        | Command::Transfer { epoch, .. }
        | Command::Invite { epoch, .. }
        | Command::RemoveParticipant { epoch, .. }
        | Command::CompleteTransfer { epoch, .. } => *epoch = Epoch(0),
        Command::PutCalendar { given, .. } => as_written(given),
        Command::PutRouting { settings } => settings.day_starts_ms.clear(),
        Command::ActivatePolicy { policy, .. } => {
            policy.calendars.values_mut().for_each(as_written);
            policy.routing.day_starts_ms.clear();
        }
        _ => {}
    }
    said
}

fn as_written(calendar: &mut Calendar) {
    let settings = std::mem::take(&mut calendar.settings);
    *calendar = Calendar {
        settings,
        ..Calendar::default()
    };
}

impl Window {
    /// The first answer, if the number has had one. Refused when nobody can say any more, and when it was given to something else.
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

    /// Where the answer with this number begins, or where it would. Looked for from the end: who has several commands on their way
    /// gets them applied nearly in order.
    fn place_of(&self, number: u64) -> Result<usize, usize> {
        let mut end = self.packed.len();
        while end > 0 && number <= self.newest {
            let begin = end - usize::from(self.packed[end - 1]) - LENGTHS_BYTES;
            match self.number_at(begin).cmp(&Some(number)) {
                Ordering::Equal => return Ok(begin),
                Ordering::Less => break,
                Ordering::Greater => end = begin,
            }
        }
        Err(end)
    }

    /// An answer begins with it.
    fn number_at(&self, at: usize) -> Option<u64> {
        bincode::options()
            .allow_trailing_bytes()
            .deserialize(&self.packed[at + 1..])
            .ok()
    }

    fn insert(&mut self, at: usize, answer: &Answer) {
        // Into a slice each number would be a call of `memcpy`.
        let mut bytes = Vec::with_capacity(ANSWER_MAX_BYTES + LENGTHS_BYTES);
        bytes.push(0);
        bincode::options()
            .serialize_into(&mut bytes, answer)
            .expect("a vector has room");
        bytes[0] = (bytes.len() - 1) as u8;
        bytes.push(bytes[0]);
        // Not twice the room, as vectors take when they grow: most windows have had their last answer.
        self.packed.reserve_exact(bytes.len());
        self.packed.extend_from_slice(&bytes);
        self.packed[at..].rotate_right(bytes.len());
        self.count += 1;
        self.newest = self.newest.max(answer.number);
    }

    fn evict_oldest(&mut self) {
        self.floor = self.number_at(0);
        self.packed.drain(..usize::from(self.packed[0]) + LENGTHS_BYTES);
        self.count -= 1;
    }

    fn answers(&self) -> impl Iterator<Item = Answer> {
        let mut rest = self.packed.as_slice();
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

/// The next answer, and what follows it. `None` at the end.
fn take(packed: &mut &[u8]) -> Option<Answer> {
    let length = usize::from(*packed.first()?);
    let bytes = packed.split_off(..length + LENGTHS_BYTES)?;
    bincode::options().deserialize(&bytes[1..=length]).ok()
}

/// The tenant's timer for looking through its windows.
pub(crate) fn expiry_timer(expire_at_ms: Option<Millis>) -> Option<Due> {
    expire_at_ms.map(|at_ms| Due {
        at_ms,
        timer: Timer::ExpireIdempotency,
    })
}

/// When a window last used then is to be looked at.
pub(crate) fn expire_at_ms(last_used_ms: Millis) -> Millis {
    // The look is coarse, so that a tenant with many windows does not look through them all for each.
    last_used_ms
        .saturating_add(limits::IDEMPOTENCY_TTL_MS)
        .saturating_add(3_600_000)
}

#[cfg(test)]
mod tests;

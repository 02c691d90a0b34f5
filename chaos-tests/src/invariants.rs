//! What must hold, one file for each letter. Each looks at the [`Evidence`] of a run, and says how much of it there was to
//! look at: an invariant whose subject is absent from a scenario is *not applicable*.
//!
//! Those that a state alone can show (C, D, E, H, I, J, L of single rows) are in `routing::invariants`, which the simulation calls
//! after every command and every running leader samples; what the samplers of a run's nodes found is part of the evidence.

use std::collections::BTreeMap;

use anyhow::{Result, bail};
use routing::ids::ConversationId;

use crate::deliveries::Position;
use crate::oracle::{Evidence, Line, Transcript};
use crate::platform::Found;

mod a_acknowledged;
mod b_linearizable;
mod c_one_owner;
mod d_capacity;
mod e_order;
mod f_no_phantoms;
mod g_raft;
mod h_digests;
mod i_service;
mod j_queue;
mod k_fail_stop;
mod l_bounds;
mod m_webhooks;
mod n_files;
mod o_channels;
mod p_messages_shown;
mod q_replies_delivered;
#[cfg(test)]
mod tests;

/// One of A–Q.
pub struct Invariant {
    /// Its letter.
    pub letter: char,
    /// In a few words.
    pub name: &'static str,
    check: fn(&Evidence) -> Result<Coverage>,
}

/// How much there was to look at, of an invariant that holds.
#[derive(Clone, Debug, PartialEq)]
pub enum Coverage {
    /// So many: messages, operations, samples.
    At(u64),
    /// The run lacks the invariant's subject by design, for this reason.
    NotApplicable(String),
}

/// The violation that is reported when a run produced no input for an invariant.
pub const NOTHING_TO_CHECK: &str = "the run gave it nothing to check";
/// Part of the violation that is reported when the linearizability search ends without a result.
pub const OUT_OF_BUDGET: &str = "the search ran out of its budget";

/// All of them.
pub const ALL: &[Invariant] = &[
    Invariant {
        letter: 'A',
        name: "no acknowledged operation is lost",
        check: a_acknowledged::check,
    },
    Invariant {
        letter: 'B',
        name: "operations on a conversation or an agent are linearizable",
        check: b_linearizable::check,
    },
    Invariant {
        letter: 'C',
        name: "one active assignment per conversation, fenced by its epoch",
        check: c_one_owner::check,
    },
    Invariant {
        letter: 'D',
        name: "no agent above capacity",
        check: d_capacity::check,
    },
    Invariant {
        letter: 'E',
        name: "one order of messages for all, without gap or duplicate",
        check: e_order::check,
    },
    Invariant {
        letter: 'F',
        name: "nothing appears that nobody sent",
        check: f_no_phantoms::check,
    },
    Invariant {
        letter: 'G',
        name: "Raft: one leader per term; terms, commits and what is applied never go back",
        check: g_raft::check,
    },
    Invariant {
        letter: 'H',
        name: "equal digests at equal index",
        check: h_digests::check,
    },
    Invariant {
        letter: 'I',
        name: "nobody waits while a slot is free; deadlines are kept; service comes back",
        check: i_service::check,
    },
    Invariant {
        letter: 'J',
        name: "the queue's order holds",
        check: j_queue::check,
    },
    Invariant {
        letter: 'K',
        name: "a disk that failed is never trusted again",
        check: k_fail_stop::check,
    },
    Invariant {
        letter: 'L',
        name: "memory and queues are bounded",
        check: l_bounds::check,
    },
    Invariant {
        letter: 'M',
        name: "a webhook is told everything at least once, each conversation in order",
        check: m_webhooks::check,
    },
    Invariant {
        letter: 'N',
        name: "a file that was acknowledged can be had from every node",
        check: n_files::check,
    },
    Invariant {
        letter: 'O',
        name: "by a channel, each message and each answer comes once and in order, or somebody is told",
        check: o_channels::check,
    },
    Invariant {
        letter: 'P',
        name: "every acknowledged customer message is shown to an agent, unless the customer or a tenant's rule ended the conversation",
        check: p_messages_shown::check,
    },
    Invariant {
        letter: 'Q',
        name: "every acknowledged reply is delivered or visibly failed",
        check: q_replies_delivered::check,
    },
];

/// Returns the text and position of each message in `transcripts` that `include` accepts.
fn messages(transcripts: &BTreeMap<ConversationId, Transcript>, include: fn(&Line) -> bool) -> Vec<(String, Position)> {
    let mut messages = Vec::new();
    for (id, transcript) in transcripts {
        let lines = transcript.iter().filter(|line| include(line));
        messages.extend(lines.filter_map(|line| Some((line.text.clone()?, (*id, line.seq)))));
    }
    messages
}

/// Of what was found by reading it in the end.
fn none_wrong(found: Option<&Found>, of: &str) -> Result<Coverage> {
    match found {
        None => Ok(Coverage::NotApplicable(format!("the run uses no {of}"))),
        Some(found) => match found.wrong.first() {
            Some(first) => bail!("{first}"),
            None => Ok(Coverage::At(found.read)),
        },
    }
}

/// What came of each invariant.
#[derive(Debug, Default)]
pub struct Verdict {
    /// Those that hold.
    pub held: BTreeMap<char, Coverage>,
    /// Those that do not, and how.
    pub violated: BTreeMap<char, String>,
    /// Conversations of the run.
    pub conversations: usize,
    /// Acknowledged messages.
    pub messages: usize,
    /// Offers that were made, and of these expired.
    pub offers: (usize, usize),
    /// Wrap-ups that ended.
    pub wrap_ups: u64,
}

impl Verdict {
    /// The first violation as an error.
    pub fn into_result(self) -> Result<Self> {
        if let Some((letter, how)) = self.violated.first_key_value() {
            bail!("invariant {letter} is violated: {how}");
        }
        Ok(self)
    }
}

/// Judges a run by all invariants.
pub fn judge(evidence: &Evidence) -> Verdict {
    let mut verdict = Verdict {
        conversations: evidence.client_log.conversations.len(),
        messages: evidence.client_log.ledger.acknowledgements(),
        offers: (
            evidence.client_log.offers.len(),
            i_service::expired(&evidence.client_log),
        ),
        wrap_ups: evidence.client_log.wrap_ups,
        ..Verdict::default()
    };
    for Invariant { letter, check, .. } in ALL {
        let unseen = |looked| match &evidence.watched {
            Some(watched) => watched.no_violation(*letter).map(|()| looked),
            None => Ok(looked),
        };
        match check(evidence).and_then(unseen) {
            Ok(looked) => drop(verdict.held.insert(*letter, looked)),
            Err(error) => drop(verdict.violated.insert(*letter, format!("{error:#}"))),
        }
    }
    verdict
}

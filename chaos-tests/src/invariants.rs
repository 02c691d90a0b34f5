//! The correctness invariants that every chaos run is checked against. Each is identified by a letter from A to S and
//! has its own module.
//!
//! Each check inspects the [`Evidence`] of a run and reports how many items it examined. An invariant that a scenario
//! does not exercise is *not applicable*.
//!
//! Properties that depend only on the current routing state (parts of C, D, E, H, I, J and L) are in
//! `routing::invariants`. The simulation checks them after every command, and shard leaders check them periodically at
//! run time. Violations that the nodes report are included in the evidence.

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
mod r_archive;
mod s_automation;
#[cfg(test)]
mod tests;

pub(crate) use a_acknowledged::check_acknowledged;

/// A correctness property that must hold in every chaos run.
pub struct Invariant {
    /// The letter from A to S that identifies the invariant in reports.
    pub letter: char,
    /// A one-line statement of the invariant, for reports.
    pub name: &'static str,
    check: fn(&Evidence) -> Result<Coverage>,
}

/// How thoroughly a run tested an invariant that was not violated.
#[derive(Clone, Debug, PartialEq)]
pub enum Coverage {
    /// The invariant was checked against this many items, such as messages, operations or samples.
    At(u64),
    /// The run does not exercise the invariant, for the given reason.
    NotApplicable(String),
}

/// The violation message for an invariant that could not be checked because the run produced no relevant data.
pub const NOTHING_TO_CHECK: &str = "the run produced no data to check for this invariant";
/// The text that appears in a violation message when the linearizability search reaches its step limit without a
/// result.
pub const OUT_OF_BUDGET: &str = "the search ran out of its budget";

/// All invariants, in order from A to S.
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
        name: "no agent exceeds their capacity",
        check: d_capacity::check,
    },
    Invariant {
        letter: 'E',
        name: "all nodes and clients see the same message order, without gaps or duplicates",
        check: e_order::check,
    },
    Invariant {
        letter: 'F',
        name: "every stored message was sent by a client and not rejected",
        check: f_no_phantoms::check,
    },
    Invariant {
        letter: 'G',
        name: "Raft has one leader per term, and terms, commit indexes and applied indexes never decrease",
        check: g_raft::check,
    },
    Invariant {
        letter: 'H',
        name: "replicas have equal digests at equal log indexes",
        check: h_digests::check,
    },
    Invariant {
        letter: 'I',
        name: "no conversation waits while an agent is free, timers fire on time, and service recovers",
        check: i_service::check,
    },
    Invariant {
        letter: 'J',
        name: "conversations are offered in queue order",
        check: j_queue::check,
    },
    Invariant {
        letter: 'K',
        name: "a node stops using a disk that has failed",
        check: k_fail_stop::check,
    },
    Invariant {
        letter: 'L',
        name: "memory and queues are bounded",
        check: l_bounds::check,
    },
    Invariant {
        letter: 'M',
        name: "webhooks receive every event at least once, in order per conversation",
        check: m_webhooks::check,
    },
    Invariant {
        letter: 'N',
        name: "every acknowledged file can be downloaded from every node",
        check: n_files::check,
    },
    Invariant {
        letter: 'O',
        name: "channel messages and replies arrive once and in order, or the failure is reported",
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
    Invariant {
        letter: 'R',
        name: "every acknowledged message stays readable exactly once, and findable, on every node until it is erased",
        check: r_archive::check,
    },
    Invariant {
        letter: 'S',
        name: "every SLA alert and every run of an automation rule occurs exactly once",
        check: s_automation::check,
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

/// Fails with the first problem in `found`, or returns the number of items checked. `None` means that the run did not
/// use the feature named by `of`, so the invariant is not applicable.
fn none_wrong(found: Option<&Found>, of: &str) -> Result<Coverage> {
    match found {
        None => Ok(Coverage::NotApplicable(format!("the run uses no {of}"))),
        Some(found) => match found.wrong.first() {
            Some(first) => bail!("{first}"),
            None => Ok(Coverage::At(found.read)),
        },
    }
}

/// The result of checking a run against all invariants.
#[derive(Debug, Default)]
pub struct Verdict {
    /// The invariants that were not violated, by letter, with the amount of data that was checked.
    pub held: BTreeMap<char, Coverage>,
    /// The violated invariants, by letter, with a description of the violation.
    pub violated: BTreeMap<char, String>,
    /// The number of conversations that customers started during the run.
    pub conversations: usize,
    /// The number of messages that the cluster acknowledged.
    pub messages: usize,
    /// The number of offers to agents, as (total, expired).
    pub offers: (usize, usize),
    /// The number of wrap-up periods that ended.
    pub wrap_ups: u64,
}

impl Verdict {
    /// Returns the verdict unchanged if no invariant was violated.
    ///
    /// # Errors
    /// Returns an error that describes the first violated invariant in alphabetical order.
    pub fn into_result(self) -> Result<Self> {
        if let Some((letter, how)) = self.violated.first_key_value() {
            bail!("invariant {letter} is violated: {how}");
        }
        Ok(self)
    }
}

/// Checks the data collected from a run against all invariants.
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

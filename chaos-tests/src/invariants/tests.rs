//! Checks that each invariant passes on a small correct run and fails when that run is altered to violate it.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use local_cluster::ledger::Ledger;
use protocol::frames::TranscriptEntry;
use routing::event::OfferOutcome;
use routing::ids::{ConversationId, Epoch};
use serde_json::{Value, json};

use super::{ALL, Coverage, b_linearizable};
use crate::archive::ArchiveEvidence;
use crate::client_log::{ClientLog, OfferNote};
use crate::deliveries::{CLOSING_RULE_TEXT, Deliveries};
use crate::history::{Input, Output, Recorder};
use crate::linearizability::Budget;
use crate::oracle::{DiskFailureResponses, Evidence, FeedLine, Line, Transcript};
use crate::platform::Found;
use crate::watch::Observations;

const ONE: ConversationId = ConversationId(1);
const TWO: ConversationId = ConversationId(2);

fn message(seq: u64, at_ms: u64, author: &str, text: &str) -> Line {
    let content = json!({"kind": "message", "author": {"role": author}, "body": {"text": text}});
    Line::read(&json!({"seq": seq, "at_ms": at_ms, "content": content})).expect("invalid transcript entry")
}

fn offer(at_ms: u64, ended: Option<(u64, OfferOutcome)>) -> OfferNote {
    OfferNote {
        at_ms,
        deadline_ms: at_ms + 2_000,
        ended,
    }
}

/// Returns the evidence of a correct run with two customers and one agent. The first offer is accepted and the second
/// expires.
fn well() -> Evidence {
    let one: Transcript = vec![
        message(1, 10, "customer", "hello"),
        message(2, 90, "customer", "are you there"),
    ];
    let two: Transcript = vec![message(1, 20, "customer", "hi"), message(2, 95, "system", "welcome")];
    let transcripts = BTreeMap::from([(ONE, one), (TWO, two)]);
    let seen = |lines: &Transcript| lines.iter().map(|l| (l.seq, l.seq - 1, l.text.clone())).collect();
    let agent = "ann".to_owned();
    let mut ledger = Ledger::default();
    for (text, position) in [("hello", (ONE, 1)), ("are you there", (ONE, 2)), ("hi", (TWO, 1))] {
        ledger.sent(text.to_owned());
        ledger.acknowledged(text.to_owned(), Some(position));
    }
    ledger.sent("lost".to_owned());
    ledger.rejected("lost".to_owned());
    let client_log = ClientLog {
        ledger,
        conversations: BTreeMap::from([(ONE, 0), (TWO, 1)]),
        customers: transcripts.iter().map(|(id, lines)| (*id, seen(lines))).collect(),
        offers: BTreeMap::from([
            (
                (agent.clone(), ONE, Epoch(1)),
                offer(12, Some((50, OfferOutcome::Accepted))),
            ),
            (
                (agent.clone(), TWO, Epoch(1)),
                offer(25, Some((2_100, OfferOutcome::Expired))),
            ),
        ]),
        owned: BTreeMap::from([(agent.clone(), BTreeMap::from([(ONE, Epoch(1))]))]),
        highest_loads: BTreeMap::from([(agent.clone(), 2)]),
        ..ClientLog::default()
    };
    let fed = transcripts
        .iter()
        .flat_map(|(id, lines)| lines.iter().map(|line| (*id, line.seq, line.at_ms)));
    let feed: Vec<FeedLine> = (1..)
        .zip(fed)
        .map(|(number, entry)| FeedLine {
            number,
            entry: Some(entry),
        })
        .collect();
    Evidence {
        feeds: BTreeMap::from([(1, feed.clone()), (2, feed)]),
        received: Some(vec![3, 1, 3, 2, 4]),
        files: Some(Found {
            read: 2,
            wrong: Vec::new(),
        }),
        channels: Some(Found {
            read: 2,
            wrong: Vec::new(),
        }),
        deliveries: None,
        archive: None,
        automation: None,
        client_log,
        history: Vec::new(),
        transcripts: BTreeMap::from([(1, transcripts.clone()), (2, transcripts)]),
        owners: BTreeMap::from([(ONE, agent)]),
        outage: Duration::ZERO,
        watched: Some(Observations::default()),
        capacity: 2,
        distrust: DiskFailureResponses::default(),
        folder: None,
    }
}

/// Returns the letters of the invariants that are violated after applying `change` to a correct run.
fn violated(change: impl FnOnce(&mut Evidence)) -> String {
    let mut evidence = well();
    change(&mut evidence);
    super::judge(&evidence).violated.into_keys().collect()
}

#[test]
fn correct_run_violates_no_invariant() {
    let verdict = super::judge(&well());
    assert_eq!(verdict.violated, BTreeMap::new());
    assert_eq!(verdict.held[&'A'], Coverage::At(3));
    assert!(
        matches!(verdict.held[&'K'], Coverage::NotApplicable(_)),
        "no disk failed"
    );
    assert_eq!(verdict.held[&'B'], Coverage::At(0), "the history is empty");
    let letters: BTreeSet<char> = ALL.iter().map(|invariant| invariant.letter).collect();
    assert_eq!(letters, ('A'..='S').collect());
}

#[test]
fn a_linearizability_search_that_runs_out_of_budget_fails() {
    let recorder = Recorder::new();
    for _ in 0..2 {
        let sign_out = recorder.call("ann", Input::SignOut { agent: "ann".into() });
        sign_out.done(Output::Ack { seq: None, epoch: None });
    }
    let evidence = Evidence {
        history: recorder.history(),
        ..well()
    };
    let within = |steps| b_linearizable::check_within(&evidence, Budget { steps });
    assert_eq!(within(2).unwrap(), Coverage::At(2));
    assert!(within(1).unwrap_err().to_string().contains("ran out of its budget"));
}

#[test]
fn lost_or_moved_message_is_detected() {
    let lost = |evidence: &mut Evidence| {
        for transcripts in evidence.transcripts.values_mut() {
            transcripts.get_mut(&ONE).unwrap().pop();
        }
        evidence.client_log.customers.get_mut(&ONE).unwrap().pop();
    };
    assert_eq!(violated(lost), "A");
    let elsewhere = |evidence: &mut Evidence| {
        evidence.client_log.ledger.acknowledged("hi".to_owned(), Some((TWO, 2)));
    };
    assert_eq!(violated(elsewhere), "A");
}

#[test]
fn feed_gap_duplicate_or_divergence_is_detected() {
    let everywhere =
        |change: fn(&mut Vec<FeedLine>)| move |evidence: &mut Evidence| evidence.feeds.values_mut().for_each(change);
    assert_eq!(violated(everywhere(|feed| _ = feed.pop())), "E", "the last is missing");
    assert_eq!(violated(everywhere(|feed| _ = feed.remove(0))), "E", "a gap");
    assert_eq!(
        violated(everywhere(|feed| feed[1].entry = feed[0].entry)),
        "E",
        "a duplicate"
    );
    let differs = |evidence: &mut Evidence| _ = evidence.feeds.get_mut(&2).and_then(Vec::pop);
    assert_eq!(violated(differs), "E");
}

#[test]
fn missing_or_reordered_webhook_event_and_bad_file_are_detected() {
    let received = |numbers: &'static [u64]| move |evidence: &mut Evidence| evidence.received = Some(numbers.to_vec());
    assert_eq!(violated(received(&[1, 2, 3])), "M", "the last is missing");
    assert_eq!(violated(received(&[2, 1, 3, 4])), "M", "the second came first");
    assert_eq!(violated(received(&[1, 3, 2, 1, 4, 3])), "", "redelivery is allowed");
    let gone = |evidence: &mut Evidence| evidence.files.as_mut().unwrap().wrong.push("a file".to_owned());
    assert_eq!(violated(gone), "N");
}

#[test]
fn conflicting_assignments_are_detected() {
    let both = |evidence: &mut Evidence| {
        let offers = &mut evidence.client_log.offers;
        offers.insert(
            ("bob".to_owned(), ONE, Epoch(1)),
            offer(12, Some((50, OfferOutcome::Accepted))),
        );
    };
    assert_eq!(violated(both), "C");
    let believes = |evidence: &mut Evidence| {
        let owned = &mut evidence.client_log.owned;
        owned.insert("bob".to_owned(), BTreeMap::from([(ONE, Epoch(1))]));
    };
    assert_eq!(violated(believes), "C");
    let unheard = |evidence: &mut Evidence| drop(evidence.owners.insert(TWO, "bob".to_owned()));
    assert_eq!(violated(unheard), "C");
}

#[test]
fn agent_over_capacity_is_detected() {
    let more = |evidence: &mut Evidence| {
        evidence.client_log.highest_loads.insert("ann".to_owned(), 3);
    };
    assert_eq!(violated(more), "D");
}

#[test]
fn transcript_mismatch_is_detected() {
    let other = |evidence: &mut Evidence| {
        let second = evidence.transcripts.get_mut(&2).unwrap();
        second.get_mut(&TWO).unwrap()[1] = message(2, 95, "system", "good day");
    };
    assert_eq!(violated(other), "E");
    let missed = |evidence: &mut Evidence| drop(evidence.client_log.customers.get_mut(&TWO).unwrap().remove(0));
    assert_eq!(violated(missed), "E");
    let gap = |evidence: &mut Evidence| evidence.client_log.gaps.push("a gap".to_owned());
    assert_eq!(violated(gap), "E");
}

#[test]
fn phantom_rejected_or_duplicate_message_is_detected() {
    let add = |text: &'static str| {
        move |evidence: &mut Evidence| {
            for transcripts in evidence.transcripts.values_mut() {
                transcripts
                    .get_mut(&TWO)
                    .unwrap()
                    .push(message(3, 99, "customer", text));
            }
            for feed in evidence.feeds.values_mut() {
                let number = feed.len() as u64 + 1;
                let entry = Some((TWO, 3, 99));
                feed.push(FeedLine { number, entry });
            }
            evidence.received.as_mut().unwrap().push(5);
            let seen = evidence.client_log.customers.get_mut(&TWO).unwrap();
            seen.push((3, 2, Some(text.to_owned())));
        }
    };
    for text in ["who wrote this", "lost", "hello"] {
        assert_eq!(violated(add(text)), "F", "{text}");
    }
}

#[test]
fn missed_deadline_is_detected() {
    let set = |ended| {
        move |evidence: &mut Evidence| {
            let key = ("ann".to_owned(), TWO, Epoch(1));
            evidence.client_log.offers.get_mut(&key).unwrap().ended = ended;
        }
    };
    assert_eq!(violated(set(None)), "I");
    assert_eq!(violated(set(Some((2_000, OfferOutcome::Expired)))), "I", "early");
    assert_eq!(violated(set(Some((3_100, OfferOutcome::Expired)))), "I", "late");
    let never = |evidence: &mut Evidence| {
        let left = &mut evidence.client_log.wrapping_up;
        left.insert("ann".to_owned(), [TWO].into());
    };
    assert_eq!(violated(never), "I", "a wrap-up");
    let late_by_the_outage = |evidence: &mut Evidence| {
        set(Some((3_100, OfferOutcome::Expired)))(evidence);
        evidence.outage = Duration::from_secs(1);
    };
    assert_eq!(violated(late_by_the_outage), "");
}

#[test]
fn out_of_order_offer_is_detected() {
    let overtaken = |evidence: &mut Evidence| {
        let key = ("ann".to_owned(), ONE, Epoch(1));
        evidence.client_log.offers.get_mut(&key).unwrap().at_ms = 600;
    };
    assert_eq!(violated(overtaken), "J");
    let during_a_stall = |evidence: &mut Evidence| {
        overtaken(evidence);
        for transcripts in evidence.transcripts.values_mut() {
            transcripts.get_mut(&TWO).unwrap()[1].at_ms = 590;
        }
    };
    assert_eq!(violated(during_a_stall), "");
}

#[test]
fn reuse_of_failed_disk_is_detected() {
    let trusted = |evidence: &mut Evidence| evidence.distrust.violations.push("synced again".to_owned());
    assert_eq!(violated(trusted), "K");
}

#[test]
fn lost_log_entries_are_detected_unless_a_file_was_corrupted() {
    for (was_corrupted, expected) in [(false, "K"), (true, "")] {
        let reverted = |evidence: &mut Evidence| {
            evidence.distrust.reversions.push("reverted".to_owned());
            evidence.distrust.was_corrupted = was_corrupted;
        };
        assert_eq!(violated(reverted), expected);
    }
}

#[test]
fn excessive_memory_use_is_detected() {
    let grown = |evidence: &mut Evidence| {
        let watched = evidence.watched.as_mut().unwrap();
        watched.resident_max_mib.insert(2, 4_000);
    };
    assert_eq!(violated(grown), "L");
}

fn entry(conversation: ConversationId, seq: u64, content: Value) -> TranscriptEntry {
    let entry = json!({"conversation": conversation, "seq": seq, "prev": seq - 1, "at_ms": 1, "content": content});
    serde_json::from_value(entry).expect("invalid transcript entry")
}

fn message_entry(conversation: ConversationId, seq: u64, role: &str, text: &str) -> TranscriptEntry {
    let content = json!({"kind": "message", "author": {"role": role}, "body": {"text": text}});
    entry(conversation, seq, content)
}

/// Records an acknowledged customer message "help" at sequence number 3, applies `then`, and returns the letters of the
/// violated invariants.
fn violated_after_message(then: impl FnOnce(&mut Deliveries)) -> String {
    let mut deliveries = Deliveries::default();
    deliveries.messages.insert("help".to_owned(), Some((ONE, 3)));
    then(&mut deliveries);
    violated(|evidence| evidence.deliveries = Some(deliveries))
}

#[test]
fn a_customer_message_must_reach_an_agent() {
    let help = message_entry(ONE, 3, "customer", "help");
    assert_eq!(violated_after_message(|all| all.agent_received(&help)), "");
    assert_eq!(violated_after_message(|_| {}), "P");
    assert_eq!(violated_after_message(|all| all.customer_received(&help)), "P");
    assert_eq!(violated_after_message(|all| all.observer_received(&help)), "P");
    let by_provider = |all: &mut Deliveries| {
        all.agent_received(&help);
        all.messages.insert("an email".to_owned(), None);
    };
    assert_eq!(violated_after_message(by_provider), "P");
}

#[test]
fn only_the_customer_or_a_rule_may_end_a_conversation_with_an_unseen_message() {
    let ended_at = |position| violated_after_message(|all| _ = all.ended.insert(position));
    assert_eq!(ended_at((ONE, 4)), "");
    assert_eq!(ended_at((ONE, 2)), "P", "the message reopened the conversation");
    assert_eq!(ended_at((TWO, 4)), "P", "another conversation");
    let observed = |entry| violated_after_message(|all| all.observer_received(&entry));
    assert_eq!(observed(message_entry(ONE, 4, "system", CLOSING_RULE_TEXT)), "");
    assert_eq!(observed(message_entry(ONE, 4, "system", "Goodbye.")), "P");
    let abandoned = json!({"kind": "closed", "outcome": "abandoned"});
    assert_eq!(observed(entry(ONE, 4, abandoned)), "P");
}

#[test]
fn a_reply_must_be_delivered_or_shown_as_failed() {
    let after_reply = |then: &dyn Fn(&mut Deliveries)| {
        let mut deliveries = Deliveries::default();
        deliveries.replies.insert("sure".to_owned(), (ONE, 3));
        then(&mut deliveries);
        violated(|evidence| evidence.deliveries = Some(deliveries))
    };
    let reply = message_entry(ONE, 3, "system", "sure");
    let failure = |id, of: u64| entry(id, 9, json!({"kind": "undelivered", "of": of, "why": "refused"}));
    assert_eq!(after_reply(&|all| all.customer_received(&reply)), "");
    assert_eq!(after_reply(&|all| all.agent_received(&failure(ONE, 3))), "");
    assert_eq!(after_reply(&|_| {}), "Q");
    assert_eq!(after_reply(&|all| all.agent_received(&reply)), "Q", "only its echo");
    assert_eq!(after_reply(&|all| all.agent_received(&failure(ONE, 2))), "Q");
    assert_eq!(after_reply(&|all| all.agent_received(&failure(TWO, 3))), "Q");
}

#[test]
fn alerts_and_rule_runs_must_occur_exactly_once() {
    let with = |label: &str, count: usize| {
        let mut counts = crate::automation::expected(&BTreeMap::new());
        counts.insert(label.to_owned(), count);
        counts.retain(|_, count| *count > 0);
        violated(|evidence| evidence.automation = Some([("conv".to_owned(), counts)].into()))
    };
    assert_eq!(with("run message", 2), "");
    for label in [
        "breach first_response",
        "warning resolution",
        "run event",
        "run elapsed",
        "note created",
    ] {
        assert_eq!([0, 1, 2].map(|count| with(label, count)), ["S", "", "S"], "{label}");
    }
    assert_eq!(with("run loop", 1), "S");
    assert_eq!(
        with("warning first_response", 1),
        "S",
        "an alert did not trigger its rule"
    );
}

#[test]
fn the_archive_must_be_in_use_and_lose_nothing() {
    let violated_with = |archived, rows_left, wrong: &[&str]| {
        let found = Found {
            read: 3,
            wrong: wrong.iter().map(ToString::to_string).collect(),
        };
        violated(|evidence| {
            evidence.archive = Some(ArchiveEvidence {
                found,
                archived,
                rows_left,
            })
        })
    };
    assert_eq!(violated_with(2, 0, &[]), "");
    assert_eq!(violated_with(2, 0, &["a message is lost"]), "R");
    assert_eq!(violated_with(0, 0, &[]), "R", "nothing was archived");
    assert_eq!(violated_with(2, 1, &[]), "R", "a transcript was read from the database");
}

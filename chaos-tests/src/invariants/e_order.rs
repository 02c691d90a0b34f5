//! Invariant E: every node and every client sees a conversation's entries in the same order, without gaps or
//! duplicates.

use std::collections::BTreeMap;

use anyhow::{Context, Result, ensure};
use routing::ids::{ConversationId, Seq};

use super::Coverage;
use crate::client_log::{ClientLog, Seen};
use crate::oracle::{Evidence, Transcript};

pub(super) fn check(evidence: &Evidence) -> Result<Coverage> {
    let first = evidence.first();
    for (node, transcripts) in &evidence.transcripts {
        for (id, transcript) in first {
            ensure!(
                transcripts.get(id) == Some(transcript),
                "{id}: the transcript on node {node} differs from the one on the first node"
            );
        }
    }
    for (id, transcript) in first {
        let dense = transcript.iter().zip(1..).all(|(entry, seq)| entry.seq == seq);
        ensure!(dense, "{id}: the sequence numbers are not consecutive: {transcript:?}");
    }
    let client_log = &evidence.client_log;
    ensure!(client_log.gaps.is_empty(), "clients saw gaps: {:?}", client_log.gaps);
    ensure!(
        client_log.muddles.is_empty(),
        "clients received unexpected events: {:?}",
        client_log.muddles
    );
    readers(client_log, first)?;
    feeds(evidence)?;
    Ok(Coverage::At(
        first.values().map(|transcript| transcript.len() as u64).sum(),
    ))
}

/// Checks that all nodes serve the same event feed, with consecutive event numbers. The feed must contain each
/// transcript entry once and in order, except for entries created before the feed began.
fn feeds(evidence: &Evidence) -> Result<()> {
    let Some((first, feed)) = evidence.feeds.first_key_value() else {
        return Ok(());
    };
    for (node, other) in &evidence.feeds {
        ensure!(
            other == feed,
            "the event feed on node {node} differs from the one on node {first}"
        );
    }
    let mut known: BTreeMap<ConversationId, Vec<Seq>> = BTreeMap::new();
    let mut began_ms = None;
    for (line, number) in feed.iter().zip(1..) {
        ensure!(
            line.number == number,
            "the event feed has event {} where event {number} was expected",
            line.number
        );
        if let Some((conversation, seq, at_ms)) = line.entry {
            began_ms.get_or_insert(at_ms);
            known.entry(conversation).or_default().push(seq);
        }
    }
    let Some(began_ms) = began_ms else { return Ok(()) };
    for (id, transcript) in evidence.first() {
        let since = transcript.iter().filter(|entry| entry.at_ms > began_ms);
        let since: Vec<Seq> = since.map(|entry| entry.seq).collect();
        let in_feed = known.get(id).map_or(&[][..], Vec::as_slice);
        ensure!(
            in_feed.ends_with(&since),
            "{id}: the event feed has entries {in_feed:?}, but the transcript has {since:?}"
        );
        let ascending = in_feed.windows(2).all(|pair| pair[0] + 1 == pair[1]);
        ensure!(
            ascending,
            "{id}: the entries in the event feed are not consecutive: {in_feed:?}"
        );
    }
    Ok(())
}

/// Checks that each client received a transcript's entries once, in order and without gaps.
fn readers(client_log: &ClientLog, transcripts: &BTreeMap<ConversationId, Transcript>) -> Result<()> {
    for (id, seen) in &client_log.customers {
        let Some(transcript) = transcripts.get(id) else {
            continue;
        };
        let visible: Vec<(Seq, Option<String>)> = transcript
            .iter()
            .filter(|entry| entry.for_customer)
            .map(|entry| (entry.seq, entry.text.clone()))
            .collect();
        let given: Vec<(Seq, Option<String>)> = seen.iter().map(|(seq, _, text)| (*seq, text.clone())).collect();
        let all = match client_log.gone.contains(id) {
            true => visible.starts_with(&given),
            false => given == visible,
        };
        ensure!(all, "{id}: the customer received {given:?}\ninstead of {visible:?}");
    }
    for ((agent, id), seen) in &client_log.agents {
        let Some(transcript) = transcripts.get(id) else {
            continue;
        };
        agent_saw(seen, transcript).with_context(|| format!("{agent}, {id}"))?;
    }
    Ok(())
}

/// Checks that the entries an agent received match the transcript and arrived once and in order. An agent may start at
/// any entry, and may leave and rejoin. Gaps during a subscription are detected by the client and recorded in the
/// client log.
fn agent_saw(seen: &Seen, transcript: &Transcript) -> Result<()> {
    let mut last = 0;
    for (seq, prev, text) in seen {
        let entry = transcript
            .get(*seq as usize - 1)
            .context("received an entry that is not in the transcript")?;
        ensure!(
            entry.text == *text,
            "entry {seq} was received as {text:?}, but the transcript has {:?}",
            entry.text
        );
        ensure!(*seq > last, "entry {seq} was received after entry {last}");
        ensure!(
            last == 0 || *prev >= last,
            "entry {seq} claims to follow entry {prev}, but the agent already had entry {last}"
        );
        last = *seq;
    }
    Ok(())
}

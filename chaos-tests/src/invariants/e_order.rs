//! E: a conversation has one order of entries, without gap or duplicate, the same on every node and for every reader.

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
                "{id}: node {node} tells another transcript than the first"
            );
        }
    }
    for (id, transcript) in first {
        let dense = transcript.iter().zip(1..).all(|(entry, seq)| entry.seq == seq);
        ensure!(dense, "{id}: seqs are not dense: {transcript:?}");
    }
    let client_log = &evidence.client_log;
    ensure!(client_log.gaps.is_empty(), "clients saw gaps: {:?}", client_log.gaps);
    ensure!(
        client_log.muddles.is_empty(),
        "clients were told what they should not have been: {:?}",
        client_log.muddles
    );
    readers(client_log, first)?;
    feeds(evidence)?;
    Ok(Coverage::At(
        first.values().map(|transcript| transcript.len() as u64).sum(),
    ))
}

/// The feed is numbered without gap, the same on every node, and has each entry once, in order, since it began: a cluster that was
/// upgraded meanwhile has none from before.
fn feeds(evidence: &Evidence) -> Result<()> {
    let Some((first, feed)) = evidence.feeds.first_key_value() else {
        return Ok(());
    };
    for (node, other) in &evidence.feeds {
        ensure!(other == feed, "node {node} tells another feed than node {first}");
    }
    let mut known: BTreeMap<ConversationId, Vec<Seq>> = BTreeMap::new();
    let mut began_ms = None;
    for (line, number) in feed.iter().zip(1..) {
        ensure!(
            line.number == number,
            "the feed has {} where {number} belongs",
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
        let told = known.get(id).map_or(&[][..], Vec::as_slice);
        ensure!(
            told.ends_with(&since),
            "{id}: the feed has {told:?}, the transcript {since:?}"
        );
        let ascending = told.windows(2).all(|pair| pair[0] + 1 == pair[1]);
        ensure!(ascending, "{id}: the feed has {told:?}");
    }
    Ok(())
}

/// Each reader saw a transcript's entries once, in order, without gap.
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
        ensure!(all, "{id}: the customer was given {given:?}\ninstead of {visible:?}");
    }
    for ((agent, id), seen) in &client_log.agents {
        let Some(transcript) = transcripts.get(id) else {
            continue;
        };
        agent_saw(seen, transcript).with_context(|| format!("{agent}, {id}"))?;
    }
    Ok(())
}

/// An agent begins anywhere and may leave and come back: what is given is the transcript's, once and in order. Gaps while
/// following are the client's to see, and stand in the client log.
fn agent_saw(seen: &Seen, transcript: &Transcript) -> Result<()> {
    let mut last = 0;
    for (seq, prev, text) in seen {
        let entry = transcript
            .get(*seq as usize - 1)
            .context("an entry that is not in the transcript")?;
        ensure!(
            entry.text == *text,
            "entry {seq} reads {text:?}, in the transcript {:?}",
            entry.text
        );
        ensure!(*seq > last, "entry {seq} after {last}");
        ensure!(
            last == 0 || *prev >= last,
            "entry {seq} follows {prev}, the agent had {last}"
        );
        last = *seq;
    }
    Ok(())
}

//! Measures the CPU time of a search, and the latency of routing while searches saturate the model.

use std::io::{Write, stdout};
use std::time::{Duration, Instant};

use anyhow::{Context, Result, bail, ensure};
use clap::Args;
use futures::future::try_join_all;
use serde_json::json;
use xxhash_rust::xxh3::xxh3_64_with_seed;

use super::node::{ENGLISH_MODEL, NODE, Node, NodeArgs};
use crate::machine::CpuTimes;

/// The most CPU time that a search may take, as a multiple of the model's own.
const RATIO_MAX: f64 = 2.0;
/// The name of the threads that do nothing but run the model.
const MODEL_THREADS: &str = "rten-0";
const SEARCHING_CLIENTS: u64 = 8;
const CONVERSATIONS: usize = 300;

// The vocabulary is small, so every word of a question occurs in many articles. That is the costly case for BM25.
const VERBS: &str =
    "change cancel renew return repair track order replace install share reset export print move lock upgrade";
const KINDS: &str =
    "new old monthly shared digital damaged foreign personal business spare missing second premium basic mobile family";
const THINGS: &str =
    "card account plan parcel phone ticket password report printer license booking address camera contract key battery";
const PLACES: &str =
    "app store office portal branch airport hotel browser warehouse station library garage bank school clinic factory";

#[derive(Debug, Args)]
pub(crate) struct CostArgs {
    /// Number of generated articles
    #[arg(long, default_value_t = 10_000)]
    articles: u64,
    /// Number of sentences in each article, besides its title
    #[arg(long, default_value_t = 2)]
    sentences: u64,
    /// Number of measured searches
    #[arg(long, default_value_t = 1_000)]
    searches: u32,
    /// Embedding model
    #[arg(long, default_value = ENGLISH_MODEL)]
    model: String,
    #[command(flatten)]
    node: NodeArgs,
}

/// Returns a phrase such as "renew the family plan in the app".
fn task(seed: u64) -> String {
    let [verb, kind, thing, place] = [VERBS, KINDS, THINGS, PLACES].map(|list| {
        let words = Vec::from_iter(list.split(' '));
        words[xxh3_64_with_seed(list.as_bytes(), seed) as usize % words.len()]
    });
    format!("{verb} the {kind} {thing} in the {place}")
}

async fn ask(node: &Node, seed: u64) -> Result<()> {
    let hits = node.search(&format!("How can I {}?", task(seed)), "en").await?;
    ensure!(!hits.is_empty(), "a search found nothing");
    Ok(())
}

async fn ask_forever(node: &Node, seed: u64) -> Result<()> {
    loop {
        ask(node, seed).await?;
    }
}

pub(super) async fn run(args: &CostArgs) -> Result<bool> {
    let mut node = Node::start(&args.node, Some(&args.model)).await?;
    let pid = [node.cluster.pid(NODE).context("the node has exited")?];
    let articles = Vec::from_iter((0..args.articles).map(|number| {
        let sentences = (1..=args.sentences).map(|index| format!("You can {}. ", task(index * args.articles + number)));
        [
            format!("article-{number}"),
            "en".to_owned(),
            task(number),
            sentences.collect::<String>(),
        ]
    }));
    node.publish(&articles).await?;
    let indexed = CpuTimes::now(&pid)?;
    writeln!(
        stdout(),
        "starting and indexing {} articles: {:.0} s of CPU",
        args.articles,
        indexed.processes[0]
    )?;

    for seed in 0..args.searches {
        ask(&node, u64::from(seed)).await?;
    }
    let used = CpuTimes::now(&pid)?.since(&indexed);
    let model_s = *used.threads[0].get(MODEL_THREADS).context("the model did not run")?;
    let [total_ms, model_ms] = [used.processes[0], model_s].map(|seconds| seconds * 1e3 / f64::from(args.searches));
    let ratio = total_ms / model_ms;
    writeln!(
        stdout(),
        "CPU per search: {total_ms:.1} ms in the node, {model_ms:.1} ms of it in the model; ratio {ratio:.2}"
    )?;

    report_routing(&node, "idle").await?;
    let searching = try_join_all((0..SEARCHING_CLIENTS).map(|seed| ask_forever(&node, seed)));
    tokio::select! {
        reported = report_routing(&node, "saturated") => reported?,
        ended = searching => bail!("the searches ended: {ended:?}"),
    }
    node.cluster.stop(NODE).await?;
    Ok(ratio <= RATIO_MAX)
}

/// Prints how long it takes to start a conversation and route it to its queue.
async fn report_routing(node: &Node, phase: &str) -> Result<()> {
    let mut latencies = Vec::new();
    for number in 0..CONVERSATIONS {
        tokio::time::sleep(Duration::from_millis(20)).await;
        let (started, body) = (Instant::now(), json!({ "message": { "text": "Hello" } }));
        node.post_as_customer(&format!("{phase}-{number}"), "/v1/conversations", body)
            .await?;
        latencies.push(started.elapsed());
    }
    latencies.sort();
    let [median, p99] = [50, 99].map(|percent| latencies[CONVERSATIONS * percent / 100]);
    writeln!(
        stdout(),
        "routing a conversation, model {phase}: median {median:.1?}, p99 {p99:.1?}"
    )?;
    Ok(())
}

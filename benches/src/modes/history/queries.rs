//! The steps that read history: search, reports, and their effect on the latency of messages.

use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use futures::future::try_join_all;
use protocol::token::Role;
use rand::SeedableRng;
use rand_chacha::ChaCha8Rng;
use serde_json::Value;

use super::api::Api;
use super::probe;
use super::results::{Metric, Values};
use super::site::{DAY_MS, Oldest, Site, TENANT, agent_name, now_ms, queue_name, supervisor_token, token};
use super::text::{COMMON_WORD, search_term};

const SEARCHING_AGENTS: u64 = 10;
/// How long an agent looks at a result before the next request.
const THINK_TIME: Duration = Duration::from_millis(500);

/// Returns the array `name` of a response, or an empty slice.
pub(super) fn items<'a>(body: &'a Value, name: &str) -> &'a [Value] {
    body[name].as_array().map(Vec::as_slice).unwrap_or_default()
}

/// Searches for the oldest conversation's word, and returns whether it was found. A build without an index scans for a
/// limited time per request, so this follows the cursor.
pub(super) async fn finds(api: &Api, oldest: &Oldest) -> Result<bool> {
    let (token, first_page) = (supervisor_token()?, format!("/v1/search?text={}", oldest.word));
    let mut path = first_page.clone();
    loop {
        let page = api.get(&path, &token).await?.body;
        let is_oldest = |hit: &Value| hit["conversation"]["conversation"].as_str() == Some(oldest.id.as_str());
        if items(&page, "found").iter().any(is_oldest) {
            return Ok(true);
        }
        match page["next_cursor"].as_str() {
            Some(cursor) => path = format!("{first_page}&cursor={cursor}"),
            None => return Ok(false),
        }
    }
}

/// Each request is timed once, because a repetition would be served from caches.
pub(super) async fn search(site: &Site, values: &mut Values) -> Result<()> {
    let (oldest, started) = (site.history.oldest()?, Instant::now());
    ensure!(
        finds(&site.api, oldest).await?,
        "the search missed the oldest conversation"
    );
    values.insert(Metric::SearchOldestMs, started.elapsed().as_secs_f64() * 1e3);
    for (metric, path) in [
        (Metric::SearchCommonMs, format!("/v1/search?text={COMMON_WORD}")),
        (Metric::TranscriptMs, format!("/v1/conversations/{}/entries", oldest.id)),
        (Metric::ListMs, "/v1/conversations".to_owned()),
    ] {
        values.insert(metric, site.get(&path).await?.ms);
    }
    Ok(())
}

/// Times the intraday report for the last 24 hours of the history.
pub(super) async fn intraday(site: &Site, values: &mut Values) -> Result<()> {
    let until_ms = site.history.until_ms;
    let from_ms = site.history.from_ms.max(until_ms - DAY_MS);
    let path = format!("/v1/reports/intraday?from_ms={from_ms}&until_ms={until_ms}");
    values.insert(Metric::IntradayMs, site.get(&path).await?.ms);
    Ok(())
}

/// Returns the path of a report on the whole history. `parameters` is empty or starts with `&`.
pub(super) fn report_path(site: &Site, parameters: &str) -> String {
    let (from_ms, until_ms) = (site.history.from_ms, now_ms());
    format!("/v1/reports?from_ms={from_ms}&until_ms={until_ms}{parameters}")
}

pub(super) async fn reports(site: &Site, values: &mut Values) -> Result<()> {
    for (metric, by) in [
        (Metric::QueueReportMs, "&by=queue"),
        (Metric::AgentReportMs, "&by=agent"),
    ] {
        values.insert(metric, site.get(&report_path(site, by)).await?.ms);
    }
    Ok(())
}

/// Measures the latency of messages for `length` on a calm node, and again while ten agents search and list.
pub(super) async fn latency(site: &Site, length: Duration, values: &mut Values) -> Result<()> {
    let rest = async {
        tokio::time::sleep(length).await;
        anyhow::Ok(())
    };
    let ((), calm) = probe::during(site, rest).await?;
    values.insert(Metric::CalmP99Ms, calm.p99_ms);
    let queues = site
        .get_admin(&format!("/v1/admin/tenants/{TENANT}/queues"))
        .await?
        .body;
    let agents = (0..SEARCHING_AGENTS).map(|number| browse(site, &queues, number, length));
    let (requests, busy) = probe::during(site, try_join_all(agents)).await?;
    values.insert(Metric::BusyP99Ms, busy.p99_ms);
    values.insert(Metric::BusyP99Ratio, busy.p99_ms / calm.p99_ms);
    values.insert(Metric::BusyRequests, requests.into_iter().sum::<u64>() as f64);
    Ok(())
}

/// Acts as an agent who alternately searches and lists their queue. Returns the number of requests.
async fn browse(site: &Site, queues: &Value, number: u64, length: Duration) -> Result<u64> {
    let agent = number % site.history.agents;
    let (token, name) = (
        token(Role::Agent, &agent_name(agent))?,
        queue_name(agent % site.history.queues()),
    );
    let is_own = |queue: &&Value| queue["settings"]["name"].as_str() == Some(name.as_str());
    let queue = items(queues, "queues")
        .iter()
        .find(is_own)
        .and_then(|queue| queue["id"].as_str());
    let list = format!("/v1/conversations?queue={}", queue.context("a queue is missing")?);
    let mut rng = ChaCha8Rng::seed_from_u64(site.seed.wrapping_add(number));
    let (started, mut requests) = (Instant::now(), 0);
    // People do not act in lockstep.
    tokio::time::sleep(THINK_TIME.mul_f64(number as f64 / SEARCHING_AGENTS as f64)).await;
    while started.elapsed() < length {
        let search = format!("/v1/search?text={}", search_term(&mut rng, site.history.conversations));
        for path in [&search, &list] {
            site.api.get(path, &token).await?;
            requests += 1;
            tokio::time::sleep(THINK_TIME).await;
        }
    }
    Ok(requests)
}

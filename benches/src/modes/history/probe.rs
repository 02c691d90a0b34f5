//! Measures the latency of messages while something else happens.

use std::time::Duration;

use anyhow::Result;
use protocol::token::Role;
use serde_json::json;
use tokio::sync::oneshot;
use tokio::time::Instant;

use super::api::{self, Api};
use super::site::{PROBE_QUEUE, Site, token};
use crate::run::record::{Summary, histogram, took};

const INTERVAL: Duration = Duration::from_millis(25);
/// The messages are spread over several conversations, so that none becomes unrealistically long.
const CUSTOMERS: usize = 20;
/// How long messages flow before and after the observed work.
const MARGIN: Duration = Duration::from_millis(250);

/// A customer who waits in the probe queue.
pub(super) struct Customer {
    token: String,
    path: String,
}

impl Customer {
    /// Starts a conversation as the customer with the given ID.
    pub(super) async fn start(api: &Api, id: &str) -> Result<Self> {
        let token = token(Role::Customer, id)?;
        let body = json!({ "attributes": { "topic": PROBE_QUEUE }, "message": { "text": "Hello" } });
        let response = api::write(api.post("/v1/conversations", &token).json(&body)).await?;
        let path = format!("/v1/conversations/{}", api::started_conversation(&response)?);
        Ok(Self { token, path })
    }

    async fn write(&self, api: &Api) -> Result<()> {
        let request = api.post(&format!("{}/messages", self.path), &self.token);
        api::write(request.json(&json!({ "body": { "text": "Is anybody there?" } })))
            .await
            .map(drop)
    }

    async fn close(&self, api: &Api) -> Result<()> {
        let request = api.post(&format!("{}/close", self.path), &self.token);
        api::write(request.json(&json!({}))).await.map(drop)
    }
}

/// Sends 40 messages a second while `work` runs. Returns the result of `work` and the latencies, which count from the
/// time at which each message was due.
pub(super) async fn during<T>(site: &Site, work: impl Future<Output = Result<T>>) -> Result<(T, Summary)> {
    let api = Api::new(site.api.url.clone())?;
    let mut customers = Vec::new();
    for _ in 0..CUSTOMERS {
        customers.push(Customer::start(&api, &format!("probe-{}", rand::random::<u64>())).await?);
    }
    let (stop, stopped) = oneshot::channel();
    // In a task of its own, the probe is not delayed when `work` parses a large response.
    let writer = tokio::spawn(write_until(api, customers, stopped));
    tokio::time::sleep(MARGIN).await;
    let outcome = work.await;
    tokio::time::sleep(MARGIN).await;
    // The writer has ended already if a message failed.
    let _ = stop.send(Instant::now());
    let latency = writer.await?;
    Ok((outcome?, latency?))
}

async fn write_until(api: Api, customers: Vec<Customer>, mut stopped: oneshot::Receiver<Instant>) -> Result<Summary> {
    let (mut latencies, mut due, mut end) = (histogram(), Instant::now(), None);
    for customer in customers.iter().cycle() {
        // Messages that were due before the end are still sent, or a stall would be underrepresented.
        end = end.or_else(|| stopped.try_recv().ok());
        if end.is_some_and(|end| due > end) {
            break;
        }
        tokio::time::sleep_until(due).await;
        customer.write(&api).await?;
        took(&mut latencies, due.elapsed().as_micros() as u64);
        due += INTERVAL;
    }
    for customer in &customers {
        customer.close(&api).await?;
    }
    Ok(Summary::from(&latencies))
}

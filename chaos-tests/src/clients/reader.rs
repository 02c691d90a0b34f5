//! A simulated client that reads transcripts, conversations and agents from random nodes and records the results in the
//! history.
//!
//! This lets the linearizability check detect stale reads, which miss a write that was acknowledged before the read
//! began.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use protocol::token::Role;
use rand::seq::{IndexedRandom, IteratorRandom, SliceRandom};
use rand::{Rng, SeedableRng};
use rand_chacha::ChaCha8Rng;
use serde_json::Value;

use super::{Subjects, ask};
use crate::client_log::SharedClientLog;
use crate::history::{AssignedConversation, Input, Name, ObservedEntry, Output, Phase, Presence, Recorder};
use crate::oracle::Line;
use crate::world::{SUPERVISOR, World};

/// The interval between two reads.
const EVERY: Duration = Duration::from_millis(60);
/// The request timeout. A read that times out is recorded as rejected.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(10);
/// The number of most recent conversations that are candidates for a random read.
const LATEST: usize = 60;

pub(super) struct Reader {
    name: String,
    http: reqwest::Client,
    urls: Vec<String>,
    token: String,
    agents: Vec<(String, String)>,
    client_log: SharedClientLog,
    recorder: Recorder,
    subjects: Subjects,
    dice: ChaCha8Rng,
}

impl Reader {
    pub(super) fn new(
        world: &World,
        number: usize,
        client_log: &SharedClientLog,
        recorder: &Recorder,
        subjects: &Subjects,
    ) -> Self {
        let http = reqwest::Client::builder().timeout(REQUEST_TIMEOUT);
        let agents = world.agents.iter();
        Self {
            name: format!("reader {number}"),
            http: http.build().expect("failed to build the HTTP client"),
            urls: world.urls.clone(),
            token: world.token(Role::Supervisor, SUPERVISOR),
            agents: agents
                .map(|name| (name.clone(), world.token(Role::Agent, name)))
                .collect(),
            client_log: client_log.clone(),
            recorder: recorder.clone(),
            subjects: subjects.clone(),
            dice: ChaCha8Rng::seed_from_u64(number as u64),
        }
    }

    pub(super) async fn look(mut self, goes_on: Arc<AtomicBool>) {
        while goes_on.load(Ordering::Relaxed) {
            tokio::time::sleep(EVERY).await;
            // Try the nodes in a different order each time.
            self.urls.shuffle(&mut self.dice);
            let what = self.dice.random_range(0..10);
            if what == 9 {
                self.agent().await;
                continue;
            }
            let one = {
                let client_log = self.client_log.lock().await;
                let latest = client_log.conversations.keys().rev().take(LATEST);
                latest.choose(&mut self.dice).map(ToString::to_string)
            };
            match one {
                None => {}
                Some(id) if what < 6 => self.entries(&id).await,
                Some(id) => self.header(&id).await,
            }
        }
    }

    async fn get(&self, path: &str, token: &str) -> Option<Value> {
        let request = |url: &str| self.http.get(format!("{url}{path}")).bearer_auth(token);
        let response = ask(self.urls.iter(), request).await?.ok()?;
        response.error_for_status().ok()?.json().await.ok()
    }

    async fn entries(&self, id: &str) {
        let conversation: Name = id.into();
        let pending = self.recorder.call(
            self.name.as_str(),
            Input::Entries {
                conversation,
                after: 0,
                staff: true,
            },
        );
        let page = self
            .get(&format!("/v1/conversations/{id}/entries?limit=500"), &self.token)
            .await;
        // A failed read has no effect and constrains nothing.
        let Some(page) = page else {
            return pending.refused("not_read");
        };
        let shown = page["entries"].as_array().into_iter().flatten().filter_map(|entry| {
            let line = Line::read(entry).ok()?;
            Some(ObservedEntry {
                seq: line.seq,
                text: line.text.as_deref().filter(|_| !line.of_the_system()).map(Name::from),
            })
        });
        pending.done(Output::Entries {
            entries: shown.collect(),
            more: page["next_after"].is_u64(),
        });
    }

    async fn header(&self, id: &str) {
        let pending = self.recorder.call(
            self.name.as_str(),
            Input::Look {
                conversation: id.into(),
            },
        );
        let read = self.get(&format!("/v1/conversations/{id}"), &self.token).await;
        let read = read.and_then(|row| {
            Some(Output::Look {
                phase: phase(&row["phase"])?,
                agent: row["agent"].as_str().map(Name::from),
                epoch: row["epoch"].as_u64().unwrap_or(0),
                last_seq: row["last_seq"].as_u64()?,
            })
        });
        match read {
            Some(output) => pending.done(output),
            None => pending.refused("not_read"),
        }
    }

    /// Reads a random agent's status and conversations with that agent's token.
    async fn agent(&mut self) {
        let Some((name, token)) = self.agents.choose(&mut self.dice).cloned() else {
            return;
        };
        let Some(agent) = self.subjects.lock().get(&name).map(|id| Name::from(id.as_str())) else {
            return;
        };
        let client = self.name.as_str();
        let record = self.recorder.call(client, Input::Record { agent: agent.clone() });
        let desk = self.recorder.call(client, Input::Desk { agent });
        let Some(me) = self.get("/v1/me", &token).await else {
            record.refused("not_read");
            return desk.refused("not_read");
        };
        match read_record(&me) {
            Some(output) => record.done(output),
            None => record.refused("not_read"),
        }
        match read_desk(&me) {
            Some(output) => desk.done(output),
            None => desk.refused("not_read"),
        }
    }
}

fn phase(value: &Value) -> Option<Phase> {
    serde_json::from_value(value.clone()).ok()
}

fn read_record(me: &Value) -> Option<Output> {
    let agent = &me["agent"];
    let presence = match &agent["presence"] {
        Value::String(word) => match word.as_str() {
            "offline" => Presence::Offline,
            "available" => Presence::Available,
            "draining" => Presence::Draining,
            _ => return None,
        },
        Value::Object(fields) => match (fields.get("away"), fields.get("disconnected")) {
            (Some(reason), _) => Presence::Away(reason.as_str()?.into()),
            (None, Some(_)) => Presence::Disconnected,
            (None, None) => return None,
        },
        _ => return None,
    };
    let loads = agent["load"].as_object()?;
    Some(Output::Record {
        presence,
        load: loads.values().filter_map(Value::as_u64).sum::<u64>() as u32,
        agent_seq: agent["agent_seq"].as_u64()?,
    })
}

fn read_desk(me: &Value) -> Option<Output> {
    let agent = me["agent"]["id"].as_str()?;
    let held = me["conversations"].as_array()?.iter().filter_map(|row| {
        Some(AssignedConversation {
            conversation: row["conversation"].as_str()?.into(),
            phase: phase(&row["phase"])?,
            epoch: row["epoch"].as_u64()?,
            own: row["agent"].as_str() == Some(agent),
        })
    });
    Some(Output::Desk {
        conversations: held.collect(),
    })
}

//! The watches of a connection. See [`engine::watch`].

use std::collections::BTreeMap;

use engine::watch::Watch;
use futures::future::{AbortHandle, Abortable};
use protocol::frames::{Ack, ServerFrame};
use runtime::problem::Problem;

use super::{Connection, JobResult, fail};
use crate::websocket::outbound::OutboundQueue;

/// The most watches of one connection.
const WATCHES_MAX: usize = 16;

/// A watch and the request that started it.
pub(super) struct Watched {
    number: u32,
    topic: String,
    params: BTreeMap<String, String>,
    stage: Stage,
}

enum Stage {
    /// The watch waits until the client has received its last update.
    Paused(Box<Watch>),
    /// A job owns the watch and waits for its next update.
    Running(Job),
}

/// A watch's job, which is canceled when this is dropped.
struct Job {
    round: u64,
    abort: AbortHandle,
}

impl Drop for Job {
    fn drop(&mut self) {
        self.abort.abort();
    }
}

/// The frames of an update, or the error that ends the watch.
type Frames = Result<Vec<String>, Problem>;

/// The result of a watch's job.
pub struct WatchEvent {
    round: u64,
    /// The watch and its next frames, or `None` if it was ended or replaced.
    next: Option<(Box<Watch>, Frames)>,
}

impl Connection {
    pub(super) fn watch(
        &mut self,
        id: u64,
        number: u32,
        topic: String,
        params: BTreeMap<String, String>,
        out: &mut OutboundQueue,
    ) {
        self.watches.retain(|watched| watched.number != number);
        if self.watches.len() >= WATCHES_MAX {
            let detail = format!("a WebSocket connection can have at most {WATCHES_MAX} watches");
            return fail(id, Problem::bad_request("too_many_watches", detail), out);
        }
        match self
            .backend
            .watch(self.caller.identity.clone(), number, &topic, params.clone())
        {
            Ok(watch) => {
                self.watches.push(Watched {
                    number,
                    topic,
                    params,
                    stage: Stage::Paused(Box::new(watch)),
                });
                out.push(&ServerFrame::Ack(Ack { id, ..self.ack_now() }));
            }
            Err(problem) => fail(id, problem, out),
        }
    }

    pub(super) fn unwatch(&mut self, id: u64, number: u32, out: &mut OutboundQueue) {
        self.watches.retain(|watched| watched.number != number);
        out.push(&ServerFrame::Ack(Ack { id, ..self.ack_now() }));
    }

    /// Replaces every watch with one that has the caller's current permissions.
    pub(super) fn restart_watches(&mut self) {
        self.watches.retain_mut(|watched| {
            let (identity, params) = (self.caller.identity.clone(), watched.params.clone());
            let watch = self.backend.watch(identity, watched.number, &watched.topic, params);
            watch
                .map(|watch| watched.stage = Stage::Paused(Box::new(watch)))
                .is_ok()
        });
    }

    /// Lets each paused watch wait for its next update.
    pub(super) fn continue_watches(&mut self) {
        let is_paused = |watched: &&mut Watched| matches!(watched.stage, Stage::Paused(_));
        for watched in self.watches.iter_mut().filter(is_paused) {
            self.rounds += 1;
            let (round, (abort, registration)) = (self.rounds, AbortHandle::new_pair());
            let running = Stage::Running(Job { round, abort });
            let Stage::Paused(mut watch) = std::mem::replace(&mut watched.stage, running) else {
                continue;
            };
            let next = async move {
                let frames = watch.next().await;
                (watch, frames)
            };
            self.jobs.push(Box::pin(async move {
                let next = Abortable::new(next, registration).await.ok();
                JobResult::Watch(Box::new(WatchEvent { round, next }))
            }));
        }
    }

    pub(super) fn watch_done(&mut self, WatchEvent { round, next }: WatchEvent, out: &mut OutboundQueue) {
        let is_current = |watched: &Watched| matches!(&watched.stage, Stage::Running(job) if job.round == round);
        let (Some(position), Some((watch, frames))) = (self.watches.iter().position(is_current), next) else {
            return;
        };
        match frames {
            Ok(frames) => {
                out.of_read(|out| frames.into_iter().for_each(|text| out.push_text(text)));
                self.watches[position].stage = Stage::Paused(watch);
            }
            Err(problem) => out.push(&ServerFrame::WatchEnded {
                watch: self.watches.remove(position).number,
                code: problem.code.to_owned(),
                detail: problem.detail,
            }),
        }
    }
}

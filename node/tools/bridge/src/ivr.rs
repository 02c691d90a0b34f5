//! Takes a caller through an IVR.
//!
//! A task asks the nodes for each turn and downloads its audio. The call's audio loop drives the [`Player`], so prompts
//! and key presses never wait for the cluster.

mod player;
mod utterance;

use std::sync::Arc;
use std::time::Duration;

use anyhow::Result;
use backon::{ExponentialBuilder, Retryable};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use call_control::ivr::{IvrNext, IvrPrompt, IvrRequest, IvrResult, IvrTurn, PromptSource};
use call_control::{CallPlan, CallReport};
use reqwest::Method;
use tokio::sync::{mpsc, oneshot};

pub(super) use self::player::Player;
use self::player::{Answer, Instruction};
use super::{Bridge, sounds};

/// The timeout for a turn, which can include an HTTP request of 8 seconds.
const TURN_TIMEOUT: Duration = Duration::from_secs(10);
/// The timeout for a turn that includes up to 15 seconds of speech recognition.
const SPEECH_TURN_TIMEOUT: Duration = Duration::from_secs(17);
/// How long a request is retried before the caller is sent to the queue instead.
const OUTAGE_MAX: Duration = Duration::from_secs(60);
const RETRY_PAUSE: Duration = Duration::from_millis(200);
/// The longest pause between attempts. Each attempt can repeat the flow's HTTP request or speech recognition.
const RETRY_PAUSE_MAX: Duration = Duration::from_secs(1);

/// The end of a call's IVR.
pub(super) struct Outcome {
    pub result: IvrResult,
    /// The instruction of the last turn.
    pub next: IvrNext,
}

/// Starts the IVR of `call` on `player`. Dropping the player ends it as a hang-up.
pub(super) fn start(bridge: &Arc<Bridge>, call: CallReport, player: &mut Player) -> oneshot::Receiver<Outcome> {
    let (done, outcome) = oneshot::channel();
    let mut dialog = Dialog {
        bridge: bridge.clone(),
        player: player.connect(),
        request: IvrRequest {
            call,
            ..IvrRequest::default()
        },
        prompt_failed: false,
    };
    runtime::task::spawn(async move {
        let next = dialog.run().await;
        let (drained, is_drained) = oneshot::channel();
        dialog.send(Instruction::Drain(drained));
        let result = IvrResult {
            hung_up: is_drained.await.is_err(),
            state: dialog.request.state,
            prompt_failed: dialog.prompt_failed,
        };
        // The call is gone if the bridge is stopping.
        let _ = done.send(Outcome { result, next });
    });
    outcome
}

struct Dialog {
    bridge: Arc<Bridge>,
    player: mpsc::UnboundedSender<Instruction>,
    request: IvrRequest,
    /// Whether a prompt could not be played since the caller's last answer.
    prompt_failed: bool,
}

/// Repeats a request until a node answers it. Returns `None` after [`OUTAGE_MAX`].
async fn with_retries<T, F: Future<Output = Result<T>>>(request: impl FnMut() -> F) -> Option<T> {
    let deadline = tokio::time::Instant::now() + OUTAGE_MAX;
    let backoff = ExponentialBuilder::new()
        .with_min_delay(RETRY_PAUSE)
        .with_max_delay(RETRY_PAUSE_MAX)
        .without_max_times();
    let result = request
        .retry(backoff)
        .when(|_| tokio::time::Instant::now() < deadline)
        .await;
    result
        .inspect_err(|error| tracing::warn!("an IVR request failed on all nodes: {error:#}"))
        .ok()
}

impl Dialog {
    fn send(&self, instruction: Instruction) {
        // After a hang-up, the instruction's reply channel closes.
        let _ = self.player.send(instruction);
    }

    /// Runs turns until the flow ends, the caller hangs up, or the IVR cannot continue.
    async fn run(&mut self) -> IvrNext {
        loop {
            self.request.callbacks_full = self.bridge.callback_slots.available_permits() == 0;
            let Some(turn) = with_retries(|| self.next_turn()).await else {
                return IvrNext::Leave;
            };
            (self.request.state, self.request.keys, self.request.speech) = (Some(turn.state), None, None);
            if turn.discard_keys {
                self.send(Instruction::DiscardKeys);
            }
            // A stray key must not skip the last words of a flow, such as the result of a lookup.
            let expects_keys = matches!(turn.next, IvrNext::Continue | IvrNext::Collect { .. });
            for prompt in turn.prompts {
                self.play(prompt, expects_keys).await;
            }
            let input = match turn.next {
                IvrNext::Continue if !self.player.is_closed() => continue,
                IvrNext::Collect { input } => input,
                next => return next,
            };
            let (reply, answer) = oneshot::channel();
            self.send(Instruction::Collect(input, reply));
            match answer.await {
                Ok(Answer::Keys(keys)) => self.request.keys = Some(keys),
                Ok(Answer::Speech(samples)) => {
                    self.request.speech = sounds::wav(&samples).ok().map(|wav| STANDARD.encode(wav))
                }
                Ok(Answer::Silence) if !self.prompt_failed => {}
                // Repeating a question that nobody can hear would only keep the caller from an agent.
                Ok(Answer::Silence) | Err(_) => return IvrNext::Leave,
            }
            self.prompt_failed = false;
        }
    }

    async fn next_turn(&self) -> Result<IvrTurn> {
        let timeout = self
            .request
            .speech
            .as_ref()
            .map_or(TURN_TIMEOUT, |_| SPEECH_TURN_TIMEOUT);
        let response = self.bridge.nodes.ask(Method::POST, "ivr", |request| {
            request.timeout(timeout).json(&self.request)
        });
        Ok(response.await?.json().await?)
    }

    /// Returns the samples of a prompt, or `None` if the node has no audio for it.
    async fn download(&self, source: &PromptSource) -> Result<Option<Vec<i16>>> {
        let response = self
            .bridge
            .nodes
            .ask(Method::POST, "prompts", |request| request.json(source));
        let wav = response.await?.bytes().await?;
        Ok(runtime::task::spawn_blocking(move || sounds::decode(&wav).ok()).await?)
    }

    async fn play(&mut self, prompt: IvrPrompt, mut interruptible: bool) {
        let sounds = &self.bridge.sounds;
        let samples = match prompt {
            _ if self.player.is_closed() => return,
            IvrPrompt::Sound { name } => sounds.get(&name).to_vec(),
            IvrPrompt::QueueStatus { position, wait_ms } => sounds.announcement(&CallPlan {
                position: Some(position),
                wait_ms,
                ..CallPlan::default()
            }),
            IvrPrompt::Audio {
                source,
                uninterruptible,
                fallback,
            } => {
                interruptible &= !uninterruptible;
                let samples = with_retries(|| self.download(&source)).await.flatten();
                let samples = samples.or_else(|| Some(sounds.get(&fallback?).to_vec()));
                self.prompt_failed |= samples.is_none();
                samples.unwrap_or_default()
            }
        };
        self.send(Instruction::Play {
            samples: samples.into(),
            interruptible,
        });
    }
}

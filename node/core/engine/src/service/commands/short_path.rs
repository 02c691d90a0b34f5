//! Runs a command without a future, as long as caches hold all that its checks need and its first attempt succeeds.
//!
//! This module has no checks of its own. It calls the same synchronous steps as [`execute`](super::execute). When one
//! of them would have to wait, the command becomes [`Unfinished`] and continues from there.

use cluster::shards::{Outcome, Outcomes};
use futures::future::BoxFuture;
use protocol::access::Identity;
use routing::event::Receipt;
use runtime::error::EngineError;
use runtime::problem::Problem;

use super::{Charged, CommandRequest, Preparation, complete, prepare, submit};
use crate::engine::Engine;
use crate::engine::prepared::{Continuation, Prepared};
use crate::executor::CommandExecutor;

/// How far a command has come without waiting.
pub enum Begun {
    /// It is on its way to the shard's leader.
    Submitted(Submitted),
    /// It has to wait, or has failed.
    Unfinished(Unfinished),
    /// Nothing has been checked or charged.
    Declined(CommandRequest),
}

/// A command that waits for the outcome of its first attempt.
pub struct Submitted {
    ticket: u64,
    engine: Engine,
    charged: Charged,
    prepared: Prepared,
}

/// A command that needs a future to reach its result.
pub struct Unfinished(Box<Stage>);

enum Stage {
    Preparing(Result<Preparation, Problem>),
    Committing(Charged, Continuation),
}

/// Starts [`execute`](super::execute) without waiting. `admit` must make the checks that the caller's
/// [`CommandExecutor::command`] makes before it calls `engine`.
pub fn begin(
    engine: &Engine,
    admit: &dyn Fn() -> Result<(), EngineError>,
    identity: &Identity,
    request: CommandRequest,
    outcomes: &mut Outcomes,
) -> Begun {
    let unfinished = |stage: Stage| Begun::Unfinished(Unfinished(Box::new(stage)));
    let (key, command) = match prepare(identity, request) {
        Ok(Preparation::Ready(keyed)) => keyed,
        other => return unfinished(Stage::Preparing(other)),
    };
    let charged = match Charged::charge(&key, &command) {
        Ok(charged) => charged,
        Err(problem) => return unfinished(Stage::Preparing(Err(problem))),
    };
    if let Err(error) = admit() {
        let refused: Continuation = Box::pin(std::future::ready(Err(error)));
        return unfinished(Stage::Committing(charged, refused));
    }
    match engine.enqueue(identity.tenant, key, command, outcomes) {
        Ok((ticket, prepared)) => Begun::Submitted(Submitted {
            ticket,
            engine: engine.clone(),
            charged,
            prepared,
        }),
        Err(rest) => unfinished(Stage::Committing(charged, rest)),
    }
}

impl Submitted {
    /// Returns the number with which the command's outcome arrives in [`Outcomes`].
    pub fn ticket(&self) -> u64 {
        self.ticket
    }

    /// Returns the receipt that `outcome` contains.
    ///
    /// # Errors
    /// Returns the command if it must be retried, or if it has failed.
    pub fn finish(self, outcome: Outcome) -> Result<Receipt, Unfinished> {
        match self.engine.finish(self.prepared, outcome) {
            Ok(receipt) => Ok(receipt),
            Err(rest) => Err(Unfinished(Box::new(Stage::Committing(self.charged, rest)))),
        }
    }
}

impl Unfinished {
    /// Runs the command to its end.
    ///
    /// # Errors
    /// Fails like [`execute`](super::execute).
    pub fn run<'a>(
        self,
        core: &'a dyn CommandExecutor,
        identity: &'a Identity,
    ) -> BoxFuture<'a, Result<Receipt, Problem>> {
        match *self.0 {
            Stage::Preparing(preparation) => Box::pin(async move {
                let (key, command) = complete(core, identity, preparation?).await?;
                submit(core, identity, key, command).await
            }),
            Stage::Committing(charged, rest) => Box::pin(charged.conclude(core, identity, rest)),
        }
    }
}

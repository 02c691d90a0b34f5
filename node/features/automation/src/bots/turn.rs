//! Runs one turn of a bot in a conversation.
//!
//! A turn reads the customer's new messages and gets a response from the bot's flow, AI agent or webhook. It then
//! submits the whole response to the state machine as one command.

use std::collections::BTreeMap;
use std::time::Duration;

use engine::executor::CommandExecutor;
use engine::service::records::Transaction;
use engine::{AppState, query};
use policy::language::chosen_language;
use policy::resources::{Bot, Flow, id_of};
use protocol::attribute::reserved::HANDOFF_REASON;
use routing::command::{Author, Command, Value as AttributeValue};
use routing::conversation::features::{BotState, RunningFlow};
use routing::conversation::turn::{BotActions, BotOutcome, MESSAGES_MAX, Turn};
use routing::event::{ConversationView, Entry, EntryKind, Phase};
use routing::ids::{AgentId, ConversationId, FileId, QueueId, Seq, TenantId};
use routing::rejection::Rejection;
use routing::settings::{Classification, Selector};
use runtime::clock::now_ms;
use runtime::error::EngineError;
use runtime::metrics;
use runtime::problem::Problem;

use super::notices::Notice;
use super::talk::{BotTurn, TurnTrust, message_text};
use super::{ai_agent, flow, webhook};

/// The maximum number of recent transcript entries that a bot or language model receives.
const RECENT_ENTRIES_MAX: usize = 60;

/// Returns the code of the conversation's language, or `en` if it is unknown.
pub(crate) fn language_of(attributes: &BTreeMap<String, AttributeValue>) -> &str {
    policy::language::language_of(attributes).unwrap_or("en")
}

/// Detects the language of `text` on the blocking pool, so that other conversations' messages do not wait for it.
pub(crate) async fn detect_language(text: &str) -> Option<&'static str> {
    let text = text.to_owned();
    runtime::task::spawn_blocking(move || nlu::language::detect(&text))
        .await
        .ok()?
}

/// Returns the language in which a bot answers a conversation that begins with `text`.
pub(super) async fn reply_language(text: &str, attributes: &BTreeMap<String, AttributeValue>) -> String {
    if let Some(chosen) = chosen_language(attributes) {
        return chosen.to_owned();
    }
    // The attribute can be more specific than the detected language, as `zh-Hant` is.
    let stated = language_of(attributes);
    detect_language(text)
        .await
        .filter(|code| stated.split('-').next() != Some(*code))
        .unwrap_or(stated)
        .to_owned()
}

/// Returns the most recent transcript entries up to `view.last_seq`, oldest first.
pub(crate) async fn recent(
    core: &dyn CommandExecutor,
    tenant: TenantId,
    view: &ConversationView,
) -> Result<Vec<Entry>, Problem> {
    let (mut all, mut after) = (Vec::new(), view.last_seq.saturating_sub(RECENT_ENTRIES_MAX as u64));
    while after < view.last_seq {
        let question = query::Entries {
            conversation: view.conversation,
            after,
            limit: (view.last_seq - after) as usize,
        };
        let page = core.query(tenant, question).await?;
        after = page.last().map_or(view.last_seq, |last| last.seq);
        all.extend(page);
    }
    Ok(all)
}

/// Returns the customer messages that the bot still has to answer, oldest first. Messages up to sequence number `read`,
/// or before the last reply to the customer, are skipped.
fn unanswered(entries: &[Entry], read: Seq) -> Vec<String> {
    // Media is downloaded after its message, which the bot may have answered already.
    let is_media = |file: &FileId| {
        let mut kinds = entries.iter().map(|entry| &entry.kind);
        kinds.any(|kind| matches!(kind, EntryKind::ChannelEvent(event) if event.files.contains(file)))
    };
    let new = entries
        .iter()
        .rev()
        .take_while(|entry| entry.seq > read)
        .filter(|entry| !matches!(&entry.kind, EntryKind::File { file, .. } if is_media(file)))
        .filter_map(message_text);
    let mut texts: Vec<_> = new.map_while(|(theirs, text)| theirs.then_some(text)).collect();
    texts.reverse();
    texts
}

/// Returns the bot's saved state for this conversation. Returns `None` if there is no saved state, or if another agent
/// has handled the conversation since it was saved.
fn resumed_state(view: &ConversationView, bot: AgentId, entries: &[Entry]) -> Option<BotState> {
    let saved = view.features.bot.as_ref()?;
    let by_another = |entry: &Entry| entry.seq > saved.read && entry.kind.new_owner().is_some_and(|agent| agent != bot);
    (saved.bot == bot && !entries.iter().any(by_another)).then(|| saved.clone())
}

/// Performs the bot's next action in a conversation: accepting the offer, replying or finishing wrap-up.
///
/// If a delay is returned, the caller should call this function again after that delay, even if the conversation has
/// not changed. An error indicates a cluster failure, and the caller should retry.
pub(super) async fn serve(
    state: &AppState,
    tenant: TenantId,
    agent: AgentId,
    conversation: ConversationId,
) -> Result<Option<Duration>, Problem> {
    let core = &*state.backend;
    let Some(view) = state.query(tenant, query::Conversation(conversation)).await? else {
        return Err(Problem::no_such_conversation());
    };
    let (epoch, is_its) = (view.epoch, view.agent == Some(agent));
    let command = match view.phase {
        Phase::Assigned | Phase::Paused if is_its => return answer(state, tenant, agent, &view).await,
        Phase::Offered => Command::AcceptOffer {
            conversation,
            agent,
            epoch,
        },
        Phase::WrapUp if is_its => Command::FinishWrapUp {
            conversation,
            agent,
            epoch,
            disposition: None,
        },
        _ => return Ok(None),
    };
    core.command(tenant, None, command).await?;
    Ok(Some(Duration::ZERO))
}

async fn answer(
    state: &AppState,
    tenant: TenantId,
    agent: AgentId,
    view: &ConversationView,
) -> Result<Option<Duration>, Problem> {
    let name = state.backend.agent_name(tenant, agent).unwrap_or_default();
    let bot: Bot = state.resource(tenant, &name).await?.ok_or_else(Problem::internal)?;
    let entries = recent(&*state.backend, tenant, view).await?;
    let progress = resumed_state(view, agent, &entries);
    let texts = unanswered(&entries, progress.as_ref().map_or(0, |progress| progress.read));
    let waits = progress.is_some() && texts.is_empty();
    let is_farewell = progress.is_none() && only_thanks(agent, &entries, &texts);
    let mut progress = match progress {
        Some(progress) => progress,
        None => BotState {
            bot: agent,
            read: 0,
            language: reply_language(&texts.join("\n"), &view.attributes).await,
            flow: None,
        },
    };
    // The customer can change the language during the dialog.
    if let Some(chosen) = chosen_language(&view.attributes) {
        chosen.clone_into(&mut progress.language);
    }
    let records_trust = state.records(tenant).supports_transactions().await?;
    let mut talk = BotTurn {
        tenant,
        channel: view.channel.0.clone(),
        language: progress.language.clone(),
        people: bot.handoff_queue.or(view.queue).ok_or_else(Problem::internal)?,
        messages: texts,
        attributes: (*view.attributes).clone(),
        trust: TurnTrust::new(view.features.automated_attributes.clone(), records_trust),
        moves: BotActions::default(),
        skipped: Default::default(),
        vote: None,
    };
    let mut failed = None;
    if waits {
        let due_ms = entries.last().map_or(view.started_at_ms, |last| last.at_ms) + bot.close_after_ms;
        if let Some(left_ms) = due_ms.checked_sub(now_ms()) {
            return Ok(Some(Duration::from_millis(left_ms)));
        }
        talk.moves.then = BotOutcome::Close { resolved: false };
    } else if view.selectors.contains(&Selector::not_a_bot()) {
        // A reservation for the bot overrides the selector that **Talk to a person** adds.
        talk.hand_off_on_request();
    } else if is_farewell {
        talk.moves.then = BotOutcome::Close { resolved: true };
    } else if progress.flow.is_some() || bot.flow.is_some() {
        failed = follow(state, &bot, view, &mut progress, &mut talk).await?.err();
    } else if let Some(name) = &bot.ai_agent {
        failed = ai_agent::take_turn(state, name, view, &entries, &mut talk).await?.err();
    } else if talk.requests_human() {
        talk.hand_off_on_request();
    } else {
        failed = webhook::request_turn(state, &bot, (view, &entries), &mut talk)
            .await?
            .err();
    }
    if let Some(why) = &failed {
        talk.hand_off_with_error(why);
    }
    if !bot.queues.is_empty() {
        announce_closed_queue(state, view, &mut talk).await?;
    }
    talk.note_skipped();
    progress.read = view.last_seq;
    talk.moves.state = Some(progress);
    propose(state, (agent, view), talk, failed.is_some()).await?;
    Ok(Some(Duration::ZERO))
}

/// Returns whether `messages` only thank `bot` for its last message. Such a reply reopens a closed conversation, but must
/// not start the dialog again.
fn only_thanks(bot: AgentId, entries: &[Entry], messages: &[String]) -> bool {
    let last_author = entries.iter().rev().find_map(|entry| match &entry.kind {
        EntryKind::Message {
            author: Author::Agent { agent, .. },
            ..
        } => Some(Some(*agent)),
        EntryKind::Moved { .. } => Some(None),
        _ => None,
    });
    last_author == Some(Some(bot)) && nlu::reply::is_thanks(&messages.join("\n"))
}

/// Returns what the conversation would find if it were handed off to `queue`.
async fn human_availability(
    state: &AppState,
    tenant: TenantId,
    view: &ConversationView,
    queue: QueueId,
) -> Result<query::QueueAvailability, Problem> {
    // The bot may be a member of the same queue, and must not count as its staff.
    let question = query::Availability {
        channel: view.channel.clone(),
        classification: Box::new(Classification {
            queues: vec![queue],
            required: view.required.clone(),
            selectors: view.selectors.iter().cloned().chain([Selector::not_a_bot()]).collect(),
            ..Classification::default()
        }),
    };
    state.query(tenant, question).await
}

/// If the turn hands off to a closed queue, adds the offline message that the customer would have received without the bot.
async fn announce_closed_queue(state: &AppState, view: &ConversationView, talk: &mut BotTurn) -> Result<(), Problem> {
    let BotOutcome::Handoff { queue, .. } = talk.moves.then else {
        return Ok(());
    };
    // A deleted queue is reported when the turn is proposed.
    let prospect = match human_availability(state, talk.tenant, view, queue).await {
        Err(problem) if problem.code == "unknown_queue" => return Ok(()),
        result => result?.prospect,
    };
    if !prospect.open && talk.moves.messages.len() < MESSAGES_MAX {
        match prospect.text.filter(|text| !text.is_empty()) {
            Some(text) => {
                let text = state.translations(talk.tenant).await?.translate(&text, &talk.language);
                talk.say(&text, &[]);
            }
            None => talk.say_notice(Notice::Closed),
        }
    }
    Ok(())
}

/// Runs one turn of the bot's flow and updates `progress`. The outer `Result` reports a cluster failure, and the inner
/// `Result` reports an error in the flow itself.
async fn follow(
    state: &AppState,
    bot: &Bot,
    view: &ConversationView,
    progress: &mut BotState,
    talk: &mut BotTurn,
) -> Result<Result<(), String>, Problem> {
    let (name, version, at) = match progress.flow.take() {
        Some(running) => (running.name, Some(running.version), Some(running.state)),
        None => (bot.flow.clone().unwrap_or_default(), None, None),
    };
    let resource = id_of::<Flow>(&name);
    let found = state
        .query(talk.tenant, query::Resource { id: resource, version })
        .await?;
    let people = human_availability(state, talk.tenant, view, talk.people).await?;
    let read = found.and_then(|one| Some((one.version, serde_json::from_str::<Flow>(one.body.as_deref()?).ok()?)));
    let Some((version, flow)) = read else {
        return Ok(Err(format!("the flow `{name}` no longer exists or is invalid")));
    };
    // A closed queue may redirect new conversations to another queue that is open.
    let open = people.prospect.open && people.prospect.queue.is_none_or(|queue| queue == talk.people);
    let environment = flow::Environment {
        open,
        staffed: open && people.staffed,
        timeout: Duration::from_millis(bot.timeout_ms),
    };
    let outcome = flow::run(state, &flow, environment, at, talk).await?;
    Ok(outcome
        .state
        .map(|state| progress.flow = Some(RunningFlow { name, version, state })))
}

async fn propose(
    state: &AppState,
    (agent, view): (AgentId, &ConversationView),
    mut talk: BotTurn,
    failed: bool,
) -> Result<(), Problem> {
    let (tenant, conversation) = (talk.tenant, view.conversation);
    let command = |after, attributes, moves| {
        let owner = Some((agent, view.epoch, moves));
        let turn = Turn {
            conversation,
            after,
            attributes,
            tags: Default::default(),
            priority: None,
            owner,
        };
        Command::ApplyTurn(Box::new(turn))
    };
    let take = |command| state.backend.command(tenant, None, command);
    let mut outcome = match talk.moves.then {
        _ if failed => "failed",
        BotOutcome::Wait => "answered",
        BotOutcome::Handoff { .. } => "handoff",
        BotOutcome::Close { .. } => "closed",
    };
    talk.moves.rating = talk.moves.rating.filter(|_| view.rating.is_none());
    let names = view.attributes.keys().chain(talk.attributes.keys());
    let changed = names.filter(|name| view.attributes.get(*name) != talk.attributes.get(*name));
    // A stated trust must not attach to a value that a rule wrote during the turn.
    let changes = changed
        .chain(talk.trust.stated.keys().filter(|_| talk.trust.is_recorded))
        .map(|name| (name.clone(), talk.attributes.get(name).cloned()))
        .collect();
    // A failed turn skips the check for new messages. Otherwise a customer who keeps writing would delay their own
    // handoff.
    let after = (!failed).then_some(view.last_seq);
    let mut whole = command(after, changes, std::mem::take(&mut talk.moves));
    if talk.trust.is_recorded && !talk.trust.stated.is_empty() {
        let mut transaction = Transaction::with_command(whole);
        for (name, trust) in &talk.trust.stated {
            transaction.state_trust(name, *trust);
        }
        whole = state.records(tenant).prepare(transaction).await?;
    }
    match take(whole).await {
        // New messages arrived in the meantime. The next turn answers all of them together.
        Err(EngineError::Rejected(Rejection::StaleVersion { .. })) => return Ok(()),
        Err(EngineError::Rejected(why)) => {
            talk.hand_off_with_error(&format!("the bot's response was rejected: {why}"));
            let reason = BTreeMap::from([(HANDOFF_REASON.to_owned(), talk.attributes.remove(HANDOFF_REASON))]);
            match take(command(None, reason, talk.moves.clone())).await {
                // The conversation may have no room for another attribute or message.
                Err(EngineError::Rejected(_)) => {
                    talk.moves.messages.clear();
                    take(command(None, BTreeMap::new(), talk.moves)).await?
                }
                taken => taken?,
            };
            outcome = "failed";
        }
        taken => _ = taken?,
    }
    metrics::bot_turn(outcome);
    if outcome == "failed" {
        tracing::warn!(%tenant, %agent, %conversation, "bot turn failed and was handed off; see the note in the conversation");
    }
    match talk.vote {
        Some((article, helped)) => knowledge::votes::vote(state, tenant, &article, helped).await,
        None => Ok(()),
    }
}

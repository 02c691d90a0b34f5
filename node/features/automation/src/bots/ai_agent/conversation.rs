//! Runs an AI agent in a real conversation: settles its last action, responds, stores the trace and fills in the turn.

use engine::measures::HandoffReason;
use engine::{AppState, interactive, query};
use knowledge::article_url;
use policy::language::folded;
use policy::resources::{AiAgent, AiOutcome, AiToolApproval};
use protocol::attribute::reserved::{AI_AGENT, UNANSWERED};
use protocol::frames::Text;
use routing::command::{Body, Principal};
use routing::conversation::turn::BotOutcome;
use routing::event::{ConversationView, Entry, Phase};
use routing::ids::{AgentId, ConversationId, TenantId};
use runtime::clock::now_ms;
use runtime::problem::Problem;
use text::markdown;

use super::actions::Actions;
use super::budget::AiUsage;
use super::identity::VerifiedContact;
use super::prompt::AiMessage;
use super::reasoning::{Situation, respond};
use super::summary::{action_line, handoff_note};
use super::texts::Phrase;
use super::tools::versioned;
use super::trace::{AiAction, AiCallStatus, AiHandoff, AiTrace, AiTurn, TraceStore, redactions};
use crate::bots::talk::{BotTurn, attribute, message_text};

/// How long a customer can confirm an action.
const CONFIRMATION_TTL_MS: u64 = 86_400_000;

/// Adds the response of the `ai_agent` called `name` to `output`. The outer `Result` reports a cluster failure, and the
/// inner one that the AI agent cannot run at all.
pub(crate) async fn take_turn(
    state: &AppState,
    name: &str,
    view: &ConversationView,
    entries: &[Entry],
    output: &mut BotTurn,
) -> Result<Result<(), String>, Problem> {
    match Box::pin(run(state, name, view, entries, output)).await {
        // A retry would fail in the same way, and call the model each time.
        Err(problem) if matches!(problem.code, "invalid_value" | "too_large" | "quota_exceeded") => {
            Ok(Err(problem.detail))
        }
        result => result.map(Ok),
    }
}

async fn run(
    state: &AppState,
    name: &str,
    view: &ConversationView,
    entries: &[Entry],
    output: &mut BotTurn,
) -> Result<(), Problem> {
    let tenant = output.tenant;
    let found = versioned::<AiAgent>(state, tenant, name).await?;
    let (version, mut agent) =
        found.ok_or_else(|| Problem::unprocessable("invalid_value", format!("the AI agent `{name}` was not found")))?;
    let translations = state.translations(tenant).await?;
    translations.fill_for(&mut agent.greeting, &output.language);
    translations.fill_for(&mut agent.handoff_message, &output.language);
    let actions = Actions { state, tenant, view };
    let store = actions.store();
    let mut earlier = store.load().await?;
    mark_discarded(&mut earlier, entries);
    let decided = settle(&actions, &mut earlier, entries, &output.language).await?;

    let contact = VerifiedContact::of(state, tenant, view).await?;
    let left_today = AiUsage::read(state, tenant, name)
        .await?
        .left(agent.tokens_per_day, contact.is_identified());
    let used: u64 = earlier.turns.iter().map(|turn| turn.tokens).sum();
    let situation = Situation {
        agent: &agent,
        contact: &contact,
        language: &output.language,
        history: history(entries),
        messages: &output.messages,
        earlier: &earlier,
        decided: decided.as_ref(),
        tokens_left: left_today.min(agent.tokens_per_conversation.saturating_sub(used)),
    };
    let (mut turn, proposed) = respond(state, tenant, situation).await?;
    (turn.seq, turn.version) = (view.last_seq, version);

    let redactions = redactions(state, tenant, view).await?;
    // The trace is stored first, so that no reply is ever without one.
    let note = store
        .update(|trace| {
            mark_discarded(trace, entries);
            trace.redact(&redactions);
            trace.expire_pending_actions();
            trace.actions.extend(proposed.clone());
            trace.turns.push(turn.clone());
            Ok(turn.handoff.as_ref().map(|handoff| handoff_note(handoff, trace)))
        })
        .await?;
    if proposed.iter().any(|action| action.approval == AiToolApproval::Agent) {
        actions.notify_approvers(false).await;
    }
    if let Err(problem) = AiUsage::add(state, tenant, name, turn.tokens, contact.is_identified()).await {
        // Repeating the turn would only use more tokens.
        tracing::warn!(%tenant, code = problem.code, tokens = turn.tokens, "failed to count an AI agent's tokens");
    }
    let started = decided.as_ref().filter(|action| action.started_seq.is_some());
    let note = note.or_else(|| Some(format!("Confirmed by the customer. {}", action_line(started?))));
    output.moves.note = note.map(|note| Text::plain(&note).into());
    output.attributes.insert(AI_AGENT.to_owned(), attribute(name));
    reply(state, &turn, output).await
}

fn history(entries: &[Entry]) -> Vec<AiMessage> {
    let messages = entries.iter().filter_map(message_text);
    messages
        .map(|(from_customer, text)| AiMessage { from_customer, text })
        .collect()
}

/// Marks the last turn if its reply is not in the transcript.
fn mark_discarded(trace: &mut AiTrace, entries: &[Entry]) {
    if let Some(last) = trace.turns.last_mut()
        && entries.first().is_some_and(|first| first.seq <= last.seq)
    {
        let next = entries
            .iter()
            .filter(|entry| entry.seq > last.seq)
            .find_map(message_text);
        last.discarded = next.is_none_or(|(from_customer, _)| from_customer);
    }
}

/// Runs, declines or recovers the last action. Returns it if the customer has yet to learn its outcome.
async fn settle(
    actions: &Actions<'_>,
    trace: &mut AiTrace,
    entries: &[Entry],
    language: &str,
) -> Result<Option<AiAction>, Problem> {
    let answered_seq = trace.sent_turns().next_back().map(|turn| turn.seq);
    let is_unsent = trace.turns.last().is_some_and(|turn| turn.discarded);
    let Some(action) = trace
        .actions
        .last_mut()
        .filter(|action| action.approval == AiToolApproval::Customer)
    else {
        return Ok(None);
    };
    match action.call.status {
        // The last turn proposed it. If that was never sent, a yes answers an earlier question with the same wording.
        AiCallStatus::Pending if is_unsent => return Ok(None),
        AiCallStatus::Pending => match customer_decision(action, entries, language) {
            Some(is_agreed) => actions.decide(action, is_agreed).await?,
            None => return Ok(None),
        },
        AiCallStatus::Running => actions.recover(action).await?,
        _ if action.started_seq > answered_seq => {}
        _ => return Ok(None),
    }
    Ok(Some(action.clone()))
}

/// Returns the customer's answer to the action's question. It involves neither the model nor similarity: the question
/// must be the last thing that the customer was sent, and every message since must be the same plain yes or no.
fn customer_decision(action: &AiAction, entries: &[Entry], language: &str) -> Option<bool> {
    let asked = entries
        .iter()
        .rposition(|entry| matches!(message_text(entry), Some((false, _))))?;
    if message_text(&entries[asked])?.1 != action.description || now_ms() > action.updated_at_ms + CONFIRMATION_TTL_MS {
        return None;
    }
    let mut decisions = entries.iter().enumerate().skip(asked + 1).filter_map(|(index, entry)| {
        let text = message_text(entry)?.1;
        let is = |phrase: Phrase| folded(text.trim()) == folded(&phrase.text(language));
        Some(match interactive::answer_in(entry, &entries[..index]) {
            Some(answer) if answer.to != entries[asked].seq => None,
            _ if is(Phrase::Yes) => Some(true),
            _ if is(Phrase::No) => Some(false),
            _ => nlu::reply::confirmation(&text).filter(|is_yes| *is_yes),
        })
    });
    let first = decisions.next()??;
    decisions.all(|other| other == Some(first)).then_some(first)
}

async fn reply(state: &AppState, turn: &AiTurn, output: &mut BotTurn) -> Result<(), Problem> {
    let language = output.language.clone();
    let mut sources = Vec::new();
    for article in &turn.citations {
        let title = markdown::escape(&article.title);
        let url = article_url(state, output.tenant, &article.name, &article.language).await?;
        sources.push(url.map(|url| format!("[{title}](<{url}>)")).unwrap_or(title));
    }
    if !sources.is_empty() {
        // Escaping keeps the model from writing images and disguised links.
        let text = format!(
            "{}\n\n{}: {}",
            markdown::escape(&turn.reply),
            Phrase::Source.text(&language),
            sources.join(", ")
        );
        output.moves.messages.push(Body {
            media_type: markdown::MEDIA_TYPE.to_owned(),
            text,
        });
    } else if turn.outcome == AiOutcome::Action && turn.handoff.is_none() {
        output.say(
            &turn.reply,
            &[Phrase::Yes, Phrase::No].map(|phrase| phrase.text(&language)),
        );
    } else {
        output.say(&turn.reply, &[]);
    }
    if let Some(handoff) = &turn.handoff {
        if matches!(handoff.reason, HandoffReason::NoAnswer) && !turn.question.is_empty() {
            output
                .attributes
                .insert(UNANSWERED.to_owned(), attribute(&turn.question));
        }
        output.hand_off(handoff.reason);
    } else if turn.outcome == AiOutcome::Resolved {
        output.moves.then = BotOutcome::Close { resolved: true };
    }
    Ok(())
}

/// Leaves a summary if a conversation left an AI agent without a turn, as after the button **Talk to a person**.
pub(crate) async fn release(
    state: &AppState,
    tenant: TenantId,
    bot: AgentId,
    conversation: ConversationId,
) -> Result<(), Problem> {
    let store = TraceStore::new(state.records(tenant), conversation);
    if store
        .load()
        .await?
        .turns
        .last()
        .is_none_or(|turn| turn.handoff.is_some())
    {
        return Ok(());
    }
    let view = state.query(tenant, query::Conversation(conversation)).await?;
    let Some(view) = view.filter(|view| view.phase != Phase::Closed) else {
        return Ok(());
    };
    let redactions = redactions(state, tenant, &view).await?;
    let handoff = AiHandoff {
        reason: HandoffReason::TakenOver,
        detail: "the customer asked for a person, or a person took over".to_owned(),
        summary: None,
    };
    let note = store
        .update(|trace| {
            trace.redact(&redactions);
            trace.expire_pending_actions();
            if let Some(last) = trace.turns.last_mut() {
                last.handoff = Some(handoff.clone());
            }
            Ok(handoff_note(&handoff, trace))
        })
        .await?;
    Actions {
        state,
        tenant,
        view: &view,
    }
    .note(Principal::Agent(bot), &note)
    .await
}

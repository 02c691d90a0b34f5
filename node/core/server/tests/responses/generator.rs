//! Generates a ledger from a seed.

use routing::util::random::SplitMix64;

use crate::ledger::{Action, Channel, Content, HOUR_MS, MINUTE_MS, Queue, START_MS, Sender, Staff, Step};
use crate::model::{Conversation, Model, Status};

/// The number of actions in a ledger. They take about eight hours.
const ACTIONS: usize = 120;
/// The number of attempts to answer a survey after the last action.
const SURVEY_ANSWERS: usize = 10;

fn pick<T: Copy>(random: &mut SplitMix64, choices: &[T]) -> T {
    choices[random.below(choices.len() as u64) as usize]
}

pub(crate) fn generate(seed: u64) -> Vec<Step> {
    let random = &mut SplitMix64::new(seed);
    let (mut model, mut ledger, mut at_ms) = (Model::default(), Vec::<Step>::new(), START_MS);
    for _ in 0..ACTIONS {
        let pause_max_ms = match random.below(20) {
            0 => 90 * MINUTE_MS,
            1..=5 => 10 * MINUTE_MS,
            _ => MINUTE_MS,
        };
        at_ms += 1 + random.below(pause_max_ms);
        model.advance(at_ms);
        let (conversation, action) = choose(random, &model, ledger.last().map(|step| step.conversation));
        ledger.push(take_step(&mut model, at_ms, conversation, action));
    }
    // Surveys are answered and ratings excluded late, when most of the KPIs that they correct have left the state.
    for _ in 0..SURVEY_ANSWERS {
        let conversation = random.below(model.conversations.len() as u64) as usize;
        let rated = model.conversations[conversation].last_assignee;
        let answer = Action::AnswerSurvey(rated, 1 + random.below(5) as u8);
        let (exclude, include) = (Action::SetRatingExcluded(true), Action::SetRatingExcluded(false));
        let actions = match random.below(8) {
            0 => vec![answer, exclude],
            1 => vec![answer, exclude, include],
            2 => vec![exclude, answer],
            3 => vec![exclude, answer, include],
            _ => vec![answer],
        };
        for action in actions {
            at_ms += 1 + random.below(MINUTE_MS);
            model.advance(at_ms);
            if is_allowed(&model, conversation, action) {
                ledger.push(take_step(&mut model, at_ms, conversation, action));
            }
        }
    }
    // Every snooze and wrap-up ends within this time.
    ledger.push(Step {
        at_ms: at_ms + HOUR_MS,
        conversation: 0,
        action: Action::Idle,
    });
    ledger
}

/// Applies an action to the model, and returns it as a step of the ledger.
fn take_step(model: &mut Model, at_ms: u64, conversation: usize, action: Action) -> Step {
    let step = Step {
        at_ms,
        conversation,
        action,
    };
    model.apply(step);
    step
}

/// Returns a conversation and an action. Half of the actions continue the `previous` conversation, so that quick sequences
/// such as an undo are common.
fn choose(random: &mut SplitMix64, model: &Model, previous: Option<usize>) -> (usize, Action) {
    let count = model.conversations.len();
    while let Some(previous) = previous.filter(|_| random.below(9) > 0) {
        let any = random.below(count as u64) as usize;
        let number = pick(random, &[previous, any]);
        let mut choices = Vec::new();
        for (weight, action) in candidates(random, &model.conversations[number], count) {
            if is_allowed(model, number, action) {
                choices.extend(std::iter::repeat_n(action, weight));
            }
        }
        if !choices.is_empty() {
            return (number, pick(random, &choices));
        }
    }
    let queue = pick(random, &[Queue::Support, Queue::Support, Queue::Sales]);
    let start = match random.below(12) {
        0 => Action::StartOutbound(Sender::ApiKey, queue),
        1 | 2 => Action::StartOutbound(Sender::Staff(pick(random, &[Staff::Aiko, Staff::Sue])), queue),
        3..=6 => Action::Start {
            channel: Channel::Email,
            queue,
            has_message: true,
        },
        other => Action::Start {
            channel: Channel::Chat,
            queue,
            has_message: other > 7,
        },
    };
    (count, start)
}

/// Returns one action of each kind, with its weight.
fn candidates(random: &mut SplitMix64, conversation: &Conversation, count: usize) -> Vec<(usize, Action)> {
    let content = pick(random, &[Content::Text, Content::Text, Content::File]);
    let queue = pick(random, &[Queue::Support, Queue::Sales]);
    let assignee = conversation.assignee.map(Sender::Staff);
    let mut actions = vec![
        (12, Action::Post(Sender::Customer, content)),
        (3, Action::Post(Sender::Staff(Staff::Sue), content)),
        (2, Action::Post(Sender::ApiKey, content)),
        (2, Action::Post(Sender::Staff(Staff::Sue), Content::Note)),
        (
            if assignee.is_some() { 3 } else { 16 },
            Action::Assign(pick(random, &[Staff::Aiko, Staff::Bert])),
        ),
        (14, Action::Assign(Staff::Robo)),
        (10, Action::Transfer(queue)),
        (6, Action::RequestHuman),
        (4, Action::Move(queue)),
        (4, Action::SetPriority(pick(random, &[3, 9, 9]))),
        (7, Action::SetPending),
        (
            4,
            Action::Snooze {
                minutes: 1 + random.below(30),
            },
        ),
        (6, Action::Wake),
        (6, Action::Resolve),
        (3, Action::Close),
        (3, Action::Leave),
        (10, Action::Reopen),
        (5, Action::MergeInto(random.below(count as u64) as usize)),
        (10, Action::Rate(1 + random.below(5) as u8)),
    ];
    actions.extend(assignee.map(|sender| (20, Action::Post(sender, content))));
    actions
}

/// Returns whether the node accepts an action, and the documentation defines its effect.
fn is_allowed(model: &Model, number: usize, action: Action) -> bool {
    let it = &model.conversations[number];
    let (is_open, is_resolved) = (it.status == Status::Open, it.status == Status::Resolved);
    let is_active = is_open || it.status == Status::Pending;
    let (is_assigned, is_with_bot) = (it.assignee.is_some(), it.is_with_bot());
    let may_end = is_active && (!is_with_bot || it.has_bot_reply);
    match action {
        Action::Reopen => is_resolved,
        _ if it.is_merged => false,
        Action::Post(Sender::Customer, _) | Action::Post(_, Content::Note) => true,
        Action::Post(..) => is_active,
        Action::Assign(Staff::Robo) => is_open && !is_assigned && it.is_waiting(),
        Action::Assign(person) => is_open && it.assignee != Some(person),
        Action::Transfer(queue) => is_open && is_assigned && it.has_customer && (is_with_bot || queue != it.queue),
        Action::RequestHuman => is_open && is_with_bot,
        Action::Move(queue) => is_open && !is_assigned && it.has_customer && queue != it.queue,
        Action::SetPriority(_) => !is_resolved,
        Action::SetPending => is_open && is_assigned && !is_with_bot,
        Action::Snooze { .. } => is_open && !is_with_bot && (is_assigned || it.is_waiting()),
        Action::Wake => !is_open && !is_resolved,
        Action::Resolve => is_active && !is_with_bot,
        Action::Close => may_end && is_assigned,
        Action::Leave => may_end,
        Action::MergeInto(target) => target != number && may_merge(it, &model.conversations[target]),
        Action::Rate(_) => is_resolved && it.may_rate,
        Action::AnswerSurvey(rated, _) => is_resolved && rated.is_some(),
        Action::SetRatingExcluded(_) => is_resolved && it.last_assignee.is_some(),
        Action::Start { .. } | Action::StartOutbound(..) | Action::Idle => false,
    }
}

fn may_merge(source: &Conversation, target: &Conversation) -> bool {
    if target.is_merged || source.is_with_bot() || (target.is_with_bot() && !source.is_owed()) {
        return false;
    }
    match source.status {
        Status::Resolved => true,
        _ if source.is_owed() => true,
        _ => source.assignee.is_some() && target.status != Status::Resolved,
    }
}

//! Marks the quoted history at the end of a reply, so that it can be folded.
//!
//! Showing a quote costs a little space, but hiding an answer misleads the agent. In doubt, nothing is marked.

use std::collections::HashSet;
use std::ops::Range;

use super::dom::Event;
use super::text::Line;
use crate::phrases::Phrases;

/// The attribute on the outermost elements of quoted history.
pub(super) const QUOTE_ATTRIBUTE: &str = "data-quote";

const FROM_LABELS: Phrases =
    Phrases("from|von|de|da|van|från|fra|od|lähettäjä|kimden|от|差出人|送信者|发件人|寄件者|보낸 사람");
const SUBJECT_LABELS: Phrases = Phrases(
    "subject|betreff|objet|asunto|assunto|oggetto|onderwerp|ämne|emne|temat|předmět|aihe|konu|\
    тема|件名|主题|主旨|제목",
);
const DATE_LABELS: Phrases = Phrases("date|sent|gesendet");
const ATTRIBUTIONS: Phrases = Phrases(
    "wrote|schrieb|écrit|escribió|escreveu|scritto|schreef|skrev|napisał|писал|пишет|写道|작성|\
    書きました|のメール|@",
);
const FORWARD_MARKERS: Phrases = Phrases(
    "forwarded message|weitergeleitete|message transféré|message réexpédié|mensaje reenviado|\
    mensagem encaminhada|messaggio inoltrato|doorgestuurd bericht|пересылаемое|転送|转发",
);
const INLINE_ANSWER_HINTS: Phrases = Phrases(
    "inline|in-line|in line|below|in red|in blue|in green|in bold|in caps|unten|im text|\
    in rot|ci-dessous|en rouge|abajo|en rojo|abaixo|hieronder|インライン|赤字|青字|朱書|文中|下記に回答|以下に回答",
);
/// The colors of Outlook's palette in which people answer inside a quote.
const ANSWER_COLORS: Phrases = Phrases(
    "color:red|color:#ff0000|color:#c00000|color:#00b050|color:#0070c0|color:rgb(255, 0, 0)|\
    color:rgb(200, 38, 19)",
);
/// The maximum length of a line that introduces a quote.
const INTRODUCTION_MAX_BYTES: usize = 400;

/// What the subject says about an email.
#[derive(Clone, Copy, PartialEq)]
pub(crate) enum Purpose {
    Reply,
    Forward,
    Unknown,
}

pub(super) fn mark(events: &[Event<'_>], lines: &[Line], purpose: Purpose) {
    let Some(history) = find_history(events, lines, purpose) else {
        return;
    };
    let end = lines.get(history.end).map_or(events.len(), |line| line.first_event);
    let events = events
        .get(lines[history.start - 1].last_event + 1..end)
        .unwrap_or_default();
    // A node is hidden only if it lies wholly between the visible lines.
    let (mut entered, mut contained) = (HashSet::new(), Vec::new());
    for event in events {
        match event {
            Event::Enter(node) => _ = entered.insert(node.id),
            Event::Leave(node) if entered.contains(&node.id) => contained.push(node),
            Event::Leave(_) => {}
        }
    }
    let hidden: HashSet<_> = contained.iter().map(|node| node.id).collect();
    contained.retain(|node| node.parent().is_some_and(|parent| !hidden.contains(&parent.id)));
    for node in contained {
        if node.is_nonempty_text() {
            let wrapper = node.tree.new_element("span");
            wrapper.set_attr(QUOTE_ATTRIBUTE, "");
            node.wrap_node(&wrapper);
        } else {
            node.set_attr(QUOTE_ATTRIBUTE, "");
        }
    }
}

/// Returns the lines to fold. At least one line of the sender's own text precedes them.
fn find_history(events: &[Event<'_>], lines: &[Line], purpose: Purpose) -> Option<Range<usize>> {
    let history = match purpose {
        Purpose::Forward => return None,
        // Forwards and contact forms have the same block of headers as Outlook's replies.
        Purpose::Reply => after_header_block(lines).or_else(|| trailing_quote(lines))?,
        Purpose::Unknown => trailing_quote(lines)?,
    };
    let own_lines = || lines[..history.start].iter().filter(|line| line.scope.quote_depth == 0);
    let is_forward = own_lines().chain(lines[history.clone()].iter().take(2)).any(|line| {
        (line.text.starts_with('-') || line.text.ends_with([':', '：'])) && mentions(&line.text, FORWARD_MARKERS)
    });
    let has_own_text = own_lines().any(|line| !line.scope.is_signature && !line.text.trim().is_empty());
    // Outlook and Yahoo do not interrupt a quote for an answer, so only the wording or a color gives one away.
    let has_answers = own_lines().any(|line| mentions(&line.text, INLINE_ANSWER_HINTS))
        || events[lines[history.start].first_event..].iter().any(|event| {
            matches!(event, Event::Enter(node) if node.attr("style").is_some_and(|style| mentions(&style, ANSWER_COLORS)))
        });
    (has_own_text && !is_forward && !has_answers).then_some(history)
}

/// Finds history in Outlook's style: `From:` and `Subject:` lines, and then the earlier email without any markup.
fn after_header_block(lines: &[Line]) -> Option<Range<usize>> {
    let has_label = |line: &Line, labels: Phrases| {
        let label = line
            .text
            .split_once([':', '：'])
            .map(|(label, _)| label.trim().to_lowercase());
        label.is_some_and(|label| labels.includes(&label))
    };
    let start = (0..lines.len()).find(|&at| {
        lines[at].scope.quote_depth == 0
            && (has_label(&lines[at], FROM_LABELS) || has_label(&lines[at], DATE_LABELS))
            && [FROM_LABELS, SUBJECT_LABELS].into_iter().all(|labels| {
                let rest = lines[at + 1..]
                    .iter()
                    .take(6)
                    .take_while(|line| !line.follows_blank_line && line.text.contains([':', '：']));
                [&lines[at]].into_iter().chain(rest).any(|line| has_label(line, labels))
            })
    })?;
    // If the earlier email is in a quote after all, text that follows the quote is an answer.
    let rest = lines[start..]
        .iter()
        .skip_while(|line| line.scope.quote_depth == 0 && line.text.contains([':', '：']));
    let mut is_quoted = rest.map(|line| line.scope.quote_depth > 0);
    if is_quoted.next() == Some(true) && !is_quoted.all(|is_quoted| is_quoted) {
        return None;
    }
    let has_rule = lines[..start]
        .last()
        .is_some_and(|line| line.text.starts_with("---") || line.text.starts_with("___"));
    Some(start - usize::from(has_rule)..lines.len())
}

/// Finds a quote that only a signature follows, and its "On Monday, Ann wrote:" line.
fn trailing_quote(lines: &[Line]) -> Option<Range<usize>> {
    let end = lines.iter().rposition(|line| line.scope.quote_depth > 0)? + 1;
    let before = lines[..end].iter().rposition(|line| line.scope.quote_depth == 0)?;
    let is_last = lines
        .get(end)
        .is_none_or(|line| line.scope.is_signature || line.text.trim() == "--");
    let introduction = lines[before].text.trim_end();
    let is_attribution = introduction.len() <= INTRODUCTION_MAX_BYTES
        && introduction.ends_with([':', '：'])
        && introduction.contains(char::is_numeric)
        && mentions(introduction, ATTRIBUTIONS);
    let is_history = is_attribution || lines[before + 1..end].iter().all(|line| line.scope.is_citation);
    (is_last && is_history).then_some(before + usize::from(!is_attribution)..end)
}

fn mentions(text: &str, phrases: Phrases) -> bool {
    phrases.occur_in(&text.to_lowercase())
}

//! Queries and changes in the form that both engines execute.

use routing::ids::{ConversationId, CustomerId, Millis};

use crate::document::Change;
use crate::error::SearchError;
use crate::query::{Direction, Filter, LIMIT_MAX, Page, Query, SortKey, TimeField};
use crate::record::{Column, Keyword, Kind, NUMBER_MAX, Record};
use crate::text::Clause;

/// The maximum number of tokens in a query. It keeps a query below OpenSearch's default limit of 1,024 clauses.
const TOKENS_MAX: usize = 200;

/// The largest timestamp in a conversation's ID.
const ID_TIME_MAX: Millis = (1 << 48) - 1;

/// The relevance of a clause that matches in the title.
const TITLE_POINTS: u64 = 4;
/// The relevance of all words occurring together, in the typed order.
const ORDER_POINTS: u64 = 3;
/// The relevance of a word that matches without inflection.
const EXACT_POINTS: u64 = 1;

/// A field of tokens.
#[derive(Clone, Copy, Debug)]
pub(crate) enum TextField {
    Title,
    Text,
}

impl TextField {
    pub(crate) fn name(self) -> &'static str {
        match self {
            Self::Title => "title",
            Self::Text => "text",
        }
    }
}

/// A condition on a [`Record`].
#[derive(Clone, Debug)]
pub(crate) enum Condition {
    And(Vec<Condition>),
    Or(Vec<Condition>),
    Not(Box<Condition>),
    /// Matches any of the keywords.
    Keywords(Vec<String>),
    /// Matches the numbers from a minimum to a maximum, inclusive.
    Range(Column, u64, u64),
    /// Matches if the timestamp in the first 48 bits of the ID is earlier.
    CreatedBefore(Millis),
    /// Matches any of the tokens.
    Words(TextField, Vec<String>),
    /// Matches a token that starts with the text.
    Prefix(TextField, String),
    /// Matches two or more adjacent tokens.
    Phrase(TextField, Vec<String>),
    /// Matches one or more adjacent tokens that are followed by a prefix.
    PhrasePrefix(TextField, Vec<String>, String),
}

impl Condition {
    fn keyword(keyword: Keyword<'_>) -> Self {
        Self::Keywords(vec![keyword.encode()])
    }

    pub(crate) fn conversations(filter: &Filter) -> Self {
        Self::And(vec![
            Self::keyword(Keyword::Kind(Kind::Conversation)),
            Self::filter(filter),
        ])
    }

    fn filter(filter: &Filter) -> Self {
        let keyword = match filter {
            Filter::All => return Self::And(Vec::new()),
            Filter::And(filters) => return Self::And(filters.iter().map(Self::filter).collect()),
            Filter::Or(filters) => return Self::any(filters),
            Filter::Not(filter) => return Self::Not(Box::new(Self::filter(filter))),
            Filter::Time {
                field,
                from_ms,
                until_ms,
            } => return Self::time(*field, *from_ms, *until_ms),
            Filter::Id(id) => Keyword::conversation(*id),
            Filter::Status(status) => Keyword::Status(*status),
            Filter::Assignee(agent) => Keyword::Assignee(*agent),
            Filter::HasAssignee => Keyword::HasAssignee,
            Filter::Involved(agent) => Keyword::Involved(*agent),
            Filter::Queue(queue) => Keyword::Queue(*queue),
            Filter::HasQueue => Keyword::HasQueue,
            Filter::Channel(channel) => Keyword::Channel(channel),
            Filter::Tag(tag) => Keyword::Tag(tag),
            Filter::Field { name, value } => Keyword::Field(name, value),
            Filter::Property { name, value } => Keyword::Property(name, value),
            Filter::Customer(customer) => Keyword::Customer(customer),
            Filter::Priority(priority) => Keyword::Priority(*priority),
        };
        Self::keyword(keyword)
    }

    /// Combines the alternatives' keywords into one condition, so that a team of thousands counts as one clause.
    fn any(filters: &[Filter]) -> Self {
        let (mut keywords, mut alternatives) = (Vec::new(), Vec::new());
        for filter in filters {
            match Self::filter(filter) {
                Self::Keywords(more) => keywords.extend(more),
                other => alternatives.push(other),
            }
        }
        if alternatives.is_empty() {
            return Self::Keywords(keywords);
        }
        alternatives.push(Self::Keywords(keywords));
        Self::Or(alternatives)
    }

    fn time(field: TimeField, from_ms: Option<Millis>, until_ms: Option<Millis>) -> Self {
        let column = match field {
            TimeField::Started => Column::Started,
            TimeField::Updated => Column::Updated,
            TimeField::Closed => Column::Closed,
        };
        let min = from_ms.unwrap_or(0).max(1);
        let max = until_ms.unwrap_or(u64::MAX).saturating_sub(1).min(NUMBER_MAX);
        if min <= max {
            Self::Range(column, min, max)
        } else {
            Self::Or(Vec::new())
        }
    }

    fn clause(field: TextField, clause: &Clause) -> Self {
        match clause {
            Clause::Word { word, inflections } => {
                Self::Words(field, inflections.iter().chain([word]).cloned().collect())
            }
            Clause::Phrase { tokens, is_prefix } => match (tokens.as_slice(), *is_prefix) {
                ([] | [_], false) | ([], true) => Self::Words(field, tokens.clone()),
                (_, false) => Self::Phrase(field, tokens.clone()),
                ([prefix], true) => Self::Prefix(field, prefix.clone()),
                ([first @ .., prefix], true) => Self::PhrasePrefix(field, first.to_vec(), prefix.clone()),
            },
            Clause::Spellings(all) => {
                // `サーバ` already finds `サーバー`.
                let is_needed = |spelling: &&Clause| {
                    let tokens = spelling.tokens();
                    let mut others = all.iter().map(Clause::tokens);
                    !others.any(|other| other.len() < tokens.len() && tokens.starts_with(other))
                };
                let needed = all.iter().filter(is_needed);
                Self::Or(needed.map(|spelling| Self::clause(field, spelling)).collect())
            }
        }
    }
}

/// A [`Change`], tokenized.
pub(crate) enum Operation {
    Put(Record),
    /// Deletes the record with this [`Record::key`].
    Delete(String),
    DeleteMatching(Condition),
}

impl Operation {
    pub(crate) fn new(change: Change) -> Self {
        match change {
            Change::Conversation(document) => Self::Put(Record::conversation(&document)),
            Change::Contact(document) => Self::Put(Record::contact(&document)),
            Change::DeleteConversation(id) => Self::Delete(Keyword::conversation(id).encode()),
            Change::DeleteContact(key) => Self::Delete(Keyword::Id(Kind::Contact, key.0).encode()),
            Change::Expire {
                rule,
                before_ms,
                except,
            } => {
                let kept = except.into_iter().map(|id| Keyword::conversation(id).encode());
                Self::DeleteMatching(Condition::And(vec![
                    Condition::keyword(Keyword::Rule(rule)),
                    Condition::CreatedBefore(before_ms.min(ID_TIME_MAX)),
                    Condition::Not(Box::new(Condition::Keywords(kept.collect()))),
                ]))
            }
        }
    }
}

/// A matching record.
pub(crate) struct Hit {
    /// The value that the record is sorted by.
    pub(crate) value: u64,
    pub(crate) id: u128,
    pub(crate) customer: Option<CustomerId>,
}

/// The first [`Plan::fetch_limit`] hits after the cursor, in order.
pub(crate) struct Hits {
    pub(crate) hits: Vec<Hit>,
    /// The number of all matches. It is only exact if [`Plan::count`] is set.
    pub(crate) total: u64,
}

/// A validated [`Query`].
#[derive(Clone, Debug)]
pub(crate) struct Plan {
    pub(crate) kind: Kind,
    pub(crate) condition: Condition,
    /// The column to sort by, or `None` to sort by relevance.
    pub(crate) column: Option<Column>,
    /// A record's relevance is the sum of the points of the conditions that it meets.
    pub(crate) boosts: Vec<(Condition, u64)>,
    pub(crate) direction: Direction,
    /// The sort value and ID of the previous page's last hit.
    pub(crate) after: Option<(u64, u128)>,
    pub(crate) count: bool,
    limit: usize,
    /// See [`Query::merged`].
    merged: Vec<(u64, ConversationId)>,
    /// The start of this query's cursors. It identifies the sort order.
    cursor_prefix: String,
}

impl Plan {
    pub(crate) fn new(kind: Kind, query: &Query) -> Result<Self, SearchError> {
        let clauses = query.text.clauses();
        let size = |clause: &Clause| clause.tokens().len().max(clause.spellings().len());
        if clauses.iter().map(size).sum::<usize>() > TOKENS_MAX {
            return Err(SearchError::TooBroad);
        }
        let mut conditions = vec![Condition::keyword(Keyword::Kind(kind))];
        if query.filter != Filter::All {
            conditions.push(Condition::filter(&query.filter));
        }
        conditions.extend(clause_conditions(query, TextField::Text));
        if clauses.is_empty() && !query.text.is_empty() {
            conditions.push(Condition::Or(Vec::new()));
        }

        let (column, boosts) = match query.sort.key {
            SortKey::Started => (Some(Column::Started), Vec::new()),
            SortKey::Activity if query.text.is_empty() => (Some(Column::Closed), Vec::new()),
            SortKey::Updated | SortKey::Activity => (Some(Column::Updated), Vec::new()),
            SortKey::Closed => (Some(Column::Closed), Vec::new()),
            SortKey::Priority => (Some(Column::Priority), Vec::new()),
            SortKey::SlaDue => (Some(Column::SlaDue), Vec::new()),
            SortKey::Waiting => (None, Vec::new()),
            SortKey::Relevance => (None, boosts(query)),
        };
        let direction = query.sort.direction;
        let cursor_prefix = format!("{}{}{}-", kind as u8, query.sort.key as u8, direction as u8);
        let after = match &query.cursor {
            Some(cursor) => Some(parse_cursor(&cursor_prefix, cursor).ok_or(SearchError::InvalidCursor)?),
            None => None,
        };
        Ok(Self {
            kind,
            condition: Condition::And(conditions),
            column,
            boosts,
            direction,
            after,
            count: query.count,
            limit: query.limit.min(LIMIT_MAX),
            merged: query.merged.clone(),
            cursor_prefix,
        })
    }

    /// Returns how many hits to fetch. The extra one shows whether there is a next page.
    pub(crate) fn fetch_limit(&self) -> usize {
        if self.limit == 0 { 0 } else { self.limit + 1 }
    }

    fn merge_into(&self, hits: &mut Vec<Hit>) {
        let order = |left: (u64, u128), right: (u64, u128)| match self.direction {
            Direction::Ascending => left.cmp(&right),
            Direction::Descending => right.cmp(&left),
        };
        let merged = self.merged.iter().map(|&(value, id)| (value, id.0));
        let later = merged.filter(|one| self.after.is_none_or(|after| order(*one, after).is_gt()));
        let later: Vec<(u64, u128)> = later.collect();
        hits.retain(|hit| later.iter().all(|(_, id)| *id != hit.id));
        hits.extend(later.into_iter().map(|(value, id)| Hit {
            value,
            id,
            customer: None,
        }));
        hits.sort_unstable_by(|left, right| order((left.value, left.id), (right.value, right.id)));
    }

    pub(crate) fn page<T>(&self, found: Hits, item: impl FnMut(Hit) -> Option<T>) -> Page<T> {
        let Hits { mut hits, total } = found;
        if !self.merged.is_empty() {
            self.merge_into(&mut hits);
        }
        let has_more = hits.len() > self.limit;
        hits.truncate(self.limit);
        let last = hits.last().filter(|_| has_more);
        let next = last.map(|hit| format!("{}{:x}-{:032x}", self.cursor_prefix, hit.value, hit.id));
        Page {
            items: hits.into_iter().filter_map(item).collect(),
            next,
            total: self.count.then_some(total),
        }
    }
}

/// Returns the requested page of conversations that were matched without an index, with the same order and cursors as an
/// index. Each of `matches` is a sort value and an ID.
///
/// # Errors
/// Returns [`SearchError::InvalidCursor`] if the cursor is malformed or belongs to another sort order.
pub fn paginate(query: &Query, matches: Vec<(u64, ConversationId)>) -> Result<Page<ConversationId>, SearchError> {
    let (hits, total) = (Vec::new(), matches.len() as u64);
    let plan = Plan {
        merged: matches,
        ..Plan::new(Kind::Conversation, query)?
    };
    Ok(plan.page(Hits { hits, total }, |hit| Some(ConversationId(hit.id))))
}

/// Returns the sort value and ID of the last conversation on the previous page, or `None` for the first page.
///
/// # Errors
/// Returns [`SearchError::InvalidCursor`] if the cursor is malformed or belongs to another sort order.
pub fn cursor_position(query: &Query) -> Result<Option<(u64, ConversationId)>, SearchError> {
    let after = Plan::new(Kind::Conversation, query)?.after;
    Ok(after.map(|(value, id)| (value, ConversationId(id))))
}

fn parse_cursor(prefix: &str, cursor: &str) -> Option<(u64, u128)> {
    let (value, id) = cursor.strip_prefix(prefix)?.split_once('-')?;
    let value = u64::from_str_radix(value, 16).ok()?;
    (value <= NUMBER_MAX && id.len() == 32).then_some((value, u128::from_str_radix(id, 16).ok()?))
}

/// Returns a condition for each clause of the query's text.
fn clause_conditions(query: &Query, field: TextField) -> impl Iterator<Item = Condition> {
    query.text.clauses().iter().enumerate().map(move |(index, clause)| {
        let contains = Condition::clause(field, clause);
        match query.alternatives.get(index).map(Condition::filter) {
            Some(Condition::Keywords(none)) if none.is_empty() => contains,
            Some(alternative) => Condition::Or(vec![contains, alternative]),
            None => contains,
        }
    })
}

fn boosts(query: &Query) -> Vec<(Condition, u64)> {
    let text = &query.text;
    let in_title = clause_conditions(query, TextField::Title);
    let mut boosts: Vec<_> = in_title.map(|condition| (condition, TITLE_POINTS)).collect();
    for clause in text.clauses() {
        if let Some(Clause::Word { word, .. }) = clause.spellings().first() {
            boosts.push((Condition::Words(TextField::Text, vec![word.clone()]), EXACT_POINTS));
        }
    }
    let tokens: Vec<String> = text.clauses().iter().flat_map(Clause::tokens).cloned().collect();
    if text.clauses().len() > 1 && tokens.len() > 1 {
        boosts.push((Condition::Phrase(TextField::Text, tokens), ORDER_POINTS));
    }
    boosts
}

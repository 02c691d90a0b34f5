//! A property test that compares an engine with a scan of the same documents.

use std::collections::BTreeMap;

use proptest::collection::vec;
use proptest::option;
use proptest::prelude::{Just, Strategy, any, prop_oneof};
use proptest::sample::select;
use proptest::strategy::ValueTree;
use proptest::test_runner::TestRunner;
use routing::ids::{AgentId, ConversationId};

use super::fixtures::{Fixture, sorted};
use crate::document::{Change, ConversationDocument};
use crate::query::{Direction, Filter, Query, SortKey, TimeField};
use crate::samples::{conversation, id};
use crate::text::{TextQuery, TokenizedText, excerpts};

const ROUNDS: usize = 15;
const QUERIES_PER_ROUND: usize = 8;

fn text(words: &'static [&'static str], most: usize) -> impl Strategy<Value = String> {
    vec(select(words), 0..=most).prop_map(|words| words.join(" "))
}

fn change() -> impl Strategy<Value = Change> {
    let messages = vec(
        text(
            &[
                "red", "Car", "cars", "card", "東京", "京都", "A-1", "a-10", "a-10-20", "a-1020", "a1020",
            ],
            4,
        ),
        0..4,
    );
    let times = (1..5_u64, 1..5_u64, option::of(1..5_u64));
    let metadata = (option::of(0..2_u128), vec(text(&["x", "y"], 1), 0..3), 0..3_u8);
    let put = (1..30_u64, messages, times, metadata).prop_map(|(number, text, times, (assignee, tags, priority))| {
        Change::Conversation(ConversationDocument {
            text,
            started_at_ms: times.0,
            updated_at_ms: times.1,
            closed_at_ms: times.2,
            sla_due_ms: times.2.is_none().then_some(times.1),
            assignee: assignee.map(AgentId),
            tags,
            priority,
            ..conversation(number, &[])
        })
    });
    let delete = (1..30_u64).prop_map(|number| Change::DeleteConversation(id(number)));
    prop_oneof![4 => put, 1 => delete]
}

fn filter() -> impl Strategy<Value = Filter> {
    let fields = select(vec![TimeField::Started, TimeField::Updated, TimeField::Closed]);
    let time = (fields, option::of(0..4_u64), option::of(0..7_u64));
    let leaf = prop_oneof![
        Just(Filter::All),
        Just(Filter::HasAssignee),
        (0..2_u128).prop_map(|agent| Filter::Assignee(AgentId(agent))),
        (0..3_u8).prop_map(Filter::Priority),
        text(&["x", "y"], 1).prop_map(Filter::Tag),
        time.prop_map(|(field, from_ms, until_ms)| Filter::Time {
            field,
            from_ms,
            until_ms
        }),
    ];
    leaf.prop_recursive(3, 8, 3, |inner| {
        prop_oneof![
            vec(inner.clone(), 0..3).prop_map(Filter::And),
            vec(inner.clone(), 0..4).prop_map(Filter::Or),
            inner.prop_map(|filter| Filter::Not(Box::new(filter))),
        ]
    })
}

fn query() -> impl Strategy<Value = Query> {
    let typed = text(
        &[
            "red",
            "car",
            "car*",
            "\"red car\"",
            "\"red ca*\"",
            "京",
            "東京都",
            "京京",
            "a-1",
            "a-1*",
            "a1020",
            "a-10-20",
            "a10*",
        ],
        2,
    );
    let keys = select(vec![
        SortKey::Started,
        SortKey::Updated,
        SortKey::Closed,
        SortKey::Priority,
        SortKey::SlaDue,
        SortKey::Activity,
        SortKey::Waiting,
    ]);
    (typed, filter(), keys, any::<bool>(), 1..8_usize).prop_map(|(typed, filter, key, is_ascending, limit)| {
        let direction = if is_ascending {
            Direction::Ascending
        } else {
            Direction::Descending
        };
        Query {
            text: TextQuery::parse(&typed),
            filter,
            limit,
            count: true,
            ..sorted(key, direction)
        }
    })
}

fn time(document: &ConversationDocument, field: TimeField) -> Option<u64> {
    match field {
        TimeField::Started => Some(document.started_at_ms),
        TimeField::Updated => Some(document.updated_at_ms),
        TimeField::Closed => document.closed_at_ms,
    }
}

fn passes(document: &ConversationDocument, filter: &Filter) -> bool {
    match filter {
        Filter::All => true,
        Filter::And(filters) => filters.iter().all(|filter| passes(document, filter)),
        Filter::Or(filters) => filters.iter().any(|filter| passes(document, filter)),
        Filter::Not(filter) => !passes(document, filter),
        Filter::HasAssignee => document.assignee.is_some(),
        Filter::Assignee(agent) => document.assignee == Some(*agent),
        Filter::Priority(priority) => document.priority == *priority,
        Filter::Tag(tag) => document.tags.contains(tag),
        Filter::Time {
            field,
            from_ms,
            until_ms,
        } => {
            let range = from_ms.unwrap_or(0)..until_ms.unwrap_or(u64::MAX);
            time(document, *field).is_some_and(|at| range.contains(&at))
        }
        other => unreachable!("{other:?} is not generated"),
    }
}

/// Decides with the highlighter, which also checks that every hit has an excerpt. [`TokenizedText`] must agree.
fn contains(document: &ConversationDocument, query: &TextQuery) -> bool {
    let mut tokenized = TokenizedText::default();
    document.text.iter().for_each(|message| tokenized.push(message));
    query.clauses().iter().all(|clause| {
        let alone = TextQuery::from_clause(clause.clone());
        let mut messages = document.text.iter();
        let is_found = messages.any(|message| !excerpts(&alone, message).is_empty());
        assert_eq!(
            tokenized.contains(&clause.into()),
            is_found,
            "{clause:?} in {tokenized:?}"
        );
        is_found
    })
}

fn scan(documents: &BTreeMap<ConversationId, ConversationDocument>, query: &Query) -> Vec<ConversationId> {
    let mut matches: Vec<&ConversationDocument> = documents
        .values()
        .filter(|document| passes(document, &query.filter) && contains(document, &query.text))
        .collect();
    // The sort is stable, and the documents are in the order of their IDs.
    matches.sort_by_key(|document| match query.sort.key {
        SortKey::Started => time(document, TimeField::Started),
        SortKey::Activity if query.text.is_empty() => time(document, TimeField::Closed),
        SortKey::Updated | SortKey::Activity => time(document, TimeField::Updated),
        SortKey::Closed => time(document, TimeField::Closed),
        SortKey::Priority => Some(u64::from(document.priority)),
        SortKey::SlaDue => document.sla_due_ms.or(Some(u64::MAX)),
        SortKey::Waiting => None,
        SortKey::Relevance => unreachable!("relevance is not generated"),
    });
    if query.sort.direction == Direction::Descending {
        matches.reverse();
    }
    matches.into_iter().map(|document| document.id).collect()
}

/// The index keeps its history between rounds, so that queries also meet merged segments and deleted documents.
pub(super) async fn agrees_with_a_naive_model(mut fixture: Fixture) {
    let mut runner = TestRunner::default();
    let mut documents = BTreeMap::new();
    for _ in 0..ROUNDS {
        let changes = vec(change(), 0..12).new_tree(&mut runner).unwrap().current();
        for change in &changes {
            match change {
                Change::Conversation(document) => documents.insert(document.id, document.clone()),
                Change::DeleteConversation(id) => documents.remove(id),
                other => unreachable!("{other:?} is not generated"),
            };
        }
        fixture.apply(changes).await;
        for _ in 0..QUERIES_PER_ROUND {
            let query = query().new_tree(&mut runner).unwrap().current();
            let expected = scan(&documents, &query);
            let total = fixture.search(&query).await.unwrap().total;
            let found = fixture.all_pages(query.clone()).await;
            assert_eq!(found, expected, "{query:?}\n{documents:?}");
            // Without a count, an engine can skip documents.
            let uncounted = fixture
                .all_pages(Query {
                    count: false,
                    ..query.clone()
                })
                .await;
            assert_eq!(uncounted, expected, "{query:?}\n{documents:?}");
            assert_eq!(total, Some(expected.len() as u64), "{query:?}\n{documents:?}");
        }
    }
}

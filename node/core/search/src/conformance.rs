//! The tests that every engine must pass. OpenSearch runs them only in the `history` suite.

mod fixtures;
mod model;

use std::sync::Arc;

use parking_lot::Mutex;
use routing::event::Phase;
use routing::ids::{AgentId, ConversationId, CustomerId, QueueId, TenantId};
use routing::platform::keys::{CustomerNumber, RuleNumber};

use self::fixtures::{Fixture, sorted};
use self::model::agrees_with_a_naive_model;
use crate::document::{Change, ContactDocument, ConversationDocument, Position};
use crate::error::SearchError;
use crate::query::{Direction, Filter, Query, SortKey};
use crate::samples::{conversation, id, position};
use crate::text::TextQuery;

macro_rules! conformance_tests {
    ($($name:ident),* $(,)?) => {
        mod on_tantivy {
            $(
                #[tokio::test]
                async fn $name() {
                    let directory = tempfile::tempdir().unwrap();
                    let engine = crate::embedded::TantivyIndex::new(directory.path().to_owned());
                    super::$name(super::Fixture::new(engine).await).await;
                }
            )*
        }

        mod on_opensearch {
            $(
                #[tokio::test]
                #[ignore = "needs OpenSearch: cargo xtask suite history"]
                async fn $name() {
                    let engine = super::fixtures::opensearch(&format!("{:032x}", rand::random::<u128>()));
                    super::$name(super::Fixture::new(engine).await).await;
                }
            )*
        }
    };
}

conformance_tests!(
    finds_what_people_type,
    finds_other_spellings,
    finds_phone_numbers,
    ranks_by_title_order_and_word_form,
    filters_match_exact_values,
    alternatives_stand_in_for_words,
    cursors_survive_changes,
    rejects_invalid_queries,
    finds_contacts,
    scans_the_current_facts_of_each_match,
    expires_by_rule_and_time,
    only_clear_creates_an_index,
    purge_keeps_live_documents,
    agrees_with_a_naive_model,
);

async fn scans_the_current_facts_of_each_match(mut fixture: Fixture) {
    let with_facts = |number, facts: &[u8]| ConversationDocument {
        facts: facts.to_vec(),
        ..conversation(number, &[])
    };
    let facts: [&[u8]; 7] = [
        b"replaced",
        b"deleted",
        b"filtered",
        b"",
        b"same",
        b"same",
        &[0xff; 24_000],
    ];
    fixture
        .put((1..).zip(facts).map(|(number, facts)| with_facts(number, facts)))
        .await;
    fixture
        .apply(vec![
            Change::Conversation(with_facts(1, b"\0new")),
            Change::DeleteConversation(id(2)),
        ])
        .await;

    let found = Arc::new(Mutex::new(Vec::new()));
    let shared = Arc::clone(&found);
    let visit = Arc::new(move |facts: &[u8]| shared.lock().push(facts.to_vec()));
    let filter = Filter::Not(Box::new(Filter::Id(id(3))));
    fixture.engine.scan_facts(fixture.tenant, &filter, visit).await.unwrap();
    found.lock().sort();
    assert_eq!(*found.lock(), [b"\0new".as_slice(), facts[4], facts[5], facts[6]]);
}

async fn alternatives_stand_in_for_words(mut fixture: Fixture) {
    let texts = (1..).zip(["refund", "refund for Nora", "refund", "invoice"]);
    fixture
        .put(texts.map(|(number, text)| conversation(number, &[text])))
        .await;
    let query = Query {
        text: TextQuery::parse("nora refund"),
        alternatives: vec![
            Filter::Or(vec![Filter::Id(id(1)), Filter::Id(id(4))]),
            Filter::Or(Vec::new()),
        ],
        ..sorted(SortKey::Relevance, Direction::Descending)
    };
    assert_eq!(fixture.all_pages(query.clone()).await, [id(1), id(2)]);
    let counted = fixture
        .search(&Query {
            limit: 0,
            count: true,
            ..query
        })
        .await
        .unwrap();
    assert_eq!((counted.items.len(), counted.total), (0, Some(2)));
}

async fn finds_what_people_type(mut fixture: Fixture) {
    let conversations: [&[&str]; 10] = [
        &["I can’t log in"],
        &["My order is 10010", "It was refunded"],
        &["order: 100010"],
        &["東京都に住んでいます"],
        &["東京から京都へ", "ﾊﾟｽﾜｰﾄﾞを忘れた", "東京、都内です"],
        &["Send A-1001 to Ann@example.com"],
        &["the credit", "card of a 1001 nights"],
        &["My credit card, at the Café"],
        &["주문을 취소해 주세요"],
        &["ขอบคุณครับ"],
    ];
    let documents = (1..)
        .zip(conversations)
        .map(|(number, text)| conversation(number, text));
    fixture.put(documents).await;
    let cases: &[(&str, &[u64])] = &[
        ("I can't log in", &[1]),
        ("order: 10010", &[2]),
        ("１００１０", &[2]),
        ("orders", &[2, 3]),
        ("10010 refund", &[2]),
        ("\"refund\"", &[]),
        ("refu*", &[2]),
        ("refu", &[]),
        ("東京都", &[4]),
        ("東京、都内", &[5]),
        ("\"東京、都内\"", &[5]),
        ("京都", &[4, 5]),
        ("住", &[4]),
        ("パスワード", &[5]),
        ("ハスワート", &[]),
        ("a-1001", &[6, 7]),
        ("A-10*", &[6, 7]),
        ("1001-a", &[]),
        ("ann@example.com", &[6]),
        ("ann@exam*", &[6]),
        ("credit card", &[7, 8]),
        ("\"credit card\"", &[8]),
        ("\"credit ca*\"", &[8]),
        ("\"card credit", &[7, 8]),
        ("credit OR order", &[]),
        ("-credit (cafe", &[8]),
        ("주문", &[9]),
        ("ขอบคุณ", &[10]),
        ("???", &[]),
        (" ", &[1, 2, 3, 4, 5, 6, 7, 8, 9, 10]),
    ];
    for &(text, expected) in cases {
        assert_eq!(fixture.find(text).await, expected, "{text}");
    }
}

async fn finds_other_spellings(mut fixture: Fixture) {
    let messages = [
        "Call 090-1234-5678 about ORD-12345",
        "Call 09012345678 about ORD12345",
        "電話は０９０ー１２３４ー５６７８です",
        "090-1234-56789, ORD-123456, 100-10",
        "サーバー障害です",
        "サーバ障害です",
        "メインキーとビール",
        "キャンセルしたビル",
    ];
    let documents = (1..).zip(messages).map(|(number, text)| conversation(number, &[text]));
    fixture.put(documents).await;
    let cases: &[(&str, &[u64])] = &[
        ("09012345678", &[1, 2, 3]),
        ("090-1234-5678", &[1, 2, 3]),
        ("090-12345678", &[1, 2, 3]),
        ("0901234*", &[1, 2, 3, 4]),
        ("090-1234*", &[1, 2, 3, 4]),
        ("5678", &[1, 3]),
        ("9012345678", &[]),
        ("10010", &[]),
        ("ORD12345", &[1, 2]),
        ("ORD-12345", &[1, 2]),
        ("ORD123*", &[1, 2, 4]),
        ("ORD1*", &[1, 2, 4]),
        ("ORD-123*", &[1, 2, 4]),
        ("ORD124*", &[]),
        ("ORD123", &[]),
        ("\"ORD-12345\"", &[1]),
        ("\"5678 about\"", &[1]),
        ("サーバ", &[5, 6]),
        ("サーバー", &[5, 6]),
        ("サーバ障害", &[5, 6]),
        ("サーバー障害", &[5, 6]),
        ("\"サーバー\"", &[5]),
        ("キー", &[7]),
        ("ビル", &[8]),
    ];
    for &(text, expected) in cases {
        assert_eq!(fixture.find(text).await, expected, "{text}");
    }
}

async fn finds_phone_numbers(mut fixture: Fixture) {
    let messages = [
        "Call +1 (415) 555-0132 today",
        "Call 415.555.0132",
        "Call 4155550132",
        "Call +14155550132",
        "電話は03 1234 5678です",
        "電話は0312345678です",
        "020 7946 0958 (24 hours)",
        "02079460958",
        "I ordered 2 500 ml bottles in order 100010, from 192.168.10.110",
        "Order 10011 replaces order 10010",
    ];
    let documents = (1..).zip(messages).map(|(number, text)| conversation(number, &[text]));
    fixture.put(documents).await;
    let cases: &[(&str, &[u64])] = &[
        ("4155550132", &[1, 2, 3]),
        ("+14155550132", &[1, 4]),
        ("+1 (415) 555-0132", &[1, 2, 3, 4]),
        ("(415) 555-0132", &[1, 2, 3]),
        ("415.555.0132", &[1, 2, 3]),
        ("415 555 0132 today", &[1]),
        ("415 555 0133", &[]),
        ("415555*", &[1, 2, 3]),
        ("0312345678", &[5, 6]),
        ("03 1234 5678", &[5, 6]),
        ("（０３）１２３４　５６７８", &[5, 6]),
        ("\"03 1234 5678\"", &[5]),
        ("312345678", &[]),
        ("02079460958", &[7, 8]),
        ("020 7946 0958", &[7, 8]),
        ("020 7946 095*", &[7, 8]),
        ("2500", &[]),
        ("10010", &[10]),
        ("10010 10011", &[10]),
        ("192.168.101.10", &[]),
    ];
    for &(text, expected) in cases {
        assert_eq!(fixture.find(text).await, expected, "{text}");
    }
}

async fn ranks_by_title_order_and_word_form(mut fixture: Fixture) {
    let titled = ConversationDocument {
        title: vec!["Delivery is late".to_owned()],
        ..conversation(1, &[])
    };
    let others = [
        conversation(2, &["a late delivery"]),
        conversation(3, &["the delivery was late"]),
        conversation(4, &["deliveries are late"]),
    ];
    fixture.put(others.into_iter().chain([titled])).await;
    let query = Query {
        text: TextQuery::parse("late delivery"),
        limit: 1,
        ..sorted(SortKey::Relevance, Direction::Descending)
    };
    assert_eq!(fixture.all_pages(query).await, [1, 2, 3, 4].map(id));
}

async fn filters_match_exact_values(mut fixture: Fixture) {
    let long = "x".repeat(40_000);
    let pair = |name: &str, value: &str| (name.to_owned(), value.to_owned());
    let document = ConversationDocument {
        status: Phase::WrapUp,
        involved: vec![AgentId(7)],
        queue: Some(QueueId(8)),
        fields: vec![pair("plan", "Gold plus"), pair("note", &long), pair("a", "b=c")],
        properties: vec![pair("disposition", "solved")],
        ..conversation(1, &[])
    };
    fixture.put([document.clone(), conversation(2, &[])]).await;
    let field = |name: &str, value: &str| {
        let (name, value) = pair(name, value);
        Filter::Field { name, value }
    };
    let (name, value) = pair("disposition", "solved");
    let cases: Vec<(Filter, &[u64])> = vec![
        (Filter::Id(id(2)), &[2]),
        // More than OpenSearch allows as clauses, or in one `terms` query.
        (Filter::Or((2..70_000).rev().map(id).map(Filter::Id).collect()), &[2]),
        (Filter::Status(Phase::WrapUp), &[1]),
        (Filter::Involved(AgentId(7)), &[1]),
        (Filter::Assignee(AgentId(7)), &[]),
        (Filter::Not(Box::new(Filter::HasQueue)), &[2]),
        (Filter::Or((0..5000).map(QueueId).map(Filter::Queue).collect()), &[1]),
        (Filter::Channel(document.channel), &[1, 2]),
        (Filter::Customer(document.customer), &[1]),
        (Filter::Property { name, value }, &[1]),
        (field("disposition", "solved"), &[]),
        (field("plan", "Gold plus"), &[1]),
        (field("plan", "Gold"), &[]),
        (field("a=b", "c"), &[]),
        (field("note", &long), &[1]),
        (field("note", &long[1..]), &[]),
    ];
    for (index, (filter, expected)) in cases.into_iter().enumerate() {
        assert_eq!(fixture.matching("", filter).await, expected, "case {index}");
    }
}

async fn cursors_survive_changes(mut fixture: Fixture) {
    fixture.put((1..=5).map(|number| conversation(number, &[]))).await;
    let mut query = Query {
        limit: 2,
        count: true,
        ..Query::default()
    };
    let first = fixture.search(&query).await.unwrap();
    assert_eq!((first.items, first.total), (vec![id(5), id(4)], Some(5)));

    let newer = Change::Conversation(conversation(6, &[]));
    fixture.apply(vec![Change::DeleteConversation(id(4)), newer]).await;
    query.cursor = first.next;
    assert_eq!(fixture.all_pages(query.clone()).await, [3, 2, 1].map(id));

    query.limit = 0;
    let counted = fixture.search(&query).await.unwrap();
    assert_eq!((counted.items, counted.total), (Vec::new(), Some(5)));
}

async fn rejects_invalid_queries(mut fixture: Fixture) {
    fixture.put((1..=2).map(|number| conversation(number, &[]))).await;
    let other_order = Query {
        limit: 1,
        ..sorted(SortKey::Updated, Direction::Ascending)
    };
    let foreign = fixture.search(&other_order).await.unwrap().next.unwrap();
    for cursor in [foreign, String::new(), "001-é".to_owned()] {
        let query = Query {
            cursor: Some(cursor),
            ..Query::default()
        };
        assert_eq!(fixture.search(&query).await, Err(SearchError::InvalidCursor));
    }

    let numbers: String = (0..20_000)
        .map(|number| format!("a-1{number} "))
        .collect::<Vec<_>>()
        .concat();
    fixture.put([conversation(3, &[&numbers])]).await;
    assert_eq!(fixture.find("1*").await, [3]);
    for text in ["a-1*", numbers.as_str()] {
        let query = Query {
            text: TextQuery::parse(text),
            ..Query::default()
        };
        assert_eq!(fixture.search(&query).await, Err(SearchError::TooBroad));
    }
}

async fn finds_contacts(mut fixture: Fixture) {
    let customer = |name: &str| CustomerId(name.to_owned());
    // The key equals the ID of a conversation, which must not matter.
    let key = CustomerNumber(id(1).0);
    let ann = ContactDocument {
        aliases: vec![customer("old")],
        queues: vec![QueueId(1)],
        title: vec!["Ann Müller".to_owned()],
        ..ContactDocument::new(key, customer("ann"))
    };
    let bob = ContactDocument {
        text: vec!["bob@example.com".to_owned(), "Referred by Ann".to_owned()],
        ..ContactDocument::new(CustomerNumber(u128::MAX), customer("bob"))
    };
    let chat = Change::Conversation(conversation(1, &["Ann"]));
    fixture
        .apply(vec![Change::Contact(ann), Change::Contact(bob), chat])
        .await;

    assert_eq!(fixture.contacts("an*", Filter::All).await, ["ann", "bob"]);
    assert_eq!(fixture.contacts("muller", Filter::All).await, ["ann"]);
    assert_eq!(fixture.contacts("bob@example.com", Filter::All).await, ["bob"]);
    assert_eq!(fixture.contacts("", Filter::Queue(QueueId(1))).await, ["ann"]);
    assert_eq!(fixture.contacts("", Filter::Customer(customer("old"))).await, ["ann"]);

    fixture.apply(vec![Change::DeleteContact(key)]).await;
    assert_eq!(fixture.contacts("ann", Filter::All).await, ["bob"]);
    assert_eq!(fixture.find("ann").await, [1]);
}

async fn expires_by_rule_and_time(mut fixture: Fixture) {
    let rule = RuleNumber::named("short");
    let ruled = |number| rule.tag_id(id(number));
    let ids: [ConversationId; 5] = [id(1), ruled(2), ruled(3), ruled(4), ruled(5)];
    fixture
        .put(ids.map(|id| ConversationDocument {
            id,
            ..conversation(1, &[])
        }))
        .await;
    let expire = Change::Expire {
        rule,
        before_ms: 5,
        except: vec![ruled(3)],
    };
    fixture.apply(vec![expire]).await;
    assert_eq!(fixture.find("").await, [1, 3, 5]);
}

async fn only_clear_creates_an_index(mut fixture: Fixture) {
    fixture.put([conversation(1, &["hello"])]).await;
    let (engine, tenant) = (&fixture.engine, fixture.tenant);
    let other = TenantId(tenant.0 + 1);
    let hello = || vec![Change::Conversation(conversation(2, &["hello"]))];
    assert_eq!(engine.position(other).await, Ok(None));
    assert_eq!(
        engine.apply(other, hello(), position(1)).await,
        Err(SearchError::Missing)
    );
    assert_eq!(engine.tenants().await, Ok(vec![tenant]));

    engine.clear(other).await.unwrap();
    assert_eq!(engine.position(other).await, Ok(None));
    let rebuilding = Position {
        feed: 9,
        rebuild: Some("halfway".to_owned()),
    };
    engine.apply(other, hello(), rebuilding.clone()).await.unwrap();
    assert_eq!(engine.position(other).await, Ok(Some(rebuilding)));
    assert_eq!(engine.tenants().await, Ok(vec![tenant, other]));
    assert_eq!(fixture.find("hello").await, [1]);

    engine.clear(tenant).await.unwrap();
    assert_eq!(engine.position(tenant).await, Ok(None));
    assert!(fixture.find("hello").await.is_empty());

    engine.remove(tenant).await.unwrap();
    let deletion = vec![Change::DeleteConversation(id(1))];
    assert_eq!(
        engine.apply(tenant, deletion, position(2)).await,
        Err(SearchError::Missing)
    );
    assert_eq!(fixture.search(&Query::default()).await, Err(SearchError::Missing));
    assert_eq!(engine.tenants().await, Ok(vec![other]));
}

async fn purge_keeps_live_documents(mut fixture: Fixture) {
    fixture
        .put((1..=4).map(|number| conversation(number, &["old text"])))
        .await;
    let replacement = Change::Conversation(conversation(1, &["new text"]));
    fixture
        .apply(vec![replacement, Change::DeleteConversation(id(2))])
        .await;
    fixture.engine.purge().await.unwrap();
    assert_eq!(fixture.find("\"old text\"").await, [3, 4]);
    assert_eq!(fixture.find("text").await, [1, 3, 4]);
    assert_eq!(fixture.engine.position(fixture.tenant).await, Ok(Some(position(2))));
}

#[tokio::test]
async fn an_index_in_memory_agrees_with_a_naive_model() {
    agrees_with_a_naive_model(Fixture::new(crate::embedded::TantivyIndex::in_memory()).await).await;
}

#[tokio::test]
#[ignore = "needs OpenSearch: cargo xtask suite history"]
async fn a_deposed_leader_cannot_overwrite_a_shared_index() {
    let cluster = format!("{:032x}", rand::random::<u128>());
    let mut leader = Fixture::new(fixtures::opensearch(&cluster)).await;
    let deposed: &dyn crate::index::SearchIndex = &fixtures::opensearch(&cluster);
    let stale = || {
        (1..=2)
            .map(|number| Change::Conversation(conversation(number, &["stale"])))
            .collect::<Vec<_>>()
    };
    leader.apply(stale()).await;
    let fresh = Change::Conversation(conversation(1, &["fresh"]));
    leader.apply(vec![fresh, Change::DeleteConversation(id(2))]).await;

    deposed.apply(leader.tenant, stale(), position(1)).await.unwrap();
    assert!(leader.find("stale").await.is_empty());
    assert_eq!(leader.engine.position(leader.tenant).await, Ok(Some(position(2))));

    // The leader must not continue in the emptied index as if it were complete.
    deposed.clear(leader.tenant).await.unwrap();
    let outcome = leader.engine.apply(leader.tenant, Vec::new(), position(3)).await;
    assert_eq!(outcome, Err(SearchError::Missing));
}

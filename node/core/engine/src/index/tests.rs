//! Tests of the indexer with a real state machine and index, on paused time.

mod node;

use std::time::Duration;

use protocol::access::QueueScope;
use routing::command::{Author, Command, Principal, Reader, Value};
use routing::event::Phase;
use routing::helpdesk::ConversationStatus::{Open, Pending, Resolved, Snoozed};
use routing::ids::{Channel, ConversationId, CustomerId};
use routing::platform::contacts::ContactUpdate;
use search::{Direction, Filter, Sort, SortKey};
use tokio::time::sleep;

use self::node::{AGENT, Node, QUEUES, TENANT, body};
use super::{filter, memory};
use crate::query::{AssigneeFilter, CountConversations, FeedChange, IndexStatus, Search, SearchCriteria, SearchScope};

/// Returns the filters of the inbox's views, and of a few other lists.
fn views() -> Vec<SearchCriteria> {
    let active = || SearchCriteria {
        statuses: vec![Open, Pending],
        spam: Some(false),
        quarantine: Some(false),
        ..SearchCriteria::default()
    };
    let changes: [fn(&mut SearchCriteria); 14] = [
        |_| {},
        |view| view.assignee = Some(AssigneeFilter::Agent(AGENT)),
        |view| view.assignee = Some(AssigneeFilter::Nobody),
        |view| view.queue = Some(QUEUES[0]),
        |view| view.channel = Some(Channel("web_chat".to_owned())),
        |view| view.sla_at_risk = Some(true),
        |view| view.tags = vec!["vip".to_owned()],
        |view| view.statuses = vec![Snoozed],
        |view| view.statuses = vec![Resolved],
        |view| (view.statuses, view.spam) = (vec![Resolved], Some(true)),
        |view| (view.statuses, view.mentioned) = (Vec::new(), Some(AGENT)),
        |view| (view.statuses, view.customer) = (Vec::new(), Some(CustomerId("customer2".to_owned()))),
        |view| (view.statuses, view.number) = (Vec::new(), Some(3)),
        |view| view.statuses = Vec::new(),
    ];
    let view = |change: fn(&mut SearchCriteria)| {
        let mut view = active();
        change(&mut view);
        view
    };
    changes.map(view).into()
}

/// Lets time pass, with a search for other words every second and agents who refresh their inboxes.
async fn work_for(node: &Node, seconds: u64) {
    for second in 0..seconds {
        sleep(Duration::from_secs(1)).await;
        let text = ["invoices", "ref*", "\"is my invoice\"", "返品", "parcel invoice", "???"][second as usize % 6];
        assert_eq!(node.search(text).await, [], "{text}");
        if second % 18 == 0 {
            for criteria in views() {
                node.find("", criteria).await;
            }
            let counts = CountConversations {
                searches: views().into_iter().map(|view| (String::new(), view)).collect(),
                scope: None,
                reads_contacts: true,
            };
            node.query(counts).await;
        }
    }
}

#[tokio::test(start_paused = true)]
async fn chat_is_indexed_once_despite_searches_and_lists() {
    // After a long wait in the queue, the first message is indexed on its own.
    for (wait_s, expected) in [(5, (1, 20)), (620, (2, 21))] {
        let node = Node::start().await;
        node.withhold_feed_rows();
        let conversation = node.start_chat(1, QUEUES[0]);
        node.write(conversation, "where is my parcel");
        work_for(&node, wait_s).await;
        node.offer(conversation);
        work_for(&node, 5).await;
        let agent = node.accept(conversation);
        for number in 1..20 {
            let (author, reader) = match number % 2 {
                0 => (Author::Customer, Reader::Agent(AGENT)),
                _ => (agent.clone(), Reader::Customer),
            };
            let seq = node.post(conversation, author, "the parcel is on its way");
            node.run(Command::MarkRead {
                conversation,
                reader,
                seq,
            });
            work_for(&node, 36).await;
        }
        node.close(conversation, agent);
        assert_eq!(node.phase(conversation), Phase::WrapUp);
        work_for(&node, 20).await;
        node.finish_wrap_up(conversation);
        work_for(&node, 20).await;

        assert_eq!(node.search("parcel").await, [conversation]);
        let written = node.written();
        let messages = written.texts.iter().filter(|text| text.contains("parcel")).count();
        assert_eq!((written.conversations, messages), expected);
        assert_eq!(written.contacts, 1);
    }
}

#[tokio::test(start_paused = true)]
async fn closed_chats_gather_into_few_writes_and_an_idle_index_is_not_written() {
    let node = Node::start().await;
    let before = node.written().writes;
    for number in 1..=60 {
        let conversation = node.start_chat(number, QUEUES[0]);
        node.close(conversation, Author::Customer);
        sleep(Duration::from_millis(500)).await;
    }
    sleep(Duration::from_secs(12)).await;
    let written = node.written();
    assert_eq!(written.conversations, 60);
    assert!(written.writes - before <= 3, "{}", written.writes - before);
    sleep(Duration::from_secs(600)).await;
    assert_eq!(node.written().writes, written.writes);
}

#[tokio::test(start_paused = true)]
async fn rush_of_starts_is_not_written_until_a_query_needs_it() {
    let node = Node::start().await;
    let before = node.written().writes;
    let chats = Vec::from_iter((1..=1_100).map(|number| node.start_chat(number, QUEUES[0])));
    node.write(chats[0], "wisteria");
    sleep(Duration::from_secs(3)).await;
    assert_eq!(node.written().writes, before);
    assert_eq!(node.search("wisteria").await, [chats[0]]);
    assert_eq!((node.written().conversations, node.written().contacts), (1, 1_100));
}

#[tokio::test(start_paused = true)]
async fn search_finds_the_latest_message_and_indexes_only_its_chat() {
    for has_events in [true, false] {
        let node = Node::start_with(has_events).await;
        let (chat, other) = (node.start_chat(1, QUEUES[0]), node.start_chat(2, QUEUES[0]));
        node.write(other, "nothing of interest");
        let cases = [
            ("I was refunded twice", "refunds"),
            ("Wisteria", "wist*"),
            ("my credit card", "\"credit ca*\""),
            ("東京都に住んでいます", "東京"),
            ("サーバが遅い", "サーバー"),
            ("call 03-1234-5678", "0312345678"),
            ("Straße", "strasse wisteria"),
        ];
        for (count, (message, text)) in (1..).zip(cases) {
            assert_eq!(node.search(text).await, [], "{text}");
            node.write(chat, message);
            assert_eq!(node.search(text).await, [chat], "{text}");
            assert_eq!(node.written().conversations, count, "{text}");
        }
    }
}

#[tokio::test(start_paused = true)]
async fn search_follows_fields_contacts_and_filters_that_changed_since_indexing() {
    let node = Node::start().await;
    let chat = node.start_chat(1, QUEUES[0]);
    node.write(chat, "wisteria");
    let set_plan = |plan: &str| {
        node.run(Command::SetAttributes {
            conversation: chat,
            attributes: [("plan".to_owned(), Some(Value::Text(plan.to_owned())))].into(),
        })
    };
    set_plan("gold");
    assert_eq!(node.search("gold").await, [chat]);
    set_plan("silver");
    assert_eq!(node.search("gold").await, []);

    let assigned = |assignee| SearchCriteria {
        assignee: Some(assignee),
        ..SearchCriteria::default()
    };
    assert_eq!(node.find("wisteria", assigned(AssigneeFilter::Nobody)).await, [chat]);
    node.offer(chat);
    node.accept(chat);
    assert_eq!(node.find("wisteria", assigned(AssigneeFilter::Nobody)).await, []);

    let second = node.start_chat(2, QUEUES[0]);
    node.write(second, "wisteria");
    let mine = || assigned(AssigneeFilter::Agent(AGENT));
    assert_eq!(node.find("wisteria", mine()).await, [chat]);
    node.offer(second);
    node.accept(second);
    assert_eq!(node.find("wisteria", mine()).await, [second, chat]);

    // Neither a contact's name nor a number is in the conversation's text.
    let (third, fourth) = (node.start_chat(3, QUEUES[0]), node.start_chat(4, QUEUES[0]));
    node.write(third, "refund");
    let name = [("name".to_owned(), Some(Value::Text("Nora".to_owned())))];
    node.update_contact("customer3", ContactUpdate::Fields(name.into()));
    assert_eq!(node.search("nora refund").await, [third]);
    assert_eq!(node.search("4").await, [fourth]);
}

#[tokio::test(start_paused = true)]
async fn reading_ahead_changes_no_profile_or_history() {
    let node = Node::start().await;
    let customers = ["customer1", "customer2", "nobody"].map(|id| CustomerId(id.to_owned()));
    let first = node.start_chat(1, QUEUES[0]);
    node.run(Command::SetAttributes {
        conversation: first,
        attributes: [("name".to_owned(), Some(Value::Text("Nora".to_owned())))].into(),
    });
    node.close(first, Author::Customer);
    node.start_chat(2, QUEUES[0]);
    // The rows that are read ahead end after the details, then among the conversations, and then among the updates.
    for number in 3..40_u32 {
        let field = (format!("field{number}"), Some(Value::Bool(true)));
        node.update_contact("customer1", ContactUpdate::Fields([field].into()));
        if number < 10 {
            let chat = ConversationId(u128::from(number) << 80);
            node.run(crate::samples::start_chat(
                chat,
                "customer1",
                QUEUES[0],
                Default::default(),
            ));
            node.close(chat, Author::Customer);
        } else if number == 20 {
            let other = customers[1].clone();
            node.update_contact("customer1", ContactUpdate::Merge { other, merged: true });
        }
        node.read_now(|replica| {
            let plain = replica.contacts();
            for customer in &customers {
                assert_eq!(plain.profile(customer).unwrap(), plain.build_profile(customer).unwrap());
                let ahead = plain.read_ahead(customer).unwrap();
                for (before, limit) in [(None, 1), (None, 20), (Some(ConversationId(5 << 80)), 2)] {
                    let expected = plain.history(&customers, before, limit).unwrap();
                    assert_eq!(ahead.history(&customers, before, limit).unwrap(), expected);
                }
            }
        });
    }
}

#[tokio::test(start_paused = true)]
async fn redacted_and_erased_text_is_neither_found_nor_indexed() {
    let node = Node::start().await;
    let (indexed, deferred) = (node.start_chat(1, QUEUES[0]), node.start_chat(2, QUEUES[0]));
    let first = node.write(indexed, "wisteria");
    assert_eq!(node.search("wisteria").await, [indexed]);
    let second = node.write(deferred, "secret");
    assert_eq!(node.search("other").await, []);
    node.redact(indexed, first);
    node.redact(deferred, second);
    // No query is needed.
    sleep(Duration::from_secs(2)).await;
    assert_eq!(node.written().conversations, 3);
    for text in ["wisteria", "secret"] {
        assert_eq!(node.search(text).await, []);
    }

    node.write(deferred, "another secret");
    assert_eq!(node.search("other").await, []);
    node.close(deferred, Author::Customer);
    node.run(Command::Erase {
        conversations: vec![deferred],
        customers: Vec::new(),
        by: Principal::Agent(AGENT),
    });
    assert_eq!(node.search("secret").await, []);
    assert!(node.written().texts.iter().all(|text| !text.contains("secret")));
}

#[tokio::test(start_paused = true)]
async fn restart_indexes_what_was_deferred_but_not_what_closed_meanwhile() {
    let mut node = Node::start().await;
    let [open, closing, closed] = [1, 2, 3].map(|number| node.start_chat(number, QUEUES[0]));
    for chat in [open, closing, closed] {
        node.write(chat, "wisteria");
    }
    node.close(closed, Author::Customer);
    node.evict(closed);
    sleep(Duration::from_secs(12)).await;
    assert_eq!(node.written().conversations, 1);

    node.stop().await;
    node.close(closing, Author::Customer);
    node.evict(closing);
    node.resume();
    assert_eq!(node.search("wisteria").await, [closed, closing, open]);
    assert_eq!(node.written().conversations, 3);
}

#[tokio::test(start_paused = true)]
async fn gap_in_the_applied_events_is_read_from_rows() {
    let node = Node::start().await;
    let chat = node.start_chat(1, QUEUES[0]);
    node.write(chat, "before");
    assert_eq!(node.search("other").await, []);
    node.write(chat, "during");
    node.install_snapshot();
    node.write(chat, "after");
    assert_eq!(node.search("other").await, []);
    assert_eq!(node.written().conversations, 0);
    assert_eq!(node.search("before during after").await, [chat]);
}

/// Writes 50 messages to a chat, and returns the entries that are read and the documents that are written for them.
/// With `has_gap`, the indexer misses their events.
async fn cost_of_messages(node: &Node, chat: ConversationId, has_gap: bool) -> (usize, usize) {
    let (read, written) = (node.entries_read(), node.written().conversations);
    for _ in 0..50 {
        node.write(chat, &"the parcel is on its way ".repeat(40));
    }
    if has_gap {
        node.install_snapshot();
    }
    assert_eq!(node.search("invoice").await, []);
    sleep(Duration::from_secs(12)).await;
    (node.entries_read() - read, node.written().conversations - written)
}

#[tokio::test(start_paused = true)]
async fn message_is_read_at_most_once_however_long_its_chat_is() {
    let mut node = Node::start().await;
    let chat = node.start_chat(1, QUEUES[0]);
    for round in 0..3 {
        assert_eq!(cost_of_messages(&node, chat, false).await, (0, 0), "{round}");
        assert_eq!(cost_of_messages(&node, chat, true).await, (50, 0), "{round}");
        if round == 1 {
            node.stop().await;
            node.write(chat, "wisteria");
            node.resume();
        }
        // The next round starts from a document.
        assert_eq!(node.search("parcel").await, [chat]);
    }
}

#[tokio::test(start_paused = true)]
async fn chat_that_a_rebuild_found_is_deferred_like_any_other() {
    let node = Node::start().await;
    let chat = node.start_chat(1, QUEUES[0]);
    node.write(chat, "wisteria");
    node.query(IndexStatus { rebuild: true }).await;
    sleep(Duration::from_secs(3)).await;
    assert_eq!(node.written().conversations, 1);
    assert_eq!(cost_of_messages(&node, chat, false).await.1, 0);
    assert_eq!(cost_of_messages(&node, chat, false).await, (0, 0));
    assert_eq!(node.search("wisteria parcel").await, [chat]);
}

#[tokio::test(start_paused = true)]
async fn applied_events_and_rows_report_the_same_changes_and_repeats() {
    let node = Node::start().await;
    let (tail, after) = (node.events.tail(TENANT), node.feed_end());
    let repeats_tail = node.events.tail(TENANT);
    let first = node.start_chat(1, QUEUES[0]);
    node.write(first, "hello");
    node.offer(first);
    let agent = node.accept(first);
    node.post(first, agent.clone(), "hello");
    node.close(first, agent);
    node.finish_wrap_up(first);
    node.advance_clock(3_600_000);
    let second = node.start_chat(2, QUEUES[0]);
    node.write(second, "hello again");
    let (other, merged) = (CustomerId("customer2".to_owned()), true);
    node.update_contact("customer1", ContactUpdate::Merge { other, merged });

    let last = node.feed_end();
    node.read_now(|replica| {
        let applied = replica.feed_changes(Some(&tail), (after, last), 1_000).unwrap();
        let stored = replica.feed_changes(None, (after, last), 1_000).unwrap();
        assert!(applied.iter().any(|change| change.entry().is_some()));
        assert!(stored.iter().any(|change| change.merge.is_some()));
        let essence = |changes: &[FeedChange]| {
            let each = changes
                .iter()
                .map(|one| (one.number, one.item.conversation(), one.contact, one.merge));
            let mut contacted: Vec<_> = changes.iter().filter_map(|one| one.contacted).collect();
            contacted.dedup();
            (Vec::from_iter(each), contacted)
        };
        assert_eq!(essence(&applied), essence(&stored));
        assert!(tail.advance(after).is_none());

        let [applied, stored] = [Some(&repeats_tail), None].map(|tail| replica.find_repeats(tail, after).unwrap());
        assert_eq!((applied.checked, applied.repeats.len()), (last, 1));
        assert_eq!(applied.repeats, stored.repeats);
    });
}

/// Creates conversations in every phase and both queues, some with tags and mentions.
fn populate(node: &Node) {
    for number in 1..=24 {
        let conversation = node.start_chat(number, QUEUES[number as usize % 2]);
        if number % 5 == 0 {
            node.run(Command::ChangeTags {
                conversation,
                add: ["vip".to_owned()].into(),
                remove: [].into(),
            });
        }
        let stage = number / 2 % 6;
        if stage >= 2 {
            node.offer(conversation);
        }
        if stage >= 3 {
            let agent = node.accept(conversation);
            if number % 4 == 0 {
                node.run(Command::Mention {
                    conversation,
                    agent: AGENT,
                    body: body("look"),
                    recipients: vec![node::COLLEAGUE],
                });
            }
            if stage >= 4 {
                node.close(conversation, agent);
            }
        }
        if stage == 5 {
            node.finish_wrap_up(conversation);
        }
    }
    node.write(ConversationId(1 << 80), "this changes the order by update");
}

#[tokio::test(start_paused = true)]
async fn pages_of_lists_agree_with_a_scan() {
    let node = Node::start().await;
    populate(&node);
    // With this many in one queue, some lists come from selections.
    for number in 25..=90 {
        node.start_chat(number, QUEUES[1]);
    }
    let scope_of = |agent| SearchScope {
        agent: Some(agent),
        conversations: [].into(),
        customers: [].into(),
        queues: QueueScope::only([QUEUES[0]]),
        reads_queues: false,
        own_queues: [QUEUES[0]].into(),
    };
    let mentions = SearchCriteria {
        mentioned: Some(node::COLLEAGUE),
        ..SearchCriteria::default()
    };
    let with_conditions = |conditions: serde_json::Value| SearchCriteria {
        statuses: vec![routing::helpdesk::ConversationStatus::Open],
        conditions: Some(serde_json::from_value(conditions).unwrap()),
        ..SearchCriteria::default()
    };
    let assignee = |operator| serde_json::json!({"field": "assignee", "operator": operator, "values": [AGENT]});
    let unassigned = serde_json::json!({"field": "assignee", "operator": "is_not_set"});
    let naming_an_agent = [
        with_conditions(serde_json::json!({"any": [assignee("is"), unassigned]})),
        with_conditions(serde_json::json!({"all": [assignee("is_not")]})),
    ];
    let orders = [
        (SortKey::Started, Direction::Descending, false),
        (SortKey::Started, Direction::Ascending, true),
        (SortKey::Updated, Direction::Descending, true),
        (SortKey::Activity, Direction::Descending, true),
    ];
    let mut listed = 0;
    for criteria in views().into_iter().chain([mentions]).chain(naming_an_agent) {
        for scope in [None, Some(scope_of(AGENT)), Some(scope_of(node::COLLEAGUE))] {
            for (key, direction, count) in orders {
                let mut expected: Vec<_> = node.read_now(|replica| {
                    let mut all = vec![filter::conversations(replica, &criteria).unwrap()];
                    all.extend(scope.iter().map(filter::readable));
                    let (filter, views) = (Filter::And(all), |of: &routing::state::Tenant| {
                        of.conversations(None)
                            .map(|view| memory::Listed::new(of, view))
                            .collect()
                    });
                    let views: Vec<_> = replica.with_tenant(views).unwrap();
                    let matching = views.iter().filter(|view| memory::matches(&filter, view));
                    matching
                        .map(|view| (memory::sort_value(key, view), view.conversation))
                        .collect()
                });
                expected.sort_unstable();
                if direction == Direction::Descending {
                    expected.reverse();
                }
                let mut request = Search {
                    criteria: criteria.clone(),
                    scope: scope.clone(),
                    sort: Sort { key, direction },
                    limit: 7,
                    count,
                    ..Search::default()
                };
                let mut found = Vec::new();
                while found.is_empty() || request.cursor.is_some() {
                    let page = node.query(request.clone()).await;
                    assert!(!count || page.page.total == expected.len() as u64, "{request:?}");
                    request.cursor = page.page.next;
                    found.push(Vec::from_iter(page.found.iter().map(|hit| hit.view.conversation)));
                }
                assert_eq!(
                    found.concat(),
                    Vec::from_iter(expected.iter().map(|one| one.1)),
                    "{request:?}"
                );
                listed += expected.len();
            }
        }
    }
    assert!(listed > 500, "{listed}");
    assert_eq!(node.written().conversations, 4, "only closed conversations are indexed");
}

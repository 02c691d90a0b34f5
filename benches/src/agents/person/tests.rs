//! Feeds an agent the frames of watches. Their socket never connects.

use futures::FutureExt;
use protocol::frames::{Party, Text};
use serde_json::{Value, json};
use tokio::task::LocalSet;

use super::*;
use crate::agents::plan::windows;

const CONVERSATION: ConversationId = ConversationId(7);

/// Calls `test` with an agent who watches what an open inbox does, and whose watches have no items yet.
fn with_agent(test: impl FnOnce(Rc<Person>)) {
    let recorder = Rc::new(Recorder::new(windows([Period::Steady].into_iter(), 0, 600_000)));
    recorder.start_at(Instant::now());
    let network = Network::new(vec![([127, 0, 0, 1], 9).into()], recorder).unwrap();
    let workspace = Rc::new(Workspace {
        network: Rc::new(network),
        tenant: TenantId(1),
        requests: Box::leak(Box::new(Requests::load(true).unwrap())),
    });
    let tasks = LocalSet::new();
    let _entered = tasks.enter();
    let host = Host::new(Rc::clone(&workspace.network), Role::Agent, 0);
    let agent = Person::connect(&workspace, &Rc::default(), host, Some(0), String::new());
    agent.set_screen(Phase::OpenInbox);
    for action in agent.actions(Phase::OpenInbox) {
        if matches!(action, Action::Watch(_)) {
            agent.act(action, Subject::default(), Instant::now());
        }
    }
    test(agent);
}

/// Returns the number of each topic's watch.
fn watches(agent: &Person) -> BTreeMap<String, u32> {
    let page = agent.page.borrow();
    page.watches
        .iter()
        .map(|(number, active)| (active.watch.topic.clone(), *number))
        .collect()
}

fn update(agent: &Rc<Person>, watch: u32, mut fields: Value) {
    fields["watch"] = watch.into();
    agent.receive("watch_update", &fields.to_string());
}

fn load(agent: &Rc<Person>) {
    for watch in watches(agent).into_values() {
        update(agent, watch, json!({"reset": true}));
    }
}

#[test]
fn a_watch_has_loaded_after_the_last_frame_of_its_reset() {
    with_agent(|agent| {
        let is_loaded = || agent.loaded().now_or_never().is_some();
        for fields in [
            json!({"set": {"page": {}}}),
            json!({"reset": true, "more": true}),
            json!({}),
        ] {
            assert!(!is_loaded());
            watches(&agent)
                .into_values()
                .for_each(|watch| update(&agent, watch, fields.clone()));
        }
        assert!(is_loaded());
        let outcome = agent.recorder().close();
        let (record, tally) = &outcome.windows[0];
        assert_eq!((record.whole(Measure::List).unwrap().count, tally.failures), (2, 0));
    });
}

/// Assigns a new chat to the agent.
fn assign(agent: &Person) -> Rc<Chat> {
    let chat = Rc::new(Chat::new(1, 1));
    agent.queue.add(&chat);
    agent.on_routed(&chat.customer, CONVERSATION, Epoch(1), Some(10));
    chat
}

#[test]
fn a_chat_that_a_snapshot_lacks_is_not_assigned_twice() {
    with_agent(|agent| {
        let chat = assign(&agent);
        agent.on_frame(ServerFrame::Snapshot {
            agent_seq: 9,
            at_ms: 90,
            presence: routing::view::Presence::Offline,
            conversations: Vec::new(),
        });
        assert!(agent.assigned().is_empty());
        chat.assigned(1, Epoch(2), 50);
        agent.queue.close(agent.recorder());
        assert_eq!(agent.recorder().close().faults, Faults::default());
    });
}

#[test]
fn a_message_reaches_the_list_when_its_preview_does() {
    for field in ["set", "patch"] {
        with_agent(|agent| {
            load(&agent);
            let chat = assign(&agent);
            chat.sent(0);
            chat.time(agent.recorder(), 0, Instant::now(), agent.watches_list());
            let entry = TranscriptEntry {
                conversation: CONVERSATION,
                seq: 1,
                prev: 0,
                at_ms: 50,
                content: EntryContent::Message {
                    author: Party::Customer,
                    body: Text::plain(&chat.texts[0]),
                },
                by: None,
            };
            agent.receive("entry", &ServerFrame::Entry(entry).to_text());
            for preview in [
                json!(null),
                json!({"text": "Hi"}),
                json!({"at_ms": 49}),
                json!({"at_ms": 50}),
            ] {
                assert!(!agent.recorder().is_idle());
                let items =
                    json!({"page": {"conversations": [CONVERSATION]}, CONVERSATION.to_string(): {"preview": preview}});
                update(&agent, watches(&agent)["conversations"], json!({ field: items }));
            }
            assert!(agent.recorder().is_idle());
            assert_eq!(agent.recorder().close().windows[0].1.failures, 0);
        });
    }
}

#[test]
fn the_bytes_of_updates_are_counted_by_topic() {
    with_agent(|agent| {
        let frame = json!({"watch": watches(&agent)["views"], "set": {"mine": 2}}).to_string();
        (0..2).for_each(|_| agent.receive("watch_update", &frame));
        let expected = [("watch_update views".to_owned(), 2 * frame.len() as u64)];
        assert_eq!(agent.recorder().close().windows[0].1.frame_bytes, expected.into());
    });
}

#[test]
fn a_switch_fetches_only_what_a_reload_has_discarded() {
    with_agent(|agent| {
        let chat = assign(&agent);
        let switch = || {
            let before = agent.requests_in_flight.get();
            agent.page.borrow_mut().selected = None;
            agent.switch_to(&chat, Instant::now());
            agent.requests_in_flight.get() - before
        };
        assert_eq!(switch(), 0);
        agent.reload();
        agent.set_screen(Phase::OpenInbox);
        assert!(switch() > 0);
        assert_eq!(switch(), 0);
    });
}

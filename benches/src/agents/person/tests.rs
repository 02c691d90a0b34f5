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

#[test]
fn a_message_reaches_the_list_when_its_preview_does() {
    with_agent(|agent| {
        load(&agent);
        let chat = Rc::new(Chat::new(1, 1));
        agent.queue.add(&chat);
        agent.on_routed(&chat.customer, CONVERSATION, Epoch(1), Some(10));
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
        };
        agent.receive("entry", &ServerFrame::Entry(entry).to_text());
        for at_ms in [49, 50] {
            assert!(!agent.recorder().is_idle());
            let row = json!({"preview": {"text": "Hi", "from": "customer", "at_ms": at_ms}});
            let set = json!({"page": {"conversations": [CONVERSATION]}, CONVERSATION.to_string(): row});
            update(&agent, watches(&agent)["conversations"], json!({ "set": set }));
        }
        assert!(agent.recorder().is_idle());
    });
}

#[test]
fn no_phase_leaves_an_agent_with_fewer_watches() {
    with_agent(|agent| {
        let topics = || Vec::from_iter(watches(&agent).into_keys());
        let opened = topics();
        for phase in [Phase::AcceptOffer, Phase::SwitchChat, Phase::Resolve, Phase::Search] {
            agent.perform(phase, Subject::default(), Instant::now());
            assert_eq!(topics(), opened, "{phase:?}");
        }
    });
}

//! Mixes the random steps with commands that a proposer builds from stored rows: restores, imports and repeat contacts.

use std::collections::BTreeMap;
use std::sync::Arc;

use proptest::prelude::*;
use proptest::strategy::ValueTree;
use proptest::test_runner::TestRunner;
use routing::command::{Author, Command, Import, ImportSummary, ImportedConversation, ImportedEntry, Principal, Timer};
use routing::event::Phase;
use routing::ids::{ConversationId, CustomerId, Millis};
use routing::platform::keys::CustomerNumber;
use routing::platform::repeats::{MarkId, RepeatBatch, Resolution};
use routing::state::Tenant;

use super::{Step, TENANT, World, agent, body, channel, conversation, queue, step, through_bytes};

/// A step whose command depends on the state. If `is_stale`, its proposer read the stored rows too long ago.
#[derive(Clone, Debug)]
enum StoredStep {
    Other(Box<Step>),
    /// Closes the conversation, and waits until it is evicted.
    Evict(ConversationId),
    Restore {
        conversation: ConversationId,
        is_stale: bool,
        reopens: bool,
    },
    SkipRestore(ConversationId),
    Import {
        imported: Box<ImportedConversation>,
        is_stale: bool,
    },
    CountRepeats {
        repeats: Vec<(MarkId, Resolution)>,
        is_stale: bool,
    },
}

fn imported() -> impl Strategy<Value = ImportedConversation> {
    let (bodies, rating) = (proptest::collection::vec(body(), 0..3), proptest::option::of(1u8..=5));
    let (queue, agent) = (proptest::option::of(queue()), proptest::option::of(agent()));
    (conversation(), channel(), queue, agent, bodies, rating).prop_map(|(id, channel, queue, agent, bodies, rating)| {
        let message = |body| {
            let author = Author::Customer;
            (1_000, ImportedEntry::Message { author, body })
        };
        ImportedConversation {
            id,
            last_seq: 0,
            last_seq_for_customer: 0,
            entries: bodies.into_iter().map(message).collect(),
            summary: Some(ImportSummary {
                customer: CustomerId(format!("customer {}", id.0 % 3)),
                channel,
                queue,
                agent,
                priority: 5,
                assigned_at_ms: agent.map(|_| 2_000),
                first_reply_at_ms: agent.map(|_| 3_000),
                closed_at_ms: 9_000,
                resolved: agent.is_some(),
                disposition: None,
                tags: ["vip".to_owned()].into(),
                attributes: BTreeMap::new(),
                rating: rating.map(|rating| (rating, None)),
                contact: Vec::new(),
                reach: None,
                open: None,
            }),
        }
    })
}

fn repeat() -> impl Strategy<Value = (MarkId, Resolution)> {
    let (queue, agent) = (proptest::option::of(queue()), proptest::option::of(agent()));
    (0u64..1_000_000, channel(), queue, agent).prop_map(|(at_ms, channel, queue, agent)| {
        let id = MarkId {
            at_ms,
            index: 1,
            place: 0,
            customer: CustomerNumber(1),
        };
        let channel = Arc::new(channel);
        (id, Resolution { queue, channel, agent })
    })
}

fn stored_step() -> impl Strategy<Value = StoredStep> {
    let is_stale = || proptest::bool::weighted(0.2);
    let restore =
        (conversation(), is_stale(), any::<bool>()).prop_map(|(conversation, is_stale, reopens)| StoredStep::Restore {
            conversation,
            is_stale,
            reopens,
        });
    let import = (imported().prop_map(Box::new), is_stale())
        .prop_map(|(imported, is_stale)| StoredStep::Import { imported, is_stale });
    let count = (proptest::collection::vec(repeat(), 0..3), is_stale())
        .prop_map(|(repeats, is_stale)| StoredStep::CountRepeats { repeats, is_stale });
    prop_oneof![
        30 => step().prop_map(|step| StoredStep::Other(Box::new(step))),
        4 => conversation().prop_map(StoredStep::Evict),
        4 => restore,
        2 => conversation().prop_map(StoredStep::SkipRestore),
        1 => import,
        1 => count,
    ]
}

fn admin() -> Principal {
    Principal::Admin("root".to_owned())
}

impl World {
    fn tenant(&self) -> &Tenant {
        self.state.tenant(TENANT).expect("the tenant")
    }

    fn is_in_memory(&self, conversation: ConversationId) -> bool {
        self.tenant().conversation(conversation).is_some()
    }

    /// Runs a step, and returns its name if it had an effect.
    fn stored_step(&mut self, step: &StoredStep) -> Option<&'static str> {
        match step.clone() {
            StoredStep::Other(step) => {
                self.step(&step);
                None
            }
            StoredStep::Evict(conversation) => self.evict(conversation).then_some("evict"),
            StoredStep::Restore {
                conversation,
                is_stale,
                reopens,
            } => {
                let is_restored = self.restore(conversation, is_stale);
                if reopens {
                    let by = Author::Supervisor(admin());
                    self.apply(Command::Reopen { conversation, by }, None);
                }
                is_restored.then_some("restore")
            }
            StoredStep::SkipRestore(conversation) => {
                let was_in_memory = self.is_in_memory(conversation);
                self.apply(Command::SkipRestore { conversation }, None);
                assert_eq!(self.is_in_memory(conversation), was_in_memory);
                (!was_in_memory && self.stored.contains_key(&conversation)).then_some("skip restore")
            }
            StoredStep::Import { imported, is_stale } => self.import(*imported, is_stale).then_some("import"),
            StoredStep::CountRepeats { repeats, is_stale } => {
                let before = self.tenant().repeat_progress().batches;
                let batch = RepeatBatch {
                    expected: before.wrapping_sub(u64::from(is_stale)),
                    checked: self.tenant().feed().1,
                    repeats,
                };
                self.apply(Command::CountRepeats(batch), None);
                assert_eq!(self.tenant().repeat_progress().batches, before + u64::from(!is_stale));
                (!is_stale).then_some("count repeats")
            }
        }
    }

    fn evict(&mut self, conversation: ConversationId) -> bool {
        let close = Command::Close {
            conversation,
            by: Author::Supervisor(admin()),
            disposition: None,
            resolved: None,
        };
        self.apply(close, None);
        let timer = Timer::Archive { conversation };
        let Some(due) = self.tenant().views().timers.into_iter().find(|due| due.timer == timer) else {
            return false;
        };
        self.now_ms = self.now_ms.max(due.at_ms as i64);
        self.apply(Command::Fire { timer }, None);
        !self.is_in_memory(conversation)
    }

    fn restore(&mut self, conversation: ConversationId, is_stale: bool) -> bool {
        let Some(closed) = self.stored.get(&conversation).cloned() else {
            return false;
        };
        let expected = (Phase::Closed, closed.view.last_seq, closed.view.epoch);
        let before = self.tenant().conversation(conversation);
        let now_ms = self.state.at_ms().max(self.now_ms as Millis);
        self.apply(closed.into_restore(if is_stale { 0 } else { now_ms }), None);
        let after = self.tenant().conversation(conversation);
        if before.is_some() || is_stale || self.tenant().keys().is_erased(conversation) {
            assert_eq!(after, before);
            return false;
        }
        assert_eq!(
            after.map(|view| (view.phase, view.last_seq, view.epoch)),
            Some(expected)
        );
        true
    }

    fn import(&mut self, imported: ImportedConversation, is_stale: bool) -> bool {
        let (id, before) = (imported.id, self.tenant().imports());
        // This check is the proposer's duty.
        if self.stored.contains_key(&id) {
            return false;
        }
        let was_in_memory = self.is_in_memory(id);
        let import = Import {
            expected: before.wrapping_sub(u64::from(is_stale)),
            by: admin(),
            conversations: vec![imported],
            contacts: Vec::new(),
        };
        self.apply(Command::Import(Box::new(import)), None);
        let is_imported = self.stored.contains_key(&id);
        if is_stale || was_in_memory {
            assert!(!is_imported);
        }
        assert_eq!(self.tenant().imports(), before + u64::from(is_imported));
        assert_eq!(self.is_in_memory(id), was_in_memory);
        is_imported
    }
}

#[test]
fn invariants_hold_and_replicas_agree_with_stored_conversations() {
    let (mut runner, steps) = (TestRunner::deterministic(), stored_step());
    let mut effects: BTreeMap<&str, u32> = BTreeMap::new();
    for _ in 0..30 {
        let (mut one, mut other) = (World::new(), World::new());
        for world in [&mut one, &mut other] {
            world.apply(Command::InitializeKeys { seed: [7; 16] }, None);
        }
        for number in 1..=150 {
            let step = steps.new_tree(&mut runner).expect("a step").current();
            if let Some(name) = one.stored_step(&step) {
                *effects.entry(name).or_default() += 1;
            }
            other.stored_step(&step);
            assert_eq!(one.state.digest(), other.state.digest(), "after {step:?}");
            if number % 20 == 0 {
                other.state = through_bytes(&other.state);
            }
        }
        assert_eq!(one.state.full_hash(), other.state.full_hash());
    }
    for name in ["evict", "restore", "skip restore", "import", "count repeats"] {
        assert!(effects.get(name) >= Some(&10), "too few of {name}: {effects:?}");
    }
}

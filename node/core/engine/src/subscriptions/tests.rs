use std::task::{Context, Poll, Waker};

use cluster::error::ReadError;
use routing::event::AgentItemKind;
use routing::view::Presence;

use super::*;
use crate::metadata::TenantRecord;

const TENANT: TenantId = TenantId(1);
const SHARD: ShardId = ShardId(1);
const CHAT: ConversationId = ConversationId(7);
const AGENT: AgentId = AgentId(9);

fn place_tenant(subscriptions: &Subscriptions, shard: ShardId) {
    let record = TenantRecord {
        tenant: TENANT,
        name: "ours".to_owned(),
        shard: shard.0,
        epoch: 1,
    };
    let mut metadata = subscriptions.inner.directory.write();
    Arc::make_mut(&mut metadata).tenants.insert(TENANT, record);
}

fn subscriptions() -> Subscriptions {
    let subscriptions = Subscriptions::new(1, SharedMetadata::default());
    place_tenant(&subscriptions, SHARD);
    subscriptions
}

fn catch_up(subscriptions: &Subscriptions, shard: ShardId) {
    assert_eq!(subscriptions.choose_source(shard, true), Source::CatchingUp);
    subscriptions.end_catch_up(shard, Ok(1));
}

/// Takes the pushes from an inbox and describes them.
fn received(inbox: &Inbox) -> String {
    let Poll::Ready(pushed) = inbox.poll_take(&Context::from_waker(Waker::noop())) else {
        return String::new();
    };
    let names = pushed.pushes.iter().map(|push| match push {
        Push::Read(_, _, 1) => "applied",
        Push::Read(..) => "pushed",
        Push::Typing(..) => "typing",
        Push::AgentItem(_) => "item",
        Push::Resync(_) | Push::ResyncAgent(_) => "resync",
        other => panic!("{other:?}"),
    });
    names.collect::<Vec<_>>().join(" ")
}

/// Applies an entry with an agent's notification and then a read receipt.
fn apply(subscriptions: &Subscriptions, shard: ShardId) {
    let item = AgentItem {
        agent: AGENT,
        agent_seq: 1,
        at_ms: 1,
        kind: AgentItemKind::Presence {
            presence: Presence::Available,
        },
    };
    let read = Event::Read {
        conversation: CHAT,
        reader: Reader::Customer,
        seq: 1,
    };
    let events = [Event::Agent(item), read].map(|event| TenantEvent { tenant: TENANT, event });
    subscriptions.deliver_applied(shard, &events);
}

/// Offers an update from the replica, and one from the leader together with a typing indicator. Returns what arrives.
fn offer_from_both(subscriptions: &Subscriptions, inbox: &Inbox) -> String {
    apply(subscriptions, SHARD);
    let head = PushHead {
        shard: SHARD.0,
        term: 1,
        number: 1,
    };
    let pushes = [
        WirePushKind::Read(CHAT, Reader::Customer, 2),
        WirePushKind::Typing(CHAT, Reader::Customer, true),
    ];
    subscriptions.take(head, pushes.map(|what| Some(WirePush { tenant: TENANT, what })));
    received(inbox)
}

#[test]
fn durable_updates_come_from_one_source_at_a_time() {
    let (subscriptions, inbox) = (subscriptions(), Inbox::default());
    let _following = subscriptions.follow_conversation(TENANT, CHAT, ListenAs::Staff, inbox.clone());
    assert_eq!(offer_from_both(&subscriptions, &inbox), "typing");

    assert_eq!(subscriptions.choose_source(SHARD, false), Source::Pushed);
    subscriptions.replica_restored(SHARD);
    assert_eq!(offer_from_both(&subscriptions, &inbox), "pushed typing");

    assert_eq!(subscriptions.choose_source(SHARD, true), Source::CatchingUp);
    subscriptions.end_catch_up(SHARD, Err(ReadError::NoLeader(SHARD)));
    assert_eq!(offer_from_both(&subscriptions, &inbox), "typing");

    catch_up(&subscriptions, SHARD);
    assert_eq!(offer_from_both(&subscriptions, &inbox), "resync applied typing");
    assert_eq!(subscriptions.choose_source(SHARD, true), Source::Local);

    subscriptions.replica_restored(SHARD);
    assert_eq!(offer_from_both(&subscriptions, &inbox), "typing");
    assert_eq!(subscriptions.choose_source(SHARD, true), Source::CatchingUp);
    subscriptions.end_catch_up(SHARD, Err(ReadError::Lagging(SHARD)));
    assert_eq!(subscriptions.choose_source(SHARD, true), Source::CatchingUp);
    assert_eq!(offer_from_both(&subscriptions, &inbox), "typing");
}

#[test]
fn erasure_makes_the_followers_read() {
    let (subscriptions, inbox) = (subscriptions(), Inbox::default());
    let _following = subscriptions.follow_conversation(TENANT, CHAT, ListenAs::Staff, inbox.clone());
    for (conversation, expected) in [(ConversationId(8), ""), (CHAT, "resync")] {
        let event = Event::Erased { conversation };
        subscriptions.deliver_applied(SHARD, &[TenantEvent { tenant: TENANT, event }]);
        assert_eq!(received(&inbox), expected);
    }
}

#[test]
fn barrier_does_not_count_for_a_replica_that_was_restored_meanwhile() {
    let subscriptions = subscriptions();
    assert_eq!(subscriptions.choose_source(SHARD, true), Source::CatchingUp);
    subscriptions.replica_restored(SHARD);
    subscriptions.end_catch_up(SHARD, Ok(1));
    assert_eq!(subscriptions.source(SHARD), Source::Undecided);
}

#[test]
fn replica_that_was_cut_off_does_not_deliver_its_backlog() {
    let (subscriptions, inbox) = (subscriptions(), Inbox::default());
    let _following = subscriptions.follow_conversation(TENANT, CHAT, ListenAs::Staff, inbox.clone());
    catch_up(&subscriptions, SHARD);
    let mut followers = subscriptions.inner.followers.lock();
    let heard_at = &mut followers.shards.get_mut(&SHARD).unwrap().heard_at;
    *heard_at = heard_at.map(|at| at - 2 * source::LAG_MAX);
    drop(followers);
    assert_eq!(offer_from_both(&subscriptions, &inbox), "resync typing");

    catch_up(&subscriptions, SHARD);
    assert_eq!(offer_from_both(&subscriptions, &inbox), "resync applied typing");
}

#[test]
fn local_followers_read_at_once_and_get_notifications_last() {
    let (subscriptions, inbox) = (subscriptions(), Inbox::default());
    catch_up(&subscriptions, SHARD);
    let _agent = subscriptions.follow_agent(TENANT, AGENT, inbox.clone());
    let _chat = subscriptions.follow_conversation(TENANT, CHAT, ListenAs::Staff, inbox.clone());
    let _other = subscriptions.follow_conversation(TENANT, CHAT, ListenAs::Staff, Inbox::default());
    apply(&subscriptions, SHARD);
    assert_eq!(received(&inbox), "resync resync applied item");
}

#[test]
fn only_the_shard_that_the_metadata_names_delivers() {
    let (subscriptions, inbox, target) = (subscriptions(), Inbox::default(), ShardId(2));
    catch_up(&subscriptions, SHARD);
    catch_up(&subscriptions, target);
    let _following = subscriptions.follow_conversation(TENANT, CHAT, ListenAs::Staff, inbox.clone());
    assert_eq!(received(&inbox), "resync");

    place_tenant(&subscriptions, target);
    apply(&subscriptions, SHARD);
    assert_eq!(received(&inbox), "");
    subscriptions.tenant_moved(TENANT);
    apply(&subscriptions, target);
    assert_eq!(received(&inbox), "resync applied");
}

/// Returns the subscriber counts for `key` that the next report to the shard's leader would contain, as
/// `(customers, staff)`.
fn reported_counts(subscriptions: &Subscriptions, key: Key) -> Vec<(u32, u32)> {
    let followers = subscriptions.inner.followers.lock();
    let added = followers.shards[&SHARD].unsent.added.clone();
    let changes = followers.changes(&key, &added);
    changes
        .map(|(_, _, listeners)| (listeners.customers, listeners.staff))
        .collect()
}

#[test]
fn brief_customer_connection_is_reported() {
    let (subscriptions, to) = (subscriptions(), Inbox::default());
    let key = (TENANT, Followed::Conversation(CHAT));

    let staff = subscriptions.follow_conversation(TENANT, CHAT, ListenAs::Staff, to.clone());
    assert_eq!(reported_counts(&subscriptions, key), [(0, 1)]);
    let customer = subscriptions.follow_conversation(TENANT, CHAT, ListenAs::Customer, to);
    assert_eq!(reported_counts(&subscriptions, key), [(1, 1)]);
    drop(customer);
    assert_eq!(
        reported_counts(&subscriptions, key),
        [(1, 1), (0, 1)],
        "connected, then disconnected"
    );
    drop(staff);
    assert_eq!(reported_counts(&subscriptions, key), [(1, 0), (0, 0)]);
    let mut followers = subscriptions.inner.followers.lock();
    let listening = followers.shards.get_mut(&SHARD).unwrap();
    listening.unsent.added.clear();
    let left: Vec<Key> = listening.recently_left().collect();
    assert_eq!(left, [key], "only departed customers are reported to a new leader");
}

#[test]
fn brief_agent_connection_is_reported() {
    let subscriptions = subscriptions();
    drop(subscriptions.follow_agent(TENANT, AGENT, Inbox::default()));
    let key = (TENANT, Followed::Agent(AGENT));
    assert_eq!(reported_counts(&subscriptions, key), [(0, 1), (0, 0)]);
}

//! Tests of delivery scheduling.

use super::*;

const HOUR_MS: u64 = 3_600_000;

fn event(number: u64, subject: &str) -> Arc<OutboundEvent> {
    Arc::new(OutboundEvent {
        number,
        id: number.to_string(),
        kind: "conversation.message".to_owned(),
        subject: subject.to_owned(),
        at_ms: number,
        body: Default::default(),
    })
}

fn with(events: &[(u64, &str)]) -> DeliveryQueue {
    let mut all = DeliveryQueue::new(DeliveryProgress::default());
    for (number, subject) in events {
        all.push_event(*number, Some(event(*number, subject)));
    }
    all
}

fn due(all: &mut DeliveryQueue, now_ms: Millis) -> Vec<u64> {
    std::iter::from_fn(|| all.next(now_ms))
        .map(|event| event.number)
        .collect()
}

#[test]
fn replaced_events_keep_their_order_and_discarded_ones_are_not_retried() {
    let mut all = with(&[(1, "hana"), (2, "hana"), (3, "b")]);
    assert_eq!(due(&mut all, 0), [1, 3]);
    all.replace(event(1, ""));
    all.replace(event(2, ""));
    all.discard(3, false);
    assert!(all.queued().iter().all(|event| event.subject.is_empty()));
    assert_eq!(due(&mut all, 0), [0; 0], "2 waits for 1");
    all.record_outcome(3, DeliveryOutcome::Rejected("400".to_owned()), 0);
    all.record_outcome(1, DeliveryOutcome::Delivered, 0);
    assert_eq!(due(&mut all, HOUR_MS), [2]);
    assert_eq!(all.checkpoint().open.len(), 1);
}

#[test]
fn events_are_ordered_per_subject_without_blocking_other_subjects() {
    let mut all = with(&[(1, "a"), (2, "a"), (3, "b"), (4, "a")]);
    assert_eq!(due(&mut all, 0), [1, 3]);
    all.record_outcome(3, DeliveryOutcome::Delivered, 0);
    assert_eq!(due(&mut all, 0), [0; 0]);
    all.record_outcome(1, DeliveryOutcome::Rejected("400".to_owned()), 0);
    assert_eq!(due(&mut all, 0), [0; 0], "2 waits for 1");
    all.push_event(5, Some(event(5, "b")));
    assert_eq!(due(&mut all, 0), [5]);
    assert_eq!(due(&mut all, 2_000), [1]);
    all.record_outcome(1, DeliveryOutcome::Delivered, 2_000);
    assert_eq!(due(&mut all, 2_000), [2]);
    let open: Vec<_> = all.checkpoint().open.keys().copied().collect();
    assert_eq!((all.checkpoint().read, open), (5, vec![2, 4, 5]));
}

#[test]
fn new_leader_resends_only_unacknowledged_events() {
    let mut all = with(&[(1, "a"), (2, "b"), (3, "b")]);
    all.push_event(4, None);
    due(&mut all, 0);
    all.record_outcome(1, DeliveryOutcome::Delivered, 0);
    let kept = DeliveryProgress::read(&all.checkpoint().write(), 0);
    assert_eq!(&kept, all.checkpoint());
    let mut next = DeliveryQueue::new(kept);
    for number in [2, 3] {
        next.push_event(number, Some(event(number, "b")));
    }
    assert_eq!((next.checkpoint().read, due(&mut next, 0)), (4, vec![2]));
    assert_eq!(
        DeliveryProgress::read("", 7).read,
        7,
        "a new webhook starts at the feed position of its creation"
    );
}

#[test]
fn unavailable_receiver_is_retried_with_backoff_one_event_at_a_time() {
    let mut all = with(&[(1, "a"), (2, "b"), (3, "c")]);
    assert_eq!(due(&mut all, 0), [1, 2, 3]);
    for number in 1..=3 {
        all.record_outcome(number, DeliveryOutcome::Unavailable("refused".to_owned(), 0), 0);
    }
    assert_eq!(
        all.checkpoint().down.as_ref().map(|down| down.attempts),
        Some(1),
        "concurrent failures count as one attempt"
    );
    assert_eq!(due(&mut all, 0), [0; 0]);
    let mut now_ms = 0;
    let mut tries = 0;
    while all.checkpoint().stopped.is_none() {
        now_ms = all.due_ms().expect("a retry is scheduled");
        let sent = due(&mut all, now_ms);
        assert_eq!(sent.len(), 1, "at {now_ms}");
        all.record_outcome(sent[0], DeliveryOutcome::Unavailable("refused".to_owned(), 0), now_ms);
        tries += 1;
    }
    assert!((72 * HOUR_MS..73 * HOUR_MS).contains(&now_ms), "{now_ms}");
    assert!(
        (7_000..9_000).contains(&tries),
        "expected one attempt every 30 s: {tries}"
    );
    assert_eq!((due(&mut all, now_ms * 2), all.due_ms()), (vec![], None));

    let mut kept = all.checkpoint().clone();
    kept.requeue(None);
    let mut back = DeliveryQueue::new(kept);
    for (number, subject) in [(1, "a"), (2, "b"), (3, "c")] {
        back.push_event(number, Some(event(number, subject)));
    }
    assert_eq!(due(&mut back, now_ms), [1, 2, 3], "nothing was lost");
}

#[test]
fn event_rejected_for_three_days_is_dead_lettered_and_unblocks_its_subject() {
    let mut all = with(&[(1, "a"), (2, "a")]);
    let mut now_ms = 0;
    while all.checkpoint().parked.is_empty() {
        assert_eq!(due(&mut all, now_ms), [1]);
        all.record_outcome(1, DeliveryOutcome::Rejected("500".to_owned()), now_ms);
        now_ms = all.due_ms().unwrap_or(0).max(now_ms);
    }
    assert!(now_ms >= 72 * HOUR_MS - 14_400_000 * 2, "{now_ms}");
    assert_eq!(due(&mut all, now_ms), [2]);
    let mut kept = all.checkpoint().clone();
    kept.requeue(None);
    assert_eq!(kept.open.keys().copied().collect::<Vec<_>>(), [1, 2]);
    kept.requeue(Some(0));
    assert_eq!((kept.read, kept.open.len()), (0, 0), "all events are replayed");
}

#[test]
fn event_in_flight_is_not_dead_lettered_to_free_capacity() {
    let last = WEBHOOK_HELD_MAX as u64 + 1;
    let mut all = DeliveryQueue::new(DeliveryProgress::default());
    for number in 1..=last {
        all.push_event(number, Some(event(number, &number.to_string())));
        assert_eq!(due(&mut all, 0), [number]);
        if number < last {
            all.record_outcome(number, DeliveryOutcome::Rejected("400".to_owned()), 0);
        }
    }
    let again = due(&mut all, HOUR_MS);
    assert_eq!(again, (1..WEBHOOK_CONCURRENCY as u64).collect::<Vec<_>>());
    all.record_outcome(last, DeliveryOutcome::Rejected("400".to_owned()), HOUR_MS);
    let parked: Vec<_> = all.checkpoint().parked.keys().copied().collect();
    assert_eq!(
        parked,
        [WEBHOOK_CONCURRENCY as u64],
        "the oldest event that is not in flight"
    );
    all.record_outcome(1, DeliveryOutcome::Rejected("400".to_owned()), HOUR_MS);
    assert!(due(&mut all, 2 * HOUR_MS).contains(&1), "the event is retried");
}

#[test]
fn rejected_events_do_not_fill_the_queue_or_overflow_the_checkpoint() {
    let subjects: Vec<String> = (0..WEBHOOK_HELD_MAX as u64 + 50).map(|n| n.to_string()).collect();
    let mut all = DeliveryQueue::new(DeliveryProgress::default());
    for (number, subject) in (1..).zip(&subjects) {
        assert!(all.has_capacity());
        all.push_event(number, Some(event(number, subject)));
        assert_eq!(due(&mut all, 0), [number]);
        all.record_outcome(number, DeliveryOutcome::Rejected("x".repeat(500)), 0);
    }
    assert_eq!(
        (all.checkpoint().open.len(), all.checkpoint().parked.len()),
        (WEBHOOK_HELD_MAX, 50)
    );
    for number in 1_000..1_000 + (WEBHOOK_OPEN_MAX + WEBHOOK_PARKED_MAX) as u64 {
        all.push_event(number, Some(event(number, "one")));
        all.kept.parked.entry(number - 900).or_insert_with(|| DeadLetter {
            at_ms: u64::MAX,
            answer: "y".repeat(RESPONSE_EXCERPT_MAX),
        });
    }
    while all.kept.parked.len() > WEBHOOK_PARKED_MAX {
        all.kept.parked.pop_first();
    }
    while all.kept.open.len() > WEBHOOK_OPEN_MAX {
        all.kept.open.pop_last();
    }
    let most = all.checkpoint().write().len();
    assert!(most < routing::limits::CHECKPOINT_MAX_BYTES, "{most}");
}

#[test]
fn gone_stops_delivery_and_expired_events_are_counted() {
    let mut all = with(&[(1, "a")]);
    due(&mut all, 0);
    all.record_outcome(1, DeliveryOutcome::Gone, 5);
    assert!(!all.has_capacity() && all.next(u64::MAX).is_none());
    let mut late = DeliveryQueue::new(DeliveryProgress::default());
    late.skip_to(11);
    assert_eq!((late.checkpoint().read, late.checkpoint().missed), (10, 10));
}

fn batching(events: &[(u64, &str)], concurrency: usize, batch_size: usize) -> DeliveryQueue {
    let mut queue = with(events);
    queue.limits = DeliveryLimits {
        concurrency,
        batch_size,
    };
    queue
}

fn batches(queue: &mut DeliveryQueue, now_ms: Millis) -> Vec<Vec<u64>> {
    std::iter::from_fn(|| queue.next_batch(now_ms))
        .map(|batch| batch.iter().map(|event| event.number).collect())
        .collect()
}

#[test]
fn a_subject_is_in_one_batch_at_a_time() {
    let events = [
        (1, "a"),
        (2, "b"),
        (3, "a"),
        (4, "b"),
        (5, "c"),
        (6, "d"),
        (7, "e"),
        (8, "f"),
    ];
    let mut queue = batching(&events, 2, 3);
    assert_eq!(batches(&mut queue, 0), [[1, 2, 3], [5, 6, 7]]);
    queue.record_batch(&[5, 6, 7], &DeliveryOutcome::Delivered, 0);
    assert_eq!(batches(&mut queue, 0), [[8]], "4 waits for 2");
    queue.record_batch(&[1, 2, 3], &DeliveryOutcome::Delivered, 0);
    assert_eq!(batches(&mut queue, 0), [[4]]);
}

#[test]
fn a_rejected_batch_is_split_so_that_only_the_failing_subject_waits() {
    let rejected = DeliveryOutcome::Rejected("400".to_owned());
    let mut queue = batching(&[(1, "a"), (2, "b"), (3, "a")], 8, 10);
    assert_eq!(batches(&mut queue, 0), [[1, 2, 3]]);
    queue.record_batch(&[1, 2, 3], &rejected, 0);
    assert_eq!(batches(&mut queue, 0), [[1], [2]]);
    queue.record_batch(&[1], &rejected, 0);
    queue.record_batch(&[2], &DeliveryOutcome::Delivered, 0);
    for (number, subject) in [(4, "a"), (5, "b"), (6, "c")] {
        queue.push_event(number, Some(event(number, subject)));
    }
    assert_eq!(batches(&mut queue, HOUR_MS), [vec![1], vec![5, 6]]);
}

#[test]
fn an_undeliverable_event_is_dead_lettered_at_once() {
    let too_large = DeliveryOutcome::Undeliverable("too large".to_owned());
    let mut queue = batching(&[(1, "a"), (2, "a")], 8, 10);
    assert_eq!(batches(&mut queue, 0), [[1, 2]]);
    queue.record_batch(&[1, 2], &too_large, 0);
    assert_eq!(batches(&mut queue, 0), [[1]]);
    queue.record_batch(&[1], &too_large, 0);
    assert_eq!(batches(&mut queue, 0), [[2]]);
    assert_eq!(queue.checkpoint().parked.keys().collect::<Vec<_>>(), [&1]);
}

#[test]
fn events_behind_a_rejected_one_leave_room_for_other_subjects() {
    let mut queue = with(&[]);
    for number in 1..=WEBHOOK_OPEN_MAX as u64 {
        queue.push_event(number, Some(event(number, "a")));
    }
    assert!(!queue.has_capacity());
    assert_eq!(due(&mut queue, 0), [1]);
    queue.record_outcome(1, DeliveryOutcome::Rejected("400".to_owned()), 0);
    assert!(queue.has_capacity());
}

#[test]
fn server_errors_for_all_events_lose_none_and_fit_in_the_checkpoint() {
    let mut queue = batching(&[], usize::MAX, 1);
    let count = (WEBHOOK_OPEN_MAX + WEBHOOK_BLOCKED_MAX) as u64;
    for number in (1..=count).map(|number| number * 10_000) {
        queue.push_event(number, Some(event(number, &number.to_string())));
    }
    for number in due(&mut queue, 0) {
        queue.record_outcome(number, DeliveryOutcome::ServerError("5".repeat(500)), 0);
    }
    let stored = queue.checkpoint().write();
    assert!(stored.len() < routing::limits::CHECKPOINT_MAX_BYTES, "{}", stored.len());
    let progress = DeliveryProgress::read(&stored, 0);
    assert!(progress.down.is_some() && progress.parked.is_empty());
    assert_eq!(progress.open.len() as u64, count);
    assert!(progress.open.keys().eq(queue.checkpoint().open.keys()));
}

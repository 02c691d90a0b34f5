//! Generators of random commands for participants, snoozes, callbacks, calendars, ratings and platform features.

use proptest::collection::vec;
use proptest::option;
use proptest::prelude::*;
use routing::command::*;
use routing::conversation::channels::{ChannelAddress, DeliveryStatus, SentMessage};
use routing::conversation::chat::{ChatEventKind, ChatInput, RecordChatEvent, ResolvedStart};
use routing::conversation::features::{BotState, PushChange, PushSubscription, PushTransport};
use routing::conversation::files::Blob;
use routing::conversation::turn::{BotActions, BotOutcome, Turn};
use routing::event::ConversationView;
use routing::helpdesk::{Editor, StatusChange, Update};
use routing::ids::*;
use routing::platform::automation::{AutomationCommand, MacroRun, Operation, Plan, Step};
use routing::platform::contacts::ContactUpdate;
use routing::platform::keys::RuleNumber;
use routing::settings::resources::{CheckpointSlot, Needed, ResourceChange, ResourceContent, ResourceId};
use routing::settings::*;

use super::{agent, author, body, conversation, epoch, principal, queue};

/// The time at which a run starts.
const START_MS: u64 = 1_000_000;

fn turn() -> impl Strategy<Value = Command> {
    let then = prop_oneof![
        Just(BotOutcome::Wait),
        (queue(), option::of(agent())).prop_map(|(queue, agent)| BotOutcome::Handoff { queue, agent }),
        any::<bool>().prop_map(|resolved| BotOutcome::Close { resolved }),
    ];
    let moves =
        (vec(body(), 0..3), option::of(body()), option::of(0u8..7), then).prop_map(|(messages, note, rating, then)| {
            BotActions {
                messages,
                note,
                rating,
                then,
                state: Some(BotState {
                    bot: AgentId(1),
                    read: 0,
                    language: "en".to_owned(),
                    flow: None,
                }),
            }
        });
    let owner = option::of((agent(), epoch(), moves));
    (conversation(), option::of(0u8..11), owner).prop_map(|(conversation, priority, owner)| {
        Command::ApplyTurn(Box::new(Turn {
            conversation,
            after: None,
            attributes: Default::default(),
            tags: Default::default(),
            priority,
            owner,
        }))
    })
}

fn feature_command() -> impl Strategy<Value = Command> {
    let tags = || proptest::collection::btree_set("[ab]", 0..2);
    prop_oneof![
        (conversation(), tags(), tags()).prop_map(|(conversation, add, remove)| Command::ChangeTags {
            conversation,
            add,
            remove
        }),
        (conversation(), any::<bool>()).prop_map(|(conversation, subscribes)| Command::SetPushSubscription {
            conversation,
            change: match subscribes {
                true => PushChange::Add(PushSubscription {
                    account: "push".to_owned(),
                    address: "token".to_owned(),
                    transport: PushTransport::Fcm,
                }),
                false => PushChange::Clear,
            },
        }),
    ]
}

pub(super) fn triage() -> impl Strategy<Value = Command> {
    let editor = || (principal(), prop::bool::weighted(0.8)).prop_map(|(by, supervising)| Editor { by, supervising });
    let status = prop_oneof![
        Just(StatusChange::Open),
        Just(StatusChange::Pending),
        (0u64..900_000).prop_map(|ms| StatusChange::SnoozedUntil(START_MS + ms)),
        Just(StatusChange::Resolved),
    ];
    let fields = (
        option::of(status),
        option::of(option::weighted(0.8, agent())),
        option::weighted(0.2, queue()),
        option::weighted(0.2, 0u8..11),
        option::weighted(0.2, any::<bool>()),
        option::weighted(0.2, "[ab]"),
    );
    let update = fields.prop_map(|(status, assignee, queue, priority, spam, subject)| {
        Box::new(Update {
            status,
            assignee,
            queue,
            priority,
            spam,
            attributes: subject
                .map(|text| ("subject".to_owned(), Some(Value::Text(text))))
                .into_iter()
                .collect(),
            ..Update::default()
        })
    });
    let update = update.boxed();
    let operation =
        prop_oneof![3 => update.clone().prop_map(Operation::Update), 1 => body().prop_map(Operation::Reply)];
    let steps = vec(
        operation.prop_map(|operation| Step {
            action: String::new(),
            operation,
        }),
        2..4,
    );
    let run = (conversation(), editor(), steps).prop_map(|(conversation, editor, mut steps)| {
        // Validation allows one change of status, and no action marks spam.
        let mut has_status = false;
        for step in &mut steps {
            if let Operation::Update(update) = &mut step.operation {
                (update.status, update.spam) = (update.status.filter(|_| !has_status), None);
                has_status |= update.status.is_some();
            }
        }

        let plan = Plan {
            name: "macro".to_owned(),
            title: String::new(),
            steps,
        };
        Command::Automation(Box::new(AutomationCommand::RunMacro(MacroRun {
            plan,
            conversation,
            editor,
            may_write: true,
        })))
    });
    let update =
        (conversation(), editor(), update).prop_map(|(conversation, editor, update)| Command::UpdateConversation {
            conversation,
            editor,
            update,
        });
    let merge = (conversation(), conversation(), editor()).prop_map(|(conversation, source, editor)| {
        Command::MergeConversations {
            conversation,
            source,
            editor,
        }
    });
    let disable = (agent(), any::<bool>()).prop_map(|(agent, disabled)| Command::SetAgentDisabled { agent, disabled });
    prop_oneof![8 => update, 4 => run, 2 => merge, 1 => disable, 3 => ticket().prop_map(Command::Ticket)].boxed()
}

fn ticket() -> BoxedStrategy<TicketCommand> {
    let by = || Principal::Admin("root".to_owned());
    let customer = || (0u8..4).prop_map(|n| CustomerId(format!("customer {n}")));
    let to = || {
        option::of(Just(ChannelAddress {
            account: "line".into(),
            address: "someone".into(),
        }))
    };
    let split = (conversation(), option::of(body())).prop_map(|(source, message)| TicketOrigin::Split {
        source,
        message,
        email: None,
    });
    let origin = prop_oneof![body().prop_map(TicketOrigin::Note), split];
    let routing = (super::channel(), super::classification(), option::of(agent()));
    let open = (conversation(), customer(), to(), routing, origin).prop_map(
        move |(conversation, customer, to, (channel, classification, assignee), origin)| {
            TicketCommand::Open(Box::new(NewTicket {
                conversation,
                channel,
                customer,
                to,
                attributes: Default::default(),
                tags: Default::default(),
                classification,
                by: by(),
                assignee,
                origin,
            }))
        },
    );
    let change = (conversation(), customer(), to()).prop_map(move |(conversation, customer, to)| {
        TicketCommand::ChangeCustomer(Box::new(CustomerChange {
            conversation,
            editor: Editor {
                by: by(),
                supervising: true,
            },
            customer,
            earlier: Vec::new(),
            to,
            attributes: Default::default(),
        }))
    });
    let follow_up = conversation().prop_map(|conversation| TicketCommand::FollowUp { conversation });
    prop_oneof![open, change, follow_up].boxed()
}

fn role() -> impl Strategy<Value = Role> {
    prop_oneof![
        3 => Just(Role::Consult),
        4 => Just(Role::Conference),
        1 => Just(Role::Monitor),
        1 => Just(Role::Whisper),
        1 => Just(Role::Barge),
    ]
}

pub(super) fn schedule() -> impl Strategy<Value = Schedule> {
    let at_ms = || (0u64..400_000).prop_map(|ms| START_MS + ms);
    let until = prop_oneof![
        at_ms().prop_map(|at_ms| ScheduleUntil::At { at_ms }),
        (agent(), at_ms()).prop_map(|(agent, latest_ms)| ScheduleUntil::AgentReturns { agent, latest_ms }),
    ];
    (until, any::<bool>()).prop_map(|(until, keep_age)| Schedule { until, keep_age })
}

fn calendar() -> impl Strategy<Value = CalendarId> {
    (1u128..3).prop_map(CalendarId)
}

/// Generates opening hours that are usually valid. Occasionally one period starts exactly when the previous one ends.
fn hours() -> impl Strategy<Value = Vec<OpenHours>> {
    let pair = (0u64..60_000, 1u64..60_000);
    (0u64..300_000, proptest::collection::vec(pair, 0..3)).prop_map(|(first, pairs)| {
        let mut at = START_MS + first;
        let open = |(closed_ms, open_ms): (u64, u64)| {
            let from_ms = at + closed_ms;
            at = from_ms + open_ms;
            OpenHours { from_ms, to_ms: at }
        };
        pairs.into_iter().map(open).collect()
    })
}

/// Extends generated queue settings with after-hours handling and, in 40% of cases, a calendar.
pub(super) fn with_hours(
    settings: impl Strategy<Value = (QueueId, QueueSettings)>,
) -> impl Strategy<Value = (QueueId, QueueSettings)> {
    let when_closed = prop_oneof![
        Just(WhenClosed::Reject),
        Just(WhenClosed::Wait),
        Just(WhenClosed::Offline {
            text: "closed".to_owned()
        }),
        queue().prop_map(WhenClosed::MoveQueue),
    ];
    let calendar = proptest::option::weighted(0.4, calendar());
    let absent = prop_oneof![
        Just(AbsentAssignee::Keep),
        Just(AbsentAssignee::RequeueOnReply),
        (0u64..60_000).prop_map(AbsentAssignee::RequeueAfterMs),
    ];
    let all = (settings, calendar, when_closed, absent, prop::bool::weighted(0.2));
    all.prop_map(|((id, settings), calendar, when_closed, absent_assignee, pick_only)| {
        let settings = QueueSettings {
            absent_assignee,
            pick_only,
            calendar,
            when_closed,
            ..settings
        };
        (id, settings)
    })
}

/// Generates changes to a small set of resources, some of which refer to each other or to a queue.
fn resources() -> impl Strategy<Value = Command> {
    let resource = || ("[ab]", "[cde]").prop_map(|(kind, name)| ResourceId { kind, name });
    let needed = prop_oneof![resource().prop_map(Needed::Resource), queue().prop_map(Needed::Queue)];
    let content = proptest::collection::vec(needed, 0..2).prop_map(|needs| ResourceContent {
        body: "{}".into(),
        needs,
    });
    let change = (
        resource(),
        proptest::option::of(0u64..9),
        proptest::option::weighted(0.7, content),
    );
    let change = change.prop_map(|(resource, expected, content)| ResourceChange {
        resource,
        expected,
        content,
    });
    let changes = proptest::collection::vec(change, 1..3);
    changes.prop_map(|changes| Command::ChangeResources {
        changes,
        by: Principal::Admin("root".to_owned()),
        note: String::new(),
    })
}

/// Generates commands for contacts, files, erasure, mentions, bots and channels. Their targets may not exist.
fn platform() -> impl Strategy<Value = Command> {
    let customer = || (0u8..4).prop_map(|n| CustomerId(format!("customer {n}")));
    let file = || (1u128..4).prop_map(FileId);
    let by = || Principal::Admin("root".to_owned());
    let bytes = || prop_oneof![Just(0u64), Just(3), Just(65_536), Just(65_540), Just(u64::MAX)];
    prop_oneof![
        ("[ab]", "[cde]", 0u64..3, "[a-z]{0,4}").prop_map(|(kind, name, expected, content)| Command::Checkpoint {
            slot: CheckpointSlot::Progress,
            resource: ResourceId { kind, name },
            expected,
            content: content.into(),
        }),
        (customer(), customer()).prop_map(|(visitor, customer)| Command::Identify { visitor, customer }),
        (customer(), customer(), any::<bool>()).prop_map(move |(customer, other, merged)| {
            let news = vec![(customer, ContactUpdate::Merge { other, merged })];
            Command::UpdateContacts {
                updates: news,
                by: by(),
            }
        }),
        (file(), conversation(), bytes()).prop_map(move |(file, conversation, bytes)| Command::BeginFile {
            file,
            conversation,
            by: by(),
            name: "a.png".to_owned(),
            bytes,
            role: routing::conversation::files::FileRole::Message,
        }),
        (file(), conversation(), 0usize..3, 0usize..4).prop_map(move |(file, conversation, bytes, role)| {
            use routing::conversation::files::{FileRole, SmallFile};
            let attachment = FileRole::EmailAttachment(routing::command::Author::Customer);
            Command::StoreFile(Box::new(SmallFile {
                file,
                conversation,
                by: by(),
                name: "a.png".to_owned(),
                role: [attachment, FileRole::EmailContent, FileRole::Staged, FileRole::Download][role].clone(),
                media_type: "image/png".to_owned(),
                sha256: [0; 32],
                content: Blob(vec![7; bytes].into()),
            }))
        }),
        (file(), bytes(), bytes()).prop_map(|(file, offset, bytes)| Command::AppendFile {
            file,
            offset,
            content: Blob(vec![7; bytes.min(70_000) as usize].into()),
        }),
        file().prop_map(|file| Command::FinishFile {
            file,
            media_type: "image/png".to_owned(),
            sha256: [0; 32],
            elsewhere: false,
        }),
        file().prop_map(|file| Command::RemoveFile { file }),
        (conversation(), file(), bytes(), any::<bool>()).prop_map(move |(conversation, file, bytes, erased)| {
            let file = routing::conversation::files::StoredFile {
                conversation,
                file,
                bytes,
                by_visitor: false,
            };
            match erased {
                true => Command::ReleaseFiles { files: vec![file] },
                false => Command::DeleteFile { file, by: by() },
            }
        }),
        (conversation(), proptest::option::of(customer()), any::<bool>()).prop_map(move |(id, customer, place)| {
            use routing::platform::holds::HoldTarget;
            let target = customer.map_or(HoldTarget::Conversation(id), HoldTarget::Contact);
            match place {
                true => Command::PlaceHold {
                    target,
                    reason: "case 1".to_owned(),
                    customers: Vec::new(),
                    conversations: Vec::new(),
                    by: by(),
                },
                false => Command::ReleaseHold { target, by: by() },
            }
        }),
        (conversation(), 0u64..4, agent(), body()).prop_map(move |(conversation, seq, agent, body)| {
            Command::Redact(Box::new(routing::command::Redaction {
                conversation,
                seq,
                expected: None,
                prev_for_customer: 0,
                at_ms: 0,
                kind: routing::command::RedactedKind::Note(routing::command::Principal::Agent(agent)),
                body,
                attributes: Default::default(),
                by: by(),
            }))
        }),
        (0u128..4, proptest::option::of(0u128..4)).prop_map(|(id, removed)| {
            use routing::platform::archive::{ArchiveObject, ObjectId, ObjectKind};
            let object = ArchiveObject {
                id: ObjectId(id),
                kind: ObjectKind::Reports {
                    from_ms: 0,
                    until_ms: 1,
                },
                bytes: 1,
                sha256: [0; 32],
                index: 0,
                items: 1,
                sealed_at_ms: u64::MAX,
            };
            Command::UpdateArchive {
                add: vec![object],
                remove: removed.map(ObjectId).into_iter().collect(),
                rekeyed: Vec::new(),
            }
        }),
        any::<[u8; 16]>().prop_map(|seed| Command::InitializeKeys { seed }),
        (conversation(), customer()).prop_map(move |(conversation, customer)| Command::Erase {
            conversations: vec![conversation],
            customers: vec![customer],
            by: by(),
        }),
        (0u64..3, 0u32..3).prop_map(|(before_ms, rule)| Command::PurgeBefore {
            rule: RuleNumber(rule),
            before_ms,
        }),
        conversation().prop_map(move |conversation| Command::RecordView { conversation, by: by() }),
        (conversation(), agent(), body(), vec(agent(), 0..3)).prop_map(|(conversation, agent, body, whom)| {
            Command::Mention {
                conversation,
                agent,
                body,
                recipients: whom,
            }
        }),
        (agent(), 0u128..3, any::<Option<bool>>()).prop_map(|(agent, view, shared)| Command::PutView {
            agent,
            view: routing::ids::ViewId(view),
            saved: shared.map(|shared| routing::settings::saved_views::SavedView {
                name: "Open".to_owned(),
                filter: [("status".to_owned(), "open".to_owned())].into(),
                shared
            }),
        }),
        write_records(),
        (agent(), 0u64..40).prop_map(|(agent, until)| Command::MarkMentionsSeen { agent, until }),
        conversation().prop_map(|conversation| Command::RequestHuman { conversation }),
        turn(),
        (
            conversation(),
            customer(),
            0u64..6,
            any::<bool>(),
            body(),
            proptest::option::of(sender_claim())
        )
            .prop_map(
                |(conversation, customer, provider, goes_on, body, claim)| Command::ReceiveMessage {
                    from: ChannelAddress {
                        account: "line".into(),
                        address: customer.0.as_str().into()
                    },
                    chat: claim.is_none().then(|| Box::new(chat_input(provider))),
                    claim,
                    provider,
                    thread: goes_on.then_some(conversation),
                    continues_recent: goes_on,
                    is_opt_out: goes_on,
                    conversation,
                    channel: Channel("chat".to_owned()),
                    customer,
                    attributes: Default::default(),
                    classification: Classification {
                        queues: vec![QueueId(1)],
                        ..Default::default()
                    },
                    body,
                }
            ),
        (conversation(), customer(), body(), 0u64..3).prop_map(|(conversation, customer, body, minutes)| {
            Command::BeginOutbound {
                to: ChannelAddress {
                    account: "line".into(),
                    address: customer.0.as_str().into(),
                },
                conversation,
                channel: Channel("chat".to_owned()),
                customer,
                attributes: Default::default(),
                queue: QueueId(1),
                body,
                reply_window_ms: minutes * 60_000,
                pace_ms: 1_000,
            }
        }),
        (conversation(), customer(), any::<bool>()).prop_map(|(conversation, customer, joins)| {
            let reach = ChannelAddress {
                account: "line".into(),
                address: customer.0.as_str().into(),
            };
            Command::SetExternalParticipant {
                conversation,
                name: "driver".to_owned(),
                contact: joins.then_some((reach, customer)),
            }
        }),
        (conversation(), body(), any::<bool>(), 0u64..4).prop_map(|(conversation, body, starts_side, of)| {
            let email = routing::conversation::email::Email {
                account: "line".to_owned(),
                to: vec![Default::default()],
                composition: Some(Default::default()),
                ..Default::default()
            };
            let author = Author::Supervisor(Principal::Admin("root".to_owned()));
            match of {
                0 | 1 => Command::SendEmail(Box::new(SendEmail {
                    conversation,
                    author,
                    body,
                    email,
                    starts_side,
                    staged: Vec::new(),
                })),
                _ => Command::RecordEmail(Box::new(RecordEmail {
                    conversation,
                    of,
                    email,
                    includes: Vec::new(),
                })),
            }
        }),
        (conversation(), customer()).prop_map(|(conversation, customer)| {
            Command::ChangeChannel(Box::new(routing::conversation::channels::ChannelChange {
                conversation,
                by: Principal::Admin("ops".to_owned()),
                channel: Channel("line".to_owned()),
                to: ChannelAddress {
                    account: "line".into(),
                    address: customer.0.as_str().into(),
                },
                customer,
                attributes: [].into(),
            }))
        }),
        feature_command(),
        (conversation(), customer(), 0u64..9, 0usize..4, any::<bool>()).prop_map(
            |(conversation, customer, provider, kind, is_found)| {
                Command::RecordChatEvent(Box::new(RecordChatEvent {
                    from: ChannelAddress {
                        account: "line".into(),
                        address: customer.0.as_str().into(),
                    },
                    provider,
                    customer,
                    conversation: is_found.then_some(conversation),
                    fallback: Some(ResolvedStart {
                        conversation,
                        channel: Channel("chat".to_owned()),
                        classification: Classification {
                            queues: vec![QueueId(1)],
                            ..Default::default()
                        },
                    }),
                    kind: [
                        ChatEventKind::Echo,
                        ChatEventKind::Referral,
                        ChatEventKind::AddressChange,
                        ChatEventKind::Other,
                    ][kind],
                    attributes: Default::default(),
                    input: chat_input(provider),
                }))
            }
        ),
        (conversation(), file()).prop_map(|(conversation, file)| Command::FailDownload {
            conversation,
            file,
            reason: String::new(),
        }),
        (conversation(), 0u64..9, 0usize..7).prop_map(|(conversation, seq, delivery)| Command::UpdateDelivery {
            sent: SentMessage::Entry { conversation, seq },
            status: [
                DeliveryStatus::Accepted(Some(seq)),
                DeliveryStatus::PartAccepted(seq),
                DeliveryStatus::Delivered,
                DeliveryStatus::Read,
                DeliveryStatus::Bounced(Box::new(routing::conversation::channels::Bounce {
                    id: seq,
                    recipients: Vec::new(),
                    reason: String::new(),
                    is_side: false,
                    reopens: true,
                })),
                DeliveryStatus::Failed(String::new()),
                DeliveryStatus::Missed(String::new())
            ][delivery]
                .clone(),
        }),
    ]
}

fn chat_input(provider: u64) -> ChatInput {
    ChatInput {
        target: provider.checked_sub(1),
        details: Some("{}".to_owned()),
        files: Vec::from_iter((provider < 3).then_some(FileId(provider.into()))),
        ..ChatInput::default()
    }
}

pub(super) fn setting() -> impl Strategy<Value = Command> {
    let until = || (0u64..600_000).prop_map(|ms| START_MS + ms);
    prop_oneof![
        4 => (calendar(), hours(), until()).prop_map(|(calendar, hours, covered_until_ms)| {
            let name = format!("calendar {calendar}");
            let settings = CalendarSettings { name, time_zone: "UTC".to_owned(), ..CalendarSettings::default() };
            Command::PutCalendar { calendar, given: Calendar { settings, hours, covered_until_ms, ..Calendar::default() } }
        }),
        1 => calendar().prop_map(|calendar| Command::RemoveCalendar { calendar }),
        1 => resources(),
        3 => platform(),
        1 => (calendar(), 0u64..40, hours(), until()).prop_map(|(calendar, version, hours, covered_until_ms)| {
            Command::ExtendCalendar { calendar, version, hours, covered_until_ms }
        }),
    ]
}

pub(super) fn command() -> impl Strategy<Value = Command> {
    prop_oneof![9 => single_command(), 1 => transaction()]
}

fn transaction() -> impl Strategy<Value = Command> {
    use routing::platform::feature_history::{Audience, FeatureEntry, FeatureEvent};
    use routing::platform::records::RecordId;

    let command = proptest::option::of(single_command());
    let records = (write_records(), any::<bool>()).prop_map(|(command, is_of_conversation)| {
        let Command::WriteRecords(mut write) = command else {
            unreachable!()
        };
        let owner = write.parts.first().and_then(|part| part.value.conversation);
        for (id, _) in write.changes.iter_mut().filter(|_| is_of_conversation) {
            *id = RecordId::of_conversation("conversation/test".to_owned(), owner.unwrap_or(ConversationId(1)));
        }
        *write
    });
    let audience = prop_oneof![Just(Audience::Staff), Just(Audience::Everyone)];
    let entry = (conversation(), audience).prop_map(|(conversation, audience)| {
        let (kind, json) = ("test".to_owned(), "{}".to_owned());
        (conversation, FeatureEntry { kind, audience, json })
    });
    let event = proptest::option::of(conversation()).prop_map(|conversation| FeatureEvent {
        kind: "test.happened".to_owned(),
        conversation,
        json: "{}".to_owned(),
    });
    (command, records, vec(entry, 0..2), vec(event, 0..2)).prop_map(|(command, records, entries, events)| {
        Command::Transaction(Box::new(routing::command::Transaction {
            command,
            records,
            entries,
            events,
            ..Default::default()
        }))
    })
}

fn single_command() -> impl Strategy<Value = Command> {
    let (c, a, e) = (conversation, agent, epoch);
    prop_oneof![
        3 => (c(), a(), e(), a(), role()).prop_map(|(conversation, by, epoch, agent, role)| {
            Command::Invite { conversation, by, epoch, agent, role }
        }),
        4 => (c(), a(), any::<bool>()).prop_map(|(conversation, agent, accept)| {
            Command::AnswerInvitation { conversation, agent, accept }
        }),
        5 => (c(), a(), role()).prop_map(|(conversation, agent, role)| Command::JoinAs { conversation, agent, role }),
        2 => (c(), a()).prop_map(|(conversation, agent)| Command::LeaveConversation { conversation, agent }),
        1 => (c(), a(), e(), a()).prop_map(|(conversation, by, epoch, agent)| {
            Command::RemoveParticipant { conversation, by, epoch, agent }
        }),
        2 => (c(), a(), e(), a()).prop_map(|(conversation, by, epoch, to)| {
            Command::CompleteTransfer { conversation, by, epoch, to }
        }),
        2 => (c(), a(), body()).prop_map(|(conversation, agent, body)| {
            Command::PostWhisper { conversation, agent, body }
        }),
        3 => (c(), a(), body()).prop_map(|(conversation, agent, body)| {
            Command::PostMessage { conversation, author: Author::Participant { agent }, body }
        }),
        4 => (c(), author(), schedule()).prop_map(|(conversation, by, schedule)| {
            Command::Schedule { conversation, by, schedule }
        }),
        2 => (c(), author()).prop_map(|(conversation, by)| Command::CancelSchedule { conversation, by }),
        2 => (c(), author(), "[0-9]{0,4}").prop_map(|(conversation, by, contact)| {
            Command::RequestCallback { conversation, by, contact }
        }),
        2 => (c(), 0u8..7).prop_map(|(conversation, rating)| Command::Rate { conversation, rating, comment: None }),
        1 => (c(), any::<bool>()).prop_map(|(conversation, excluded)| Command::SetRatingExcluded { conversation, excluded }),
    ]
}

/// Returns a command that uses the conversation's current assignee, participants and epoch, so it is likely to be
/// valid.
pub(super) fn rightly(view: &ConversationView, owner: AgentId, act: u8) -> Command {
    let (conversation, epoch) = (view.conversation, view.epoch);
    let other = AgentId(owner.0 % 3 + 1);
    let (by, agent) = (owner, other);
    let beside = view.participants.first().map_or(other, |(agent, _)| *agent);
    match act % 8 {
        0 => Command::Invite {
            conversation,
            by,
            epoch,
            agent,
            role: Role::Conference,
        },
        1 => Command::Invite {
            conversation,
            by,
            epoch,
            agent,
            role: Role::Consult,
        },
        2..=4 => Command::AnswerInvitation {
            conversation,
            agent: view.invited.first().map_or(other, |(agent, _, _)| *agent),
            accept: true,
        },
        5 => Command::CompleteTransfer {
            conversation,
            by,
            epoch,
            to: beside,
        },
        6 => Command::RemoveParticipant {
            conversation,
            by,
            epoch,
            agent: beside,
        },
        _ => Command::Schedule {
            conversation,
            by: Author::Agent { agent: owner, epoch },
            schedule: Schedule {
                until: ScheduleUntil::AgentReturns {
                    agent: other,
                    latest_ms: START_MS + 600_000,
                },
                keep_age: epoch.0.is_multiple_of(2),
            },
        },
    }
}

fn sender_claim() -> impl Strategy<Value = Box<routing::conversation::email::SenderClaim>> {
    (0u8..3, 0u8..3, 0u8..6).prop_map(|(id, parent, kind)| {
        Box::new(routing::conversation::email::SenderClaim {
            email: routing::conversation::email::Email {
                message_id: Some(id.to_string()),
                references: vec![parent.to_string()],
                side: (kind == 0).then_some(1),
                automatic: (kind == 1).then(|| routing::conversation::channels::AUTO_REPLY.to_owned()),
                ..Default::default()
            },
            quarantine: (kind == 2).then_some(routing::conversation::quarantine::QuarantineReason::Spam),
            ..Default::default()
        })
    })
}

fn write_records() -> impl Strategy<Value = Command> {
    use routing::platform::records::{RecordCondition, RecordId, RecordPart, RecordValue, RecordWrite};

    let owner = proptest::option::of(conversation());
    ("[ab]", any::<u128>(), owner, any::<[bool; 4]>()).prop_map(|(key, id, conversation, choices)| {
        let [stages, must_be_new, puts, deletes] = choices;
        let record = RecordId {
            collection: "test".to_owned(),
            key,
        };
        let part = RecordPart {
            value: RecordValue {
                id,
                bytes: 1,
                conversation,
            },
            offset: 0,
            content: routing::conversation::files::Blob([7].into()),
        };
        let mut write = RecordWrite::default();
        write.parts.extend(stages.then_some(part));
        write
            .conditions
            .extend(must_be_new.then(|| RecordCondition::Version(record.clone(), 0)));
        write.changes.extend(puts.then(|| (record.clone(), Some(id))));
        write.changes.extend(deletes.then_some((record, None)));
        Command::WriteRecords(Box::new(write))
    })
}

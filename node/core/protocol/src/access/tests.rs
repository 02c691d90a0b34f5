use super::*;
use routing::ids::{Channel, ConversationId, QueueId};

const QUEUE: QueueId = QueueId(7);

fn view(phase: Phase, agent: Option<AgentId>) -> ConversationView {
    ConversationView {
        conversation: ConversationId(1),
        channel: Channel("web_chat".into()),
        customer: CustomerId("ann".into()),
        phase,
        queue: Some(QUEUE),
        priority: 5,
        agent,
        epoch: Epoch(3),
        deadline_ms: None,
        last_seq: 0,
        last_seq_for_customer: 0,
        started_at_ms: 0,
        since_ms: 0,
        customer_present: true,
        attributes: Arc::default(),
        features: Default::default(),
        read: Vec::new(),
        disposition: None,
        explanation: None,
        also_offered: Vec::new(),
        participants: Vec::new(),
        invited: Vec::new(),
        schedule: None,
        callback: None,
        rule: None,
        relaxed: 0,
        rating: None,
        entered: None,
        required: Vec::new(),
        preferred: Vec::new(),
        selectors: Vec::new(),
        answered_at_ms: None,
        ended_at_ms: None,
        outcome: None,
        served_ms: 0,
        number: 1,
        status: routing::helpdesk::ConversationStatus::Open,
        customer_phase: match phase {
            Phase::Offered => Phase::Waiting,
            Phase::WrapUp => Phase::Closed,
            other => other,
        },
        assignee: agent.filter(|_| phase != Phase::Offered),
        team: None,
        live: true,
        spam: false,
        quarantine: None,
        merged_into: None,
        merged: Vec::new(),
        updated_at_ms: 0,
        awaiting_reply: false,
        snoozed_until_ms: None,
        undo_by: None,
        sla: None,
    }
}

fn identity(role: &str, who: IdentityKind) -> Identity {
    Identity::new(TenantId(1), who, built_in_role(role).unwrap())
}

fn customer(name: &str) -> Identity {
    Identity::for_customer(TenantId(1), CustomerId(name.into()))
}

fn agent(id: u128, queues: &[QueueId]) -> Identity {
    identity(
        "agent",
        IdentityKind::Agent {
            agent: AgentId(id),
            settings: Arc::new(AgentSettings {
                queues: routing::settings::Membership::plain(queues.iter().copied()),
                ..AgentSettings::default()
            }),
        },
    )
}

fn supervisor() -> Identity {
    identity(
        "supervisor",
        IdentityKind::Agent {
            agent: AgentId(9),
            settings: Arc::default(),
        },
    )
}

#[test]
fn other_customers_conversations_are_hidden() {
    for phase in [Phase::Waiting, Phase::Assigned, Phase::Closed] {
        let view = view(phase, Some(AgentId(1)));
        assert_eq!(permit_on(&customer("ann"), Action::PostMessage, &view), Ok(()));
        for action in Action::ALL {
            assert_eq!(
                permit_on(&customer("bob"), action, &view),
                Err(Denied::Hidden),
                "{action:?}"
            );
        }
    }
}

#[test]
fn customer_cannot_perform_staff_actions() {
    let view = view(Phase::Assigned, Some(AgentId(1)));
    let allowed: Vec<_> = Action::ALL
        .into_iter()
        .filter(|&action| permit_on(&customer("ann"), action, &view).is_ok())
        .collect();
    use Action::*;
    assert_eq!(
        allowed,
        [
            Read,
            PostMessage,
            MarkRead,
            Typing,
            SetAttributes,
            Close,
            Reopen,
            Resume,
            Schedule,
            CancelSchedule,
            RequestCallback,
            WantPerson,
            Rate,
            SetPushSubscription
        ]
    );
}

/// Returns a conversation that involves four agents. Agent 1 is the assignee, agent 2 participates in `role`, agent 3
/// is invited, and agent 4 has an offer.
fn with_company(role: Role) -> ConversationView {
    ConversationView {
        participants: vec![(AgentId(2), role)],
        invited: vec![(AgentId(3), Role::Consult, 99)],
        also_offered: vec![AgentId(4)],
        ..view(Phase::Assigned, Some(AgentId(1)))
    }
}

#[test]
fn participant_permissions_follow_their_role() {
    use Action::*;
    let allowed = |who: &Identity, role| -> Vec<_> {
        let acts = [
            Read,
            MarkRead,
            PostMessage,
            Typing,
            PostNote,
            Whisper,
            Close,
            Transfer,
            Invite,
        ];
        acts.into_iter()
            .filter(|&action| permit_on(who, action, &with_company(role)).is_ok())
            .collect()
    };
    let (agent, speaker) = (
        agent(2, &[]),
        vec![Read, MarkRead, PostMessage, Typing, PostNote, Whisper],
    );
    assert_eq!(allowed(&agent, Role::Conference), speaker);
    assert_eq!(allowed(&agent, Role::Consult), [Read, MarkRead, PostNote, Whisper]);
    let supervisor = identity(
        "supervisor",
        IdentityKind::Agent {
            agent: AgentId(2),
            settings: Arc::default(),
        },
    );
    assert!(allowed(&supervisor, Role::Barge).contains(&Typing));
    for unseen in [Role::Monitor, Role::Whisper] {
        assert!(!allowed(&supervisor, unseen).contains(&Typing), "{unseen:?}");
    }
}

#[test]
fn invited_agent_can_read_and_answer_the_invitation() {
    let view = with_company(Role::Consult);
    for who in [3, 4] {
        assert_eq!(permit_on(&agent(who, &[]), Action::Read, &view), Ok(()));
        assert!(permit_on(&agent(who, &[]), Action::PostNote, &view).is_err());
    }
    assert_eq!(permit_on(&agent(3, &[]), Action::AnswerInvitation, &view), Ok(()));
    assert_eq!(permit_on(&agent(5, &[QUEUE]), Action::Read, &view), Err(Denied::Hidden));
}

#[test]
fn assignee_needs_an_epoch_but_participant_does_not() {
    let view = with_company(Role::Conference);
    let participant = Author::Participant { agent: AgentId(2) };
    assert_eq!(agent(2, &[]).speaker(None, Some(&view)), Ok(participant.clone()));
    assert_eq!(
        agent(2, &[]).speaker(None, None),
        Ok(participant),
        "a retry after the participant left"
    );
    assert_eq!(agent(1, &[]).speaker(None, Some(&view)), Err(Denied::EpochMissing));
    assert!(matches!(
        agent(1, &[]).speaker(Some(Epoch(3)), None),
        Ok(Author::Agent { .. })
    ));
    assert!(matches!(
        supervisor().speaker(None, Some(&view)),
        Ok(Author::Supervisor(_))
    ));
    assert_eq!(customer("ann").speaker(None, Some(&view)), Ok(Author::Customer));
}

#[test]
fn customer_sees_only_assignee_and_speaking_participants() {
    let seen = |role| {
        let view = with_company(role);
        [1, 2, 3, 4].map(|agent| Viewer::Customer.can_see_participant(AgentId(agent), &view))
    };
    assert_eq!(seen(Role::Conference), [true, true, false, false]);
    assert_eq!(seen(Role::Barge), [true, true, false, false]);
    for unseen in [Role::Consult, Role::Monitor, Role::Whisper] {
        assert_eq!(seen(unseen), [true, false, false, false], "{unseen:?}");
    }
}

#[test]
fn agent_reads_queued_conversations_and_acts_on_assigned_ones() {
    let waiting = view(Phase::Waiting, None);
    assert_eq!(permit_on(&agent(1, &[QUEUE]), Action::Read, &waiting), Ok(()));
    assert!(matches!(
        permit_on(&agent(1, &[QUEUE]), Action::PostNote, &waiting),
        Err(Denied::Forbidden(_))
    ));
    assert_eq!(permit_on(&agent(1, &[]), Action::Read, &waiting), Err(Denied::Hidden));

    let mine = view(Phase::Assigned, Some(AgentId(1)));
    assert_eq!(permit_on(&agent(1, &[]), Action::PostNote, &mine), Ok(()));
    assert_eq!(permit_on(&agent(2, &[QUEUE]), Action::Read, &mine), Err(Denied::Hidden));
    let offered = view(Phase::Offered, Some(AgentId(1)));
    assert_eq!(
        permit_on(&agent(2, &[QUEUE]), Action::Read, &offered),
        Err(Denied::Hidden)
    );
}

#[test]
fn override_manual_assign_and_pull_require_permission() {
    let waiting = view(Phase::Waiting, None);
    for action in [Action::Override, Action::AssignByHand, Action::Pull] {
        assert!(matches!(
            permit_on(&agent(1, &[QUEUE]), action, &waiting),
            Err(Denied::Forbidden(_))
        ));
        assert_eq!(permit_on(&supervisor(), action, &waiting), Ok(()));
    }
}

#[test]
fn agent_commands_require_an_epoch() {
    assert_eq!(agent(1, &[]).author(None), Err(Denied::EpochMissing));
    assert_eq!(
        agent(1, &[]).author(Some(Epoch(3))),
        Ok(Author::Agent {
            agent: AgentId(1),
            epoch: Epoch(3)
        })
    );
    assert_eq!(
        supervisor().author(None),
        Ok(Author::Supervisor(Principal::Agent(AgentId(9))))
    );
    assert_eq!(customer("ann").author(Some(Epoch(3))), Ok(Author::Customer));
}

#[test]
fn customer_cannot_set_keep_age() {
    assert!(permit_keep_age(&customer("ann"), true).is_err());
    assert_eq!(permit_keep_age(&customer("ann"), false), Ok(()));
    assert_eq!(permit_keep_age(&agent(1, &[]), true), Ok(()));
}

fn member(permissions: &[Permission]) -> Identity {
    Identity {
        permissions: Permissions::of(permissions),
        ..supervisor()
    }
}

fn allowed_actions(who: &Identity, view: &ConversationView) -> Vec<Action> {
    let all = Action::ALL.into_iter();
    all.filter(|&action| permit_on(who, action, view).is_ok()).collect()
}

#[test]
fn read_only_person_can_only_read() {
    let reader = Identity {
        permissions: built_in_role("read_only").unwrap(),
        ..supervisor()
    };
    for assignee in [AgentId(1), AgentId(9)] {
        let view = view(Phase::Assigned, Some(assignee));
        assert_eq!(allowed_actions(&reader, &view), [Action::Read, Action::Why]);
    }
    let frames = crate::frames::ClientFrame::REQUIREMENTS.iter();
    let frames = frames.filter(|(_, requirement)| reader.check(*requirement).is_ok());
    let names: Vec<_> = frames.map(|(name, _)| *name).collect();
    assert_eq!(
        names,
        [
            "hello",
            "follow",
            "unfollow",
            "viewing",
            "watch_inbox",
            "watch",
            "unwatch",
            "ping",
            "pong"
        ]
    );
}

#[test]
fn api_key_can_do_what_its_scopes_say() {
    use Action::*;
    let view = view(Phase::Assigned, Some(AgentId(1)));
    let allowed = |scope| {
        let key = Identity::new(
            TenantId(1),
            IdentityKind::ApiKey("crm".into()),
            Permissions::of(&[scope]),
        );
        allowed_actions(&key, &view)
    };
    assert_eq!(allowed(Permission::ConversationsRead), [Read, Why]);
    assert_eq!(
        allowed(Permission::ConversationsWrite),
        [PostMessage, PostNote, SetAttributes, Tag]
    );
    assert!(allowed(Permission::ConversationsHandle).is_empty());
}

#[test]
fn reading_and_writing_do_not_allow_managing() {
    use Permission::*;
    let writer = member(&[ConversationsHandle, ConversationsRead, ConversationsWrite]);
    let view = view(Phase::Assigned, Some(AgentId(1)));
    assert_eq!(permit_on(&writer, Action::PostMessage, &view), Ok(()));
    for action in [Action::Close, Action::Transfer, Action::Schedule, Action::AssignByHand] {
        assert!(
            matches!(permit_on(&writer, action, &view), Err(Denied::Forbidden(_))),
            "{action:?}"
        );
    }
}

#[test]
fn team_hides_other_queues_unless_the_person_is_involved() {
    let limited_to = |queue| Identity {
        queues: QueueScope::Only(Arc::new([queue].into())),
        ..supervisor()
    };
    let others = view(Phase::Assigned, Some(AgentId(1)));
    assert_eq!(permit_on(&limited_to(QUEUE), Action::Close, &others), Ok(()));
    let outsider = limited_to(QueueId(8));
    for action in Action::ALL {
        assert_eq!(permit_on(&outsider, action, &others), Err(Denied::Hidden), "{action:?}");
    }
    let own = view(Phase::Assigned, Some(AgentId(9)));
    assert_eq!(permit_on(&outsider, Action::Close, &own), Ok(()));
}

#[test]
fn requirements_and_permissions_round_trip_as_text() {
    for text in [
        "public",
        "staff",
        "operator",
        "authenticated",
        "customer",
        "customer | audit:read",
    ] {
        assert_eq!(text.parse::<Requirement>().unwrap().to_string(), text);
    }
    for text in ["", "contacts", "contacts:read | public"] {
        assert!(text.parse::<Requirement>().is_err(), "{text}");
    }
    for permission in Permission::ALL {
        assert_eq!(serde_json::json!(permission), permission.as_str());
        assert_eq!(permission.as_str().parse(), Ok(permission));
    }
}

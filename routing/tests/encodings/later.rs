//! Commands that came after version 1, as samples.

use routing::channels::{Fate, OutboundStart, Reach, Sent};
use routing::command::*;
use routing::customers::Known;
use routing::documents::{DocumentChange, DocumentContent, DocumentId, Needed};
use routing::files::Blob;
use routing::ids::*;
use routing::keys::RuleNumber;
use routing::turn::{Moves, Then, Turn};

use super::{A, C, Q, admin, asked, body, classification};

pub(super) fn of_version_2() -> Vec<Command> {
    vec![Command::OverrideConversation {
        conversation: C,
        by: admin(),
        change: Override::Skills {
            required: asked(3),
            preferred: asked(1),
        },
    }]
}

pub(super) fn of_version_3() -> Vec<Command> {
    let timer = Timer::LetIn { queue: Q };
    let document = |name: &str| DocumentId {
        kind: "macro".to_owned(),
        name: name.to_owned(),
    };
    let content = DocumentContent {
        body: r#"{"text":"Good day."}"#.into(),
        needs: vec![Needed::Queue(Q), Needed::Document(document("other"))],
    };
    let changes = [("greeting", Some(content)), ("gone", None)].map(|(name, content)| DocumentChange {
        document: document(name),
        expected: Some(3),
        content,
    });
    let documents = Command::ChangeDocuments {
        changes: changes.into(),
        by: admin(),
        note: "new words".to_owned(),
    };
    let checkpoint = Command::Checkpoint {
        document: document("greeting"),
        expected: 2,
        content: r#"{"read":7}"#.into(),
    };
    [
        vec![Command::Fire { timer }, documents, checkpoint],
        customers(),
        files(),
        forgetting(),
        mentions(),
        channels(),
        turns(),
    ]
    .concat()
}

fn channels() -> Vec<Command> {
    let receive = Command::Receive {
        from: reach(),
        provider: 7,
        thread: None,
        goes_on: true,
        stops: true,
        conversation: C,
        channel: Channel("line".to_owned()),
        customer: CustomerId("line:U1".to_owned()),
        attributes: Default::default(),
        classification: classification(),
        body: body(),
    };
    let fates = [Fate::Taken(Some(8)), Fate::Failed("blocked".to_owned())].map(|fate| Command::Fate {
        sent: Sent::Entry {
            conversation: C,
            seq: 2,
        },
        fate,
    });
    let read = Command::Fate {
        sent: Sent::Known {
            customer: CustomerId("line:U1".to_owned()),
            id: 8,
        },
        fate: Fate::Read,
    };
    let outbound = Command::BeginOutbound {
        to: reach(),
        conversation: C,
        channel: Channel("line".to_owned()),
        customer: CustomerId("line:U1".to_owned()),
        attributes: Default::default(),
        queue: Q,
        body: body(),
        answers_ms: 86_400_000,
        pace_ms: 600,
    };
    [vec![receive, read], fates.into(), vec![outbound]].concat()
}

pub(super) fn outbound_delivery() -> Vec<Command> {
    let start = OutboundStart {
        to: reach(),
        conversation: C,
        channel: Channel("line".to_owned()),
        customer: CustomerId("line:U1".to_owned()),
        attributes: Default::default(),
        classification: classification(),
        message: Some(body()),
        schedule: None,
        callback: None,
    };
    let timer = Timer::DeliveryDeadline { conversation: C };
    vec![Command::StartOutbound(Box::new(start)), Command::Fire { timer }]
}

fn reach() -> Reach {
    Reach {
        account: "line".into(),
        address: "U1".into(),
    }
}

fn mentions() -> Vec<Command> {
    let mention = Command::Mention {
        conversation: C,
        agent: A,
        body: body(),
        whom: vec![A],
    };
    let person = Command::WantPerson { conversation: C };
    vec![mention, Command::SeeMentions { agent: A, until: 7 }, person]
}

fn forgetting() -> Vec<Command> {
    let forget = Command::Forget {
        conversations: vec![C],
        customers: vec![CustomerId("hana".to_owned())],
        by: admin(),
    };
    let before = Command::ForgetBefore {
        rule: RuleNumber::named("chats"),
        before_ms: 1_795_233_600_000,
    };
    let look = Command::Look {
        conversation: C,
        by: admin(),
    };
    let change = Command::NoteChange {
        did: "put_key".to_owned(),
        to: "main".to_owned(),
        by: admin(),
    };
    vec![Command::BeginKeys { seed: [7; 16] }, forget, before, look, change]
}

fn customers() -> Vec<Command> {
    let hana = || CustomerId("hana".to_owned());
    let guest = || CustomerId("guest-7".to_owned());
    let fields = [("plan", Some(Value::Text("gold".to_owned()))), ("debt", None)];
    let known = [
        Known::Fields(fields.map(|(name, value)| (name.to_owned(), value)).into()),
        Known::Address {
            channel: Channel("email".to_owned()),
            address: "hana@example.org".to_owned(),
            theirs: true,
        },
        Known::Other {
            other: guest(),
            merged: false,
        },
    ];
    let learn = Command::LearnOfCustomers {
        news: known.map(|known| (hana(), known)).into(),
        by: admin(),
    };
    let identify = Command::Identify {
        visitor: guest(),
        customer: hana(),
    };
    vec![learn, identify]
}

fn files() -> Vec<Command> {
    let file = FileId(0x0190_aaaa_bbbb_7ccc_8ddd_eeee_ffff_0005);
    vec![
        Command::BeginFile {
            file,
            conversation: C,
            by: admin(),
            name: "bill.pdf".to_owned(),
            bytes: 70_000,
        },
        Command::AppendFile {
            file,
            offset: 65_536,
            content: Blob([1, 2, 255].into()),
        },
        Command::FinishFile {
            file,
            media_type: "application/pdf".to_owned(),
            sha256: [9; 32],
            elsewhere: true,
        },
        Command::RemoveFile { file, bytes: 70_000 },
    ]
}

fn turns() -> Vec<Command> {
    let moves = Moves {
        messages: vec![body()],
        note: Some(body()),
        rating: Some(4),
        then: Then::HandOver {
            queue: Q,
            agent: Some(A),
        },
    };
    let turn = Turn {
        conversation: C,
        after: Some(3),
        attributes: [("order".to_owned(), Some(Value::Number(5)))].into(),
        priority: Some(8),
        owner: Some((A, Epoch(7), moves)),
    };
    vec![Command::Turn(Box::new(turn))]
}

pub(super) fn of_version_4() -> Vec<Command> {
    vec![Command::Reroute {
        conversation: C,
        classification: Some(classification()),
    }]
}

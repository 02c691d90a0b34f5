//! Edge cases of the readers. The samples in `node/acceptance/importers/samples` cover whole imports.

use std::io::{BufRead as _, BufReader, Write as _};
use std::net::{TcpListener, TcpStream};
use std::sync::Mutex;

use base64::prelude::{BASE64_URL_SAFE_NO_PAD, Engine as _};
use serde_json::{Value, json};

use super::*;
use crate::record::{Author, Content, Conversation, Item, Record, Status};

const TIME: &str = "2024-03-01T10:00:00Z";

fn options() -> Options {
    Options {
        staff: vec!["@Shop.example".to_owned()],
        token: Some("secret".to_owned()),
        done: HashSet::from(["99".to_owned()]),
    }
}

fn read_file(format: Format, name: &str, content: &str) -> Vec<Item> {
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path().join(name);
    std::fs::write(&path, content).unwrap();
    open(format, path.to_str().unwrap(), &options())
        .unwrap()
        .map(Result::unwrap)
        .collect()
}

/// Reads an API. `respond` gets the end of the path and the URL, and returns a body or a status code.
fn read_api(format: Format, respond: impl Fn(&str, &Url) -> Value + Sync) -> Result<Vec<Item>> {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let address = listener.local_addr().unwrap();
    thread::scope(|scope| {
        scope.spawn(|| {
            for mut stream in listener.incoming().map(Result::unwrap) {
                let lines = BufReader::new(&stream).lines().map(Result::unwrap);
                let head: Vec<_> = lines.take_while(|line| !line.is_empty()).collect();
                let Some(target) = head.first().and_then(|line| line.split(' ').nth(1)) else {
                    return;
                };
                let url = Url::parse(&format!("http://{address}{target}")).unwrap();
                let body = respond(url.path().rsplit('/').next().unwrap(), &url);
                let (status, body) = (body.as_u64().unwrap_or(200), body.to_string());
                let headers = format!(
                    "Connection: close\r\nLocation: http://127.0.0.1:1/\r\nContent-Length: {}",
                    body.len()
                );
                stream
                    .write_all(format!("HTTP/1.1 {status} \r\n{headers}\r\n\r\n{body}").as_bytes())
                    .unwrap();
            }
        });
        let items = open(format, &format!("http://{address}/accounts/1"), &options()).and_then(Iterator::collect);
        // A connection without a request stops the server.
        TcpStream::connect(address).unwrap();
        items
    })
}

fn parameter(url: &Url, name: &str) -> u64 {
    url.query_pairs()
        .find(|(key, _)| key == name)
        .map_or(0, |(_, value)| value.parse().unwrap())
}

fn conversations(items: &[Item]) -> Vec<&Conversation> {
    items
        .iter()
        .filter_map(|item| match &item.record {
            Record::Conversation(conversation) => Some(&**conversation),
            _ => None,
        })
        .collect()
}

fn transcript(conversation: &Conversation) -> Vec<String> {
    let lines = conversation.messages.iter().map(|message| {
        let author = match &message.author {
            Author::Customer => "customer".to_owned(),
            Author::Agent(agent) => format!("agent {}", agent.name),
            Author::ThirdParty(name) => format!("other {name}"),
            Author::System => "system".to_owned(),
        };
        format!(
            "{author}{}: {}",
            if message.note { " (note)" } else { "" },
            message.text
        )
    });
    lines.collect()
}

/// Asserts the start of each omission's line in the report.
#[track_caller]
fn assert_omissions(items: &[Item], expected: &[&str]) {
    let lines = items.iter().filter_map(|item| match &item.record {
        Record::Rejected(omission) => Some(format!("{} rejected: {}", item.location, omission.reason)),
        Record::Skipped(omission) => Some(format!("{} skipped: {}", item.location, omission.reason)),
        _ => None,
    });
    let lines: Vec<_> = lines.collect();
    let is_match = lines.iter().zip(expected).all(|(line, start)| line.starts_with(start));
    assert!(is_match && lines.len() == expected.len(), "{lines:#?}");
}

#[test]
fn token_goes_only_to_the_help_desk() {
    let credentials = Credentials::new(Format::Zammad, "https://desk.example", &options()).unwrap();
    let headers = |url| credentials.headers_for(&Url::parse(url).unwrap());
    assert_eq!(
        headers("https://desk.example/file")[AUTHORIZATION],
        "Token token=secret"
    );
    for other in [
        "http://desk.example",
        "https://desk.example:8443",
        "https://cdn.desk.example",
    ] {
        assert!(headers(other).is_empty(), "{other}");
    }
    assert!(Credentials::new(Format::Zammad, "http://desk.example", &options()).is_err());
    let redirected = read_api(Format::Chatwoot, |_, _| json!(302)).unwrap_err();
    assert!(
        redirected.to_string().contains("not sent to another host"),
        "{redirected}"
    );
}

#[test]
fn rate_limit_delay_follows_either_header() {
    for (name, value, seconds) in [
        ("retry-after", 7, 7),
        ("x-ratelimit-reset", 1_004, 4),
        ("x-ratelimit-reset", 900, 1),
    ] {
        let headers = HeaderMap::from_iter([(name.parse().unwrap(), value.into())]);
        assert_eq!(api::rate_limit_delay(&headers, 1_000).as_secs(), seconds);
    }
}

#[test]
fn list_that_ignores_pagination_is_an_error() {
    let error = read_api(Format::Zammad, |_, _| json!([{"id": 1, "name": "new"}])).unwrap_err();
    assert!(error.to_string().contains("previous page again"), "{error}");
}

#[test]
fn zendesk_export_reports_each_bad_line_and_continues() {
    let comment = |author, public| json!({"author_id": author, "created_at": TIME, "public": public, "body": "Hi"});
    let ticket = |id: u32, status: &str, comments: Value| {
        json!({"id": id, "created_at": TIME, "status": status, "comments": comments, "requester": {"id": 1, "role": "end-user"},
            "collaborator": [{"id": 2, "role": "end-user", "name": "Ben"},
                {"id": 4, "role": "end-user", "name": "Cy", "email": "cy@example.org"}]}).to_string()
    };
    let lines = [
        "{\"id\": 1, \"sta".to_owned(),
        ticket(2, "deleted", json!([])),
        ticket(3, "closed", json!([{"error": "MaximumCommentsSizeExceeded"}])),
        ticket(4, "closed", json!([{"created_at": "yesterday"}])),
        ticket(99, "closed", json!([comment(1, true)])),
        ticket(
            6,
            "hold",
            json!([
                comment(1, true),
                comment(2, true),
                comment(4, true),
                comment(3, false),
                comment(-1, true)
            ]),
        ),
    ];
    let items = read_file(Format::Zendesk, "a.json", &lines.join("\r\n"));
    assert_omissions(
        &items,
        &[
            "a.json:1 rejected: the line is not valid JSON",
            "a.json:2 skipped: the ticket is deleted",
            "a.json:3 rejected: the export lacks the ticket's comments",
            "a.json:4 rejected: comments: [0].created_at",
        ],
    );
    let ticket = conversations(&items)[0];
    assert_eq!(
        transcript(ticket),
        [
            "customer: Hi",
            "other Ben: Hi",
            "other cy@example.org: Hi",
            "agent Zendesk user 3 (note): Hi",
            "system: Hi"
        ]
    );
    assert_eq!((ticket.status, items[4].warnings.len()), (Status::OnHold, 1));
}

#[test]
fn zendesk_drafts_and_restricted_articles_stay_unpublished() {
    let items = read_api(Format::Zendesk, |name, _| match name {
        "cursor" => json!({"users": [], "tickets": []}),
        "articles" => json!({name: [{"id": 1}, {"id": 2, "user_segment_id": 5}]}),
        "translations" => {
            json!({name: [{"locale": "en", "title": "A", "draft": false}, {"locale": "ja", "title": "B", "draft": true}]})
        }
        _ => json!({name: []}),
    });
    let articles = items.unwrap().into_iter().map(|item| match item.record {
        Record::Article(article) => (article.internal, article.translations.len(), item.warnings.len()),
        other => panic!("{other:?}"),
    });
    assert_eq!(Vec::from_iter(articles), [(false, 1, 1), (true, 1, 1)]);
}

#[test]
fn intercom_keeps_unknown_parts_internal_and_reports_what_is_missing() {
    let part = |kind, body| json!({"part_type": kind, "body": body, "author": {"type": "admin", "name": "Mira"}});
    let mut parts = vec![
        part(
            "close",
            r#"Done<img src="https://downloads.intercomcdn.com/i/a.png?e=1&amp;s=2">"#,
        ),
        part("note_and_unsnooze", "Careful"),
        part("new_feature", "Summary"),
    ];
    parts.resize(500, part("open", ""));
    let requested = Mutex::new(Vec::new());
    let read = |status: u16| {
        read_api(Format::Intercom, |name, _| {
            requested.lock().unwrap().push(name.to_owned());
            match name {
                "conversations" => json!({name: [{"id": "99"}, {"id": "1"}, {"id": "2"}]}),
                "1" => json!(status),
                "2" => json!({"created_at": 9, "source": null, "contacts": {"contacts": [{"id": "gone"}]},
                "conversation_parts": {"conversation_parts": parts}}),
                "gone" | "macros" => json!(404),
                _ => json!({name: [], "data": []}),
            }
        })
    };
    assert!(read(401).is_err(), "a revoked token ends the import");
    let items = read(403).unwrap();
    assert_omissions(&items, &["conversations/1 rejected: GET", "macros skipped"]);
    let chat = conversations(&items)[0];
    assert_eq!(
        transcript(chat),
        [
            "agent Mira: Done",
            "agent Mira (note): Careful",
            "agent Mira (note): Summary"
        ]
    );
    let image = Content::Url("https://downloads.intercomcdn.com/i/a.png?e=1&s=2".to_owned());
    assert_eq!(chat.messages[0].attachments[0].content, image);
    assert!(items[1].warnings[0].contains("last 500 parts"));
    assert!(!requested.lock().unwrap().contains(&"99".to_owned()));
}

#[test]
fn chatwoot_returns_every_message_of_a_long_conversation() {
    // The limits of current versions, and of those that ignore `after`.
    for limit in [1_000, 20] {
        let items = read_api(Format::Chatwoot, |name, url| match name {
            "conversations" if parameter(url, "page") == 1 => json!({"data": {"payload": [
                {"id": 1, "created_at": 9, "status": "open", "inbox_id": 1, "meta": {"sender": {"id": 1}}},
            ]}}),
            "messages" => {
                let range = parameter(url, "after")..parameter(url, "before");
                let ids = (1..=1_100).rev().filter(|id| range.contains(id)).take(limit);
                let message =
                    |id| json!({"id": id, "created_at": 9, "message_type": 0, "private": false, "content": "Hi"});
                json!({"payload": Vec::from_iter(ids.map(message))})
            }
            "agents" | "canned_responses" => json!([]),
            _ => json!({"payload": [], "data": {"payload": []}}),
        });
        assert_eq!(conversations(&items.unwrap())[0].messages.len(), 1_100);
    }
}

#[test]
fn mbox_threads_by_references_and_finds_the_authors() {
    let email = |minute: u8, headers: &[&str], body: &str| {
        format!(
            "From 17@xxx Fri Mar 01 10:0{minute}:00 +0000 2024\n{}\n\n{body}\n\n",
            headers.join("\n")
        )
    };
    let (ann, mira, reply) = (
        "From: ann@example.net",
        "From: Mira <mira@shop.example>",
        "References: <lost@x>",
    );
    let question = email(
        0,
        &[ann, reply, r#"X-Gmail-Labels: Inbox,Unread,"a,b""#],
        ">From A\n\nFrom B\n>>From C",
    );
    let emails = [
        question.clone(),
        question,
        email(2, &[mira, reply, "To: ANN@example.net"], "Today"),
        email(1, &[mira, reply, "To: courier@example.org"], "When?"),
        email(
            3,
            &[mira, reply, "To: ann@example.net", "Auto-Submitted: auto-replied"],
            "Away",
        ),
        email(4, &[ann, "X-Gmail-Labels: Spam"], "Buy"),
        email(5, &["Subject: No sender"], "?"),
        email(6, &[mira, "To: all@shop.example"], "Lunch"),
        email(
            7,
            &[
                "From: form@shop.example",
                "To: help@shop.example",
                "Reply-To: ben@example.net",
            ],
            "Help",
        ),
    ];
    let items = read_file(Format::Mbox, "m", &emails.concat());
    assert_omissions(
        &items,
        &[
            "m:11 skipped: the email is a copy",
            "m:43 skipped: the email is labeled",
            "m:49 rejected: the email has no sender",
            "m:54 skipped: only staff",
        ],
    );
    let [thread, form] = conversations(&items)[..] else {
        panic!("{items:?}")
    };
    assert_eq!(
        transcript(thread),
        [
            "customer: From A\n\nFrom B\n>From C",
            "agent Mira (note): When?",
            "agent Mira: Today",
            "system: Away"
        ]
    );
    assert_eq!((thread.status, thread.started_at_ms), (Status::Open, 1_709_287_200_000));
    assert_eq!(thread.tags, ["a,b"]);
    assert_eq!(form.contact.id, "ben@example.net");
    assert_omissions(&read_file(Format::Mbox, "m", "PK"), &["m rejected: not an mbox file"]);
}

#[test]
fn vcon_reads_signed_files_and_rejects_what_it_cannot_interpret() {
    let vcon = |party: usize| {
        json!({"uuid": "1", "parties": [{"name": "Mira", "meta": {"role": "agent"}}, {"name": "Ann"}],
        "dialog": [{"type": "text", "start": TIME, "parties": party, "mimetype": "text/plain", "body": "Hi"}],
        "analysis": [{"type": "summary", "body": "Short"}]})
    };
    let mut gzip = flate2::write::GzEncoder::new(Vec::new(), flate2::Compression::fast());
    serde_json::to_writer(&mut gzip, &vcon(0)).unwrap();
    let signed = json!({"payload": BASE64_URL_SAFE_NO_PAD.encode(gzip.finish().unwrap())});
    let file = json!([signed, {"ciphertext": "x"}, {"uuid": "2", "critical": ["new"]}, vcon(2)]);
    let items = read_file(Format::Vcon, "v", &file.to_string());
    assert_eq!(
        transcript(conversations(&items)[0]),
        ["agent Mira: Hi", "system (note): summary: Short"]
    );
    assert_omissions(
        &items,
        &[
            "v[1] rejected: the vCon is encrypted",
            "v[2] rejected: the vCon requires",
            "v[3] rejected: dialog[0]: party 2",
        ],
    );
}

#[test]
fn html_keeps_its_text_and_links() {
    for (html, expected) in [
        ("<style>p {}</style><p>Hi <b>Ann</b></p>", "Hi **Ann**"),
        ("Pick<br>\n1. tea", "Pick  \n1\\. tea"),
        ("<s>50 </s>40 m<sup>2</sup>", "~~50~~ 40 m^2"),
        ("これは<b>「重要」</b>です", "これは「重要」です"),
        (
            r#"<img alt="" src="https://example.net/a.png">"#,
            "[image](https://example.net/a.png)",
        ),
        ("<table><tr><td>Total</td><td>5</td></tr></table>", "Total | 5"),
    ] {
        assert_eq!(markup::message(html).text.trim(), expected);
    }
}

#[test]
fn article_keeps_row_headers_and_video_links() {
    let html = r#"<table><tr><td>Size<th>Price<tr><th>XL<td>5</table><iframe src="//video.example/1"></iframe>"#;
    let text = markup::html_translation(String::new(), html, &mut Vec::new()).text;
    for part in ["| Size | Price |", "| XL | 5 |", "https://video.example/1"] {
        assert!(text.contains(part), "{text}");
    }
}

#[test]
fn unknown_placeholder_becomes_a_visible_gap() {
    let (placeholders, mut warnings) = (
        markup::Placeholders {
            customer: &["user"],
            agent: &[],
        },
        Vec::new(),
    );
    let text = "{{ user.first_name | capitalize }}, see {{ticket.id}}";
    let record = placeholders.canned_response(json::Id::default(), String::new(), text, &mut warnings);
    assert!(
        matches!(record.unwrap(), Record::CannedResponse(response) if response.text == "{{ customer }}, see [ticket.id]")
    );
    assert_eq!(warnings.len(), 1);
}

#[test]
fn mbox_email_from_an_unset_clock_gets_its_delivery_time() {
    let email = "From x Fri Mar 01 10:00:00 2024\nFrom: ann@example.net\nTo: help@shop.example\nDate: Fri, 2 Jan 1970 00:00:00 +0000\n\nHi\n";
    let items = read_file(Format::Mbox, "m", email);
    assert_eq!(conversations(&items)[0].started_at_ms, 1_709_287_200_000);
    assert!(items[0].warnings[0].contains("the delivery time is used"));
}

fn mbox_email(headers: &str) -> String {
    format!("From -\nDate: Fri, 1 Mar 2024 10:00:00 +0000\nReferences: <1@x>\n{headers}\n\nHi\n\n")
}

#[test]
fn mbox_reply_to_of_an_outsider_is_ignored_or_reported() {
    let question = mbox_email("From: ann@example.net\nTo: help@shop.example\nReply-To: ben@example.org");
    for (answered, warnings) in [("ann@example.net", 0), ("ben@example.org", 1)] {
        let answer = mbox_email(&format!("From: Mira <mira@shop.example>\nTo: {answered}"));
        let items = read_file(Format::Mbox, "m", &format!("{question}{answer}"));
        let thread = conversations(&items)[0];
        assert_eq!(thread.contact.id, answered);
        assert_eq!(transcript(thread), ["customer: Hi", "agent Mira: Hi"]);
        assert_eq!(items[0].warnings.len(), warnings);
    }
}

#[test]
fn mbox_without_staff_is_an_error() {
    let file = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(&file, mbox_email("From: ann@example.net\nTo: help@other.example")).unwrap();
    let mut items = open(Format::Mbox, file.path().to_str().unwrap(), &options()).unwrap();
    let error = items.next().unwrap().unwrap_err();
    assert!(format!("{error:#}").contains("--staff matches no sender"));
}

#[test]
fn vcon_callers_with_a_shared_or_withheld_number_stay_apart() {
    let callers = [
        ("Al", "anonymous"),
        ("Al", "anonymous"),
        ("Cy", "+14155550100"),
        ("Di", "+14155550100"),
    ];
    let file = Value::from_iter(callers.iter().enumerate().map(|(index, (name, tel))| {
        json!({"uuid": index.to_string(), "created_at": TIME, "parties": [{"name": name, "tel": tel}]})
    }));
    let items = read_file(Format::Vcon, "v", &file.to_string());
    let ids: Vec<_> = conversations(&items)
        .iter()
        .map(|call| call.contact.id.as_str())
        .collect();
    assert_eq!(ids, ["0", "1", "+14155550100 Cy", "+14155550100 Di"]);
}

use std::time::Duration;

use minidom::Element;
use protocol::messaging::{ChatAction, ChatItem, ChatMessage, MediaKind, NoticeKind};
use tokio::io::{AsyncWriteExt, DuplexStream, WriteHalf};
use tokio::sync::{Semaphore, mpsc};

use super::connect::{Connection, DEPTH_MAX, Reader, STANZA_MAX_BYTES, is_unreadable_stanza};
use super::*;
use crate::inbound::{ChatEvent, DeliveryStatus, Event, StatusTarget};
use crate::testing::{self, WEBHOOK_URL, reply, text};

const ACCOUNT: &str = "support@shop.example";
const CUSTOMER: &str = "hana@chat.example";
const FROM: &str = "from='Hana@chat.example/phone'";
const ID: &str = "0123456789abcdef";

fn jid(address: &str) -> BareJid {
    bare_jid(address).unwrap()
}

fn parse(attributes: &str, content: &str) -> Event {
    let stanza = format!("<message xmlns='jabber:client' {attributes}>{content}</message>");
    inbound::parse(&stanza.parse().unwrap(), &jid(ACCOUNT))
}

fn chat_event(attributes: &str, content: &str) -> ChatEvent {
    testing::only_chat_event(vec![parse(attributes, content)].into())
}

fn action(content: &str) -> ChatAction {
    chat_event(FROM, content).action
}

fn message(content: &str) -> ChatMessage {
    match action(content) {
        ChatAction::Message { message } => message,
        action => panic!("expected a message, found {action:?}"),
    }
}

#[test]
fn normalizes_addresses() {
    let settings = SERVICE.settings([], WEBHOOK_URL);
    for address in [CUSTOMER, "HANA@Chat.Example/Phone", "xmpp:ｈana@chat.example"] {
        assert_eq!((SERVICE.normalize_address)(&settings, address), CUSTOMER);
    }
}

#[test]
fn rejects_invalid_settings() {
    for (key, value) in [
        ("jid", "shop.example"),
        ("port", "70000"),
        ("tls", "none"),
        ("ca_certificate", "text"),
    ] {
        let values = [("jid", ACCOUNT), ("password", "secret"), (key, value)];
        let settings = SERVICE.settings(
            values.map(|(key, value)| (key.to_owned(), value.to_owned())),
            WEBHOOK_URL,
        );
        assert_eq!(Login::new(&settings).err().map(|error| error.field), Some(key));
    }
}

#[test]
fn ids_survive_redelivery_and_differ_between_messages() {
    let delay = "<body>yes</body><delay xmlns='urn:xmpp:delay' from='shop.example' stamp='2001-09-09T01:46:40Z'/>";
    for id in [ID, "1"] {
        let attributes = format!("{FROM} id='{id}'");
        let (first, again) = (
            chat_event(&attributes, "<body>yes</body>"),
            chat_event(&attributes, delay),
        );
        assert_eq!((&again.id, again.at_ms), (&first.id, Some(1_000_000_000_000)));
        assert_ne!(
            first.id,
            chat_event(&format!("from='ken@chat.example' id='{id}'"), delay).id
        );
    }
    let counter = format!("{FROM} id='1'");
    assert_ne!(
        chat_event(&counter, "<body>yes</body>").id,
        chat_event(&counter, "<body>no</body>").id
    );
    assert_ne!(
        chat_event(FROM, "<body>yes</body>").id,
        chat_event(FROM, "<body>yes</body>").id
    );
}

#[test]
fn later_actions_refer_to_the_message() {
    let target = chat_event(&format!("{FROM} id='{ID}'"), "<body>Helo</body>").id;
    let edit = action(&format!(
        "<body>Hello</body><replace xmlns='urn:xmpp:message-correct:0' id='{ID}'/>"
    ));
    assert_eq!(
        edit,
        ChatAction::Edit {
            target: target.clone(),
            message: ChatMessage::text("Hello")
        }
    );
    for retraction in [
        format!("<body>Fallback</body><retract xmlns='urn:xmpp:message-retract:1' id='{ID}'/>"),
        format!(
            "<apply-to xmlns='urn:xmpp:fasten:0' id='{ID}'><retract xmlns='urn:xmpp:message-retract:0'/></apply-to>"
        ),
    ] {
        assert_eq!(action(&retraction), ChatAction::Deletion { target: target.clone() });
    }
    for (content, emoji) in [("<reaction>👍</reaction>", Some("👍".to_owned())), ("", None)] {
        let reaction = action(&format!(
            "<reactions xmlns='urn:xmpp:reactions:0' id='{ID}'>{content}</reactions>"
        ));
        assert_eq!(
            reaction,
            ChatAction::Reaction {
                target: target.clone(),
                emoji
            }
        );
    }
    let answer = message(&format!(
        "<body>&gt; 納期😀\nMonday</body><reply xmlns='urn:xmpp:reply:0' id='{ID}'/>\
         <fallback xmlns='urn:xmpp:fallback:0' for='urn:xmpp:reply:0'><body start='0' end='6'/></fallback>"
    ));
    let quote = answer.quote.unwrap();
    assert_eq!(
        (&*answer.text, quote.text.as_deref(), quote.target),
        ("Monday", Some("納期😀"), Some(target))
    );
}

#[test]
fn reads_files_and_structured_content() {
    let file = |url: &str| {
        message(&format!(
            "<body>{url}</body><x xmlns='jabber:x:oob'><url>{url}</url></x>"
        ))
    };
    let photo = file("https://chat.example/1/my%20cat.JPG");
    assert_eq!(
        (&*photo.text, photo.media[0].kind, photo.media[0].name.as_deref()),
        ("", MediaKind::Image, Some("my cat.JPG"))
    );
    assert!(matches!(file("http://10.0.0.1/a").items[..], [ChatItem::Link { .. }]));
    assert!(
        matches!(&file("geo:35.6,139.7;u=5").items[..], [ChatItem::Location { longitude, .. }] if longitude == "139.7")
    );
    let form = message("<x xmlns='jabber:x:data' type='submit'><field var='size'><value>M</value></field></x>");
    assert!(matches!(&form.items[..], [ChatItem::Form { fields, .. }] if fields[0].value == "M"));
    let encrypted = message("<encrypted xmlns='urn:xmpp:omemo:2'><payload>AA==</payload></encrypted>");
    assert!(matches!(encrypted.items[..], [ChatItem::Unsupported { .. }]));
}

#[test]
fn notifications_are_not_messages() {
    assert!(matches!(
        parse(FROM, "<composing xmlns='http://jabber.org/protocol/chatstates'/>"),
        Event::Ignored(_)
    ));
    assert!(matches!(
        parse("from='shop.example'", "<body>Maintenance</body>"),
        Event::Account(_)
    ));
    let call = action("<propose xmlns='urn:xmpp:jingle-message:0' id='1'/>");
    assert!(matches!(
        call,
        ChatAction::Notice {
            kind: NoticeKind::Call,
            ..
        }
    ));
    let status = |attributes: &str, content| match parse(&format!("{FROM} {attributes}"), content) {
        Event::Status(update) if update.target == StatusTarget::Message(message_id(&jid(CUSTOMER), "1")) => {
            update.status
        }
        event => panic!("unexpected {event:?}"),
    };
    assert_eq!(
        status("", "<received xmlns='urn:xmpp:receipts' id='1'/>"),
        DeliveryStatus::Delivered
    );
    assert_eq!(
        status("", "<displayed xmlns='urn:xmpp:chat-markers:0' id='1'/>"),
        DeliveryStatus::Read
    );
    assert!(matches!(
        status("type='error' id='1'", "<body>Our reply</body>"),
        DeliveryStatus::Failed(_)
    ));
}

#[tokio::test]
async fn downloads_only_over_https() {
    let (adapter, server) = testing::adapter(&SERVICE, &[("jid", ACCOUNT)]);
    let media = ChatMedia {
        source: "https://chat.example/1".to_owned(),
        ..ChatMedia::default()
    };
    server.respond_with(302, &[("location", "http://10.0.0.1/")], "");
    assert!(matches!(adapter.download(&media).await, Err(Failure::Permanent(_))));
}

#[tokio::test]
async fn sending_without_a_connection_can_be_retried() {
    let (adapter, _) = testing::adapter(&SERVICE, &[("jid", ACCOUNT)]);
    assert_eq!(
        adapter.send(&reply(CUSTOMER, text("Hello", &[]))).await,
        Err(session::disconnected())
    );
}

/// A sink that finishes storing one event for each permit.
struct Sink {
    events: mpsc::UnboundedSender<Event>,
    permits: Arc<Semaphore>,
}

#[async_trait]
impl EventSink for Sink {
    async fn connected(&self) {}

    async fn store(&self, event: Event) {
        self.events.send(event).unwrap();
        self.permits.acquire().await.unwrap().forget();
    }
}

/// The server's end of a running session.
struct Server {
    reader: Reader<'static>,
    writer: WriteHalf<DuplexStream>,
    handle: Arc<Mutex<Option<session::Handle>>>,
    events: mpsc::UnboundedReceiver<Event>,
    permits: Arc<Semaphore>,
}

impl Server {
    async fn start(permits: usize) -> Self {
        let (client, server) = tokio::io::duplex(1 << 20);
        let ((reader, writer), (sender, events)) = (tokio::io::split(server), mpsc::unbounded_channel());
        let mut server = Self {
            reader: Reader::new(reader),
            writer,
            handle: Arc::default(),
            events,
            permits: Arc::new(Semaphore::new(permits)),
        };
        let (handle, permits) = (server.handle.clone(), server.permits.clone());
        tokio::spawn(async move {
            let connection = Connection::open(client, &jid(ACCOUNT)).await.unwrap();
            session::run(
                connection,
                &jid(ACCOUNT),
                &handle,
                &Sink {
                    events: sender,
                    permits,
                },
            )
            .await
        });
        server
            .write("<stream:stream xmlns='jabber:client' xmlns:stream='http://etherx.jabber.org/streams'>")
            .await;
        server
            .write("<stream:features><sm xmlns='urn:xmpp:sm:3'/></stream:features>")
            .await;
        for name in ["iq", "enable", "presence"] {
            server.expect(name).await;
        }
        server
            .write("<iq type='result' id='bind'/><enabled xmlns='urn:xmpp:sm:3'/>")
            .await;
        server.expect_ack("0").await;
        server
    }

    async fn write(&mut self, xml: &str) {
        self.writer.write_all(xml.as_bytes()).await.unwrap();
    }

    async fn expect(&mut self, name: &str) -> Element {
        let element = tokio::time::timeout(Duration::from_secs(20), self.reader.next()).await;
        let element = element.unwrap().unwrap();
        assert_eq!(element.name(), name);
        element
    }

    async fn expect_ack(&mut self, count: &str) {
        assert_eq!(self.expect("a").await.attr("h"), Some(count));
    }

    /// Starts sending a reply with the stanza ID `id`.
    fn send(&self, id: &str) -> tokio::task::JoinHandle<Result<(), Failure>> {
        let handle = self.handle.lock().clone().unwrap();
        let (stanza, id) = (
            stanza::chat_message(&jid(CUSTOMER), id, "a < b\0", None),
            message_id(&jid(CUSTOMER), id),
        );
        tokio::spawn(async move { handle.send(id, stanza).await })
    }

    async fn expect_reply(&mut self) {
        assert_eq!(self.expect("message").await.children().next().unwrap().text(), "a < b");
        self.expect("r").await;
    }
}

#[tokio::test]
async fn acknowledges_a_message_only_after_it_is_stored() {
    let mut server = Server::start(0).await;
    server
        .write(&format!(
            "<message {FROM} id='1'><body>Hello</body><request xmlns='urn:xmpp:receipts'/></message>"
        ))
        .await;
    server.events.recv().await.unwrap();
    // A reply completes while the message is being stored. An early acknowledgment would be written before it.
    let reply = server.send("2");
    server.expect_reply().await;
    server.write("<a xmlns='urn:xmpp:sm:3' h='2'/>").await;
    assert_eq!(reply.await.unwrap(), Ok(()));
    server.permits.add_permits(1);
    assert!(
        server
            .expect("message")
            .await
            .has_child("received", "urn:xmpp:receipts")
    );
    server.expect_ack("1").await;
}

#[tokio::test]
async fn a_reply_without_an_acknowledgment_has_an_unknown_outcome() {
    let mut server = Server::start(0).await;
    server.write(&format!("<presence {FROM} type='subscribe'/>")).await;
    assert_eq!(server.expect("presence").await.attr("type"), Some("subscribed"));
    server.expect_ack("1").await;
    let reply = server.send("1");
    server.expect_reply().await;
    // This count covers only the two presences.
    server.write("<a xmlns='urn:xmpp:sm:3' h='2'/></stream:stream>").await;
    assert!(matches!(reply.await.unwrap(), Err(Failure::Unknown(_))));
    assert_eq!(server.send("2").await.unwrap(), Err(session::disconnected()));
}

#[tokio::test]
async fn a_bounce_before_the_acknowledgment_fails_the_reply() {
    let mut server = Server::start(1).await;
    let reply = server.send("1");
    server.expect_reply().await;
    server
        .write(&format!(
            "<message {FROM} type='error' id='1'/><a xmlns='urn:xmpp:sm:3' h='2'/>"
        ))
        .await;
    assert!(matches!(reply.await.unwrap(), Err(Failure::Permanent(_))));
    server.expect_ack("1").await;
}

#[tokio::test]
async fn a_deep_or_invalid_stanza_does_not_block_the_account() {
    let mut server = Server::start(2).await;
    let nested = "<x>".repeat(DEPTH_MAX + 8) + &"</x>".repeat(DEPTH_MAX + 8);
    server
        .write(&format!("<message {FROM}>{nested}<body>Hello</body></message>"))
        .await;
    let event = testing::only_chat_event(vec![server.events.recv().await.unwrap()].into());
    assert_eq!(
        event.action,
        ChatAction::Message {
            message: ChatMessage::text("Hello")
        }
    );
    server.expect_ack("1").await;
    server
        .write(&format!("<message {FROM}><undeclared:x/></message>"))
        .await;
    assert!(matches!(server.events.recv().await, Some(Event::Invalid(_))));
    server.expect_ack("2").await;
}

#[tokio::test]
async fn the_reader_limits_the_depth_and_size_of_each_stanza() {
    let nested = "<x>".repeat(DEPTH_MAX + 8) + &"</x>".repeat(DEPTH_MAX + 8);
    let half = "a".repeat(STANZA_MAX_BYTES / 2);
    let input = format!("<stream>{nested}<x>{half}</x><x>{half}</x><x>{half}{half}</x>");
    let mut reader = Reader::new(input.as_bytes());
    let element = reader.next().await.unwrap();
    let levels = std::iter::successors(Some(&element), |element| element.children().next());
    assert_eq!(levels.count(), DEPTH_MAX - 1);
    for _ in 0..2 {
        assert_eq!(reader.next().await.unwrap().text().len(), half.len());
    }
    assert!(is_unreadable_stanza(&reader.next().await.unwrap_err()));
}

/// Authenticates with a server that offers `mechanism` and answers with the element `name`.
async fn authenticate(mechanism: &str, name: &str, data: &str) -> Result<(), Failure> {
    let values = [("jid", ACCOUNT), ("password", "secret")].map(|(key, value)| (key.to_owned(), value.to_owned()));
    let login = Login::new(&SERVICE.settings(values, WEBHOOK_URL)).unwrap();
    let input = format!(
        "<stream xmlns='http://etherx.jabber.org/streams'><features>\
         <mechanisms xmlns='urn:ietf:params:xml:ns:xmpp-sasl'><mechanism>{mechanism}</mechanism></mechanisms></features>{}",
        String::from(&stanza::sasl(name, "", data.as_bytes()))
    );
    login
        .authenticate(tokio::io::join(input.as_bytes(), tokio::io::sink()))
        .await
}

#[tokio::test]
async fn authentication_checks_the_servers_answers() {
    assert_eq!(authenticate("PLAIN", "success", "").await, Ok(()));
    assert!(matches!(
        authenticate("SCRAM-SHA-1", "success", "").await,
        Err(Failure::Retry { .. })
    ));
    for (mechanism, name, data) in [
        ("PLAIN", "failure", ""),
        ("ANONYMOUS", "success", ""),
        ("SCRAM-SHA-256", "challenge", "r=a,s=AAAA,i=100001"),
    ] {
        let result = authenticate(mechanism, name, data).await;
        assert!(matches!(result, Err(Failure::Account(_))), "{mechanism}: {result:?}");
    }
}

#[tokio::test]
async fn only_downloads_from_the_accounts_domain_are_retried() {
    let (adapter, server) = testing::adapter(&SERVICE, &[("jid", ACCOUNT)]);
    for (host, is_retried) in [("upload.shop.example", true), ("chat.example", false)] {
        let media = ChatMedia {
            source: format!("https://{host}/1"),
            ..ChatMedia::default()
        };
        server.respond_with(503, &[], "");
        match adapter.download(&media).await {
            Err(Failure::Retry { .. }) if is_retried => {}
            Err(Failure::Permanent(_)) if !is_retried => {}
            result => panic!("{host}: {result:?}"),
        }
    }
}

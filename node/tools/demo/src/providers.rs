//! Stand-ins for the outside services that the sample shop uses: a mail server, messaging providers and an order system.

use std::hash::{DefaultHasher, Hash, Hasher};
use std::net::SocketAddr;
use std::sync::Arc;

use anyhow::{Context, Result, ensure};
use axum::extract::{Path, State};
use axum::routing::post;
use axum::{Json, Router};
use serde_json::{Value, json};
use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader};
use tokio::net::{TcpListener, TcpStream};
use tokio::time::sleep;

use crate::fixture::{Fixture, between, send_with_retries};
use crate::scenario::Ticket;

/// The channels that `shop/messaging.toml` defines.
pub(super) const MESSAGING_CHANNELS: [&str; 3] = ["whatsapp", "line", "sms"];
/// The shop's address in `shop/tenant.toml`.
const MAILBOX: &str = "hello@hanas-tea.example";

pub(super) fn routes() -> Router<Arc<Fixture>> {
    Router::new()
        .route("/demo/providers/{channel}", post(accept_message))
        .route("/demo/orders", post(orders))
        .route("/demo/orders/{change}", post(Json(json!({"accepted": true}))))
        .route("/demo/model/chat/completions", post(crate::scripted_model::complete))
}

/// Delivers a message from a ticket's customer to the cluster.
pub(super) async fn deliver(fixture: &Fixture, ticket: &Ticket, text: &str) -> Result<()> {
    let id = new_message_id();
    if let Some(channel) = &ticket.channel {
        let event = json!({"id": id, "from": ticket.address, "name": ticket.name, "text": text});
        return call_webhook(fixture, channel, &event).await;
    }
    let Ticket { name, email, .. } = ticket;
    let (_, domain) = email.split_once('@').context("the address has no domain")?;
    let verdict = ticket.spam.then_some("X-Spam-Flag: YES");
    let headers = ticket.headers.iter().map(String::as_str).chain(verdict);
    let message = format!(
        "Authentication-Results: mx.hanas-tea.example; dmarc=pass header.from={domain}\nFrom: {name} <{email}>\n\
         To: {MAILBOX}\nSubject: {}\nMessage-ID: <{id}@{domain}>\nMIME-Version: 1.0\n{}{}\n.",
        ticket.subject.as_deref().unwrap_or_default(),
        headers.flat_map(|header| [header, "\n"]).collect::<String>(),
        mime_body(ticket, text),
    );
    send_lmtp(&fixture.lmtp, email, &message.replace('\n', "\r\n")).await
}

/// Returns the content headers and the body of an email.
fn mime_body(ticket: &Ticket, text: &str) -> String {
    let part = |subtype: &str, content: &str| format!("Content-Type: text/{subtype}; charset=utf-8\n\n{content}");
    let multipart = |subtype: &str, first: &str, second: &str| {
        format!(
            "Content-Type: multipart/{subtype}; boundary={subtype}\n\n\
             --{subtype}\n{first}\n--{subtype}\n{second}\n--{subtype}--"
        )
    };
    let mut body = part("plain", text);
    if ticket.turns.first().is_none_or(|first| first != text) {
        return body;
    }
    if let Some(html) = &ticket.html {
        body = multipart("alternative", &body, &part("html", html));
    }
    if let Some((name, rows)) = &ticket.csv {
        let file = format!(
            "Content-Disposition: attachment; filename={name}\n{}",
            part("csv", rows)
        );
        body = multipart("mixed", &body, &file);
    }
    body
}

fn new_message_id() -> String {
    format!("{:x}", rand::random::<u128>())
}

async fn call_webhook(fixture: &Fixture, channel: &str, event: &Value) -> Result<()> {
    let url = format!("{}/v1/channels/{}/{channel}", fixture.url, fixture.issuer.tenant);
    let request = fixture
        .http
        .post(url)
        .header("x-provider-key", &fixture.provider_secret);
    send_with_retries(request.json(event)).await.map(drop)
}

async fn send_lmtp(nodes: &[SocketAddr], from: &str, data: &str) -> Result<()> {
    let (reader, mut writer) = TcpStream::connect(nodes).await?.into_split();
    let mut lines = BufReader::new(reader).lines();
    let (sender, recipient) = (format!("MAIL FROM:<{from}>"), format!("RCPT TO:<{MAILBOX}>"));
    for command in ["LHLO demo", &sender, &recipient, "DATA", data, "QUIT"] {
        loop {
            let reply = lines.next_line().await?.context("the node closed the connection")?;
            ensure!(reply.starts_with(['2', '3']), "the node refused an email: {reply}");
            if reply.as_bytes().get(3) != Some(&b'-') {
                break;
            }
        }
        writer.write_all(format!("{command}\r\n").as_bytes()).await?;
    }
    Ok(())
}

/// Accepts and discards the shop's outbound email, so that none leaves the machine.
pub(super) async fn serve_smtp(listener: TcpListener) -> Result<()> {
    loop {
        let (reader, mut writer) = listener.accept().await?.0.into_split();
        runtime::task::spawn(async move {
            let (mut lines, mut in_data) = (BufReader::new(reader).split(b'\n'), false);
            writer.write_all(b"220 demo\r\n").await?;
            while let Some(line) = lines.next_segment().await? {
                if !in_data || line == b".\r" {
                    in_data = line == b"DATA\r";
                    writer
                        .write_all(if in_data { b"354 OK\r\n" } else { b"250 OK\r\n" })
                        .await?;
                }
            }
            std::io::Result::Ok(())
        });
    }
}

/// Accepts an outbound message, and reports it as delivered and read a little later.
async fn accept_message(
    State(fixture): State<Arc<Fixture>>,
    Path(channel): Path<String>,
    Json(message): Json<Value>,
) -> Json<Value> {
    let id = new_message_id();
    let response = json!({"id": id});
    runtime::task::spawn(async move {
        for state in ["delivered", "read"] {
            sleep(between(800, 2_500)).await;
            call_webhook(
                &fixture,
                &channel,
                &json!({"id": id, "to": message["to"], "state": state}),
            )
            .await?;
        }
        anyhow::Ok(())
    });
    Json(response)
}

/// Returns made-up orders, which are always the same for one email address.
async fn orders(Json(customer): Json<Value>) -> Json<Value> {
    const ORDERS: [&str; 2] = [
        "Shipped · Cast iron pot · €64.00",
        "Delivered · Sencha, 2 tins · €44.00",
    ];
    let email = customer["email"].as_str().unwrap_or_default();
    let mut hasher = DefaultHasher::new();
    email.hash(&mut hasher);
    let numbers = [48_000, 41_000].map(|first| first + hasher.finish() % 1_000);
    let known = numbers.into_iter().zip(ORDERS).filter(|_| !email.is_empty());
    let orders = known.map(|(number, text)| json!({"title": format!("Order {number}"), "text": text}));
    Json(json!({"orders": Vec::from_iter(orders)}))
}

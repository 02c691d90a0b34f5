//! Tests of scheduled reports. A leader keeps nothing between steps, so each loaded schedule stands for a new one.

use std::sync::Arc;

use mail_parser::{MessageParser, MimeHeaders};
use parking_lot::Mutex;
use serde_json::{Value, json};
use testing::OWN_TENANT;
use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::mpsc::{UnboundedReceiver, UnboundedSender, unbounded_channel};

use super::fixture::{DAY_MS, Fixture, HOUR_MS, date};
use crate::schedule::Schedule;

/// The mail server's reply to an email. If it is empty, the server stays silent.
type Verdict = Arc<Mutex<&'static str>>;

const ACCEPT: &str = "250 OK\r\n";

async fn serve_smtp(stream: TcpStream, verdict: Verdict, emails: UnboundedSender<String>) -> std::io::Result<()> {
    let (reader, mut writer) = stream.into_split();
    let mut lines = BufReader::new(reader).lines();
    writer.write_all(b"220 test\r\n").await?;
    while let Some(command) = lines.next_line().await? {
        let mut reply = ACCEPT;
        if command == "DATA" {
            writer.write_all(b"354 Continue\r\n").await?;
            let mut email = String::new();
            while let Some(line) = lines.next_line().await?.filter(|line| line != ".") {
                email.extend([line.strip_prefix('.').unwrap_or(&line), "\r\n"]);
            }
            reply = *verdict.lock();
            emails.send(email).unwrap();
        }
        writer.write_all(reply.as_bytes()).await?;
    }
    Ok(())
}

async fn setup() -> (Fixture, Verdict, UnboundedReceiver<String>) {
    let (fixture, verdict) = (Fixture::new().await, Arc::new(Mutex::new(ACCEPT)));
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let smtp = format!("smtp://{}", listener.local_addr().unwrap());
    let ((sender, emails), shared) = (unbounded_channel(), Arc::clone(&verdict));
    runtime::task::spawn(async move {
        while let Ok((stream, _)) = listener.accept().await {
            runtime::task::spawn(serve_smtp(stream, Arc::clone(&shared), sender.clone()));
        }
    });
    let mailbox = json!({"channel": "email", "email": {"address": "help@shop.example", "smtp": smtp}});
    fixture.rig.resource("channel", "help", mailbox).await.ok();
    fixture.save_schedule("08:00").await;
    (fixture, verdict, emails)
}

impl Fixture {
    async fn save_schedule(&self, time: &str) {
        let schedule = json!({
            "report": "agents", "frequency": "daily", "time": time, "time_zone": "UTC",
            "recipients": ["lead@shop.example"], "mailbox": "help",
        });
        self.rig.resource("report_schedule", "Daily", schedule).await.ok();
    }

    fn due_ms(&self) -> u64 {
        self.day_ms + 2 * DAY_MS + 8 * HOUR_MS
    }

    async fn leader(&self) -> Schedule<'_> {
        Schedule::load(&self.rig.state, OWN_TENANT, "Daily").await.unwrap()
    }

    /// Runs the scheduler once, and returns the status of the latest delivery.
    async fn step(&self, now_ms: u64) -> Value {
        self.leader().await.advance(now_ms).await.unwrap();
        let path = format!("/v1/admin/tenants/{OWN_TENANT}/report-schedules/Daily");
        self.rig.admin("GET", &path, None).await.ok()["last_delivery"]["status"].clone()
    }
}

#[tokio::test]
async fn each_period_is_sent_once_even_by_two_leaders() {
    let (fixture, _, mut emails) = setup().await;
    fixture.add_history().await;
    let (due_ms, deposed) = (fixture.due_ms(), fixture.leader().await);
    assert_eq!(fixture.step(due_ms - 1).await, Value::Null);
    assert_eq!(fixture.step(due_ms).await, "sent");
    assert!(deposed.advance(due_ms).await.is_err());
    fixture.save_schedule("09:00").await;
    fixture.step(due_ms + 2 * HOUR_MS).await;
    assert_eq!(emails.len(), 1);
    fixture.step(due_ms + 25 * HOUR_MS).await;
    assert_eq!(emails.len(), 2);

    let (raw, day) = (emails.recv().await.unwrap(), date(fixture.day_ms + DAY_MS));
    let email = MessageParser::default().parse(raw.as_bytes()).unwrap();
    assert_eq!(email.subject().unwrap(), format!("Daily: {day}"));
    assert!(email.body_text(0).unwrap().contains("Resolved | 1 | 3"), "{raw}");
    assert!(email.body_html(0).unwrap().contains(">aiko</td>"), "{raw}");
    let file = email.attachment(0).unwrap();
    assert_eq!(file.attachment_name().unwrap(), format!("agents_{day}_{day}.csv"));
    assert!(file.text_contents().unwrap().contains("aiko,1,0:00:30,0:04:40,"));
}

#[tokio::test]
async fn a_leader_that_dies_while_sending_leaves_an_unconfirmed_delivery() {
    let (fixture, verdict, mut emails) = setup().await;
    *verdict.lock() = "";
    tokio::select! {
        status = fixture.step(fixture.due_ms()) => panic!("the delivery ended as {status}"),
        _ = emails.recv() => {}
    }
    *verdict.lock() = ACCEPT;
    assert_eq!(fixture.step(fixture.due_ms() + HOUR_MS).await, "unconfirmed");
    assert!(emails.is_empty());
}

#[tokio::test]
async fn deferrals_are_retried_and_a_failure_shows_until_it_is_sent_manually() {
    let (fixture, verdict, emails) = setup().await;
    let due_ms = fixture.due_ms();
    *verdict.lock() = "451 Try later\r\n";
    assert_eq!(fixture.step(due_ms).await, "retrying");
    *verdict.lock() = "554 Refused\r\n";
    assert_eq!(fixture.step(due_ms + 1).await, "retrying");
    assert_eq!(fixture.step(due_ms + HOUR_MS).await, "failed");
    *verdict.lock() = ACCEPT;
    assert_eq!(fixture.step(due_ms + 2 * HOUR_MS).await, "failed");
    fixture.leader().await.send_now(due_ms + 2 * HOUR_MS).await.unwrap();
    assert_eq!(fixture.step(due_ms + 3 * HOUR_MS).await, "sent");
    assert_eq!(emails.len(), 3);
}

#[tokio::test]
async fn scheduling_a_report_requires_the_permission_to_read_it() {
    use protocol::access::Permission::{ReportsRead, SettingsWrite};
    let (Fixture { rig, .. }, ..) = setup().await;
    let path = format!("/v1/admin/tenants/{OWN_TENANT}/resources/report_schedule/Daily");
    let mut schedule = rig.admin("GET", &path, None).await.ok()["resource"].take();
    schedule["recipients"] = json!(["me@example.org"]);
    for (scopes, status) in [(vec![SettingsWrite], 403), (vec![SettingsWrite, ReportsRead], 200)] {
        let key = rig.api_key(&scopes).await;
        assert_eq!(rig.call("PUT", &path, &key, schedule.clone()).await.status, status);
    }
}

#[tokio::test]
async fn a_schedule_sends_nothing_after_its_author_loses_access() {
    use protocol::access::Permission::{ReportsRead, SettingsWrite};

    let (fixture, _, emails) = setup().await;
    let (rig, scopes) = (&fixture.rig, [ReportsRead, SettingsWrite]);
    let secret = rig.api_key_in(OWN_TENANT, &scopes, &[]).await;
    let path = format!("/v1/admin/tenants/{OWN_TENANT}/resources/report_schedule/Daily");
    let mut schedule = rig.admin("GET", &path, None).await.ok()["resource"].clone();
    schedule["recipients"] = json!(["author@shop.example"]);
    rig.call("PUT", &path, &secret, schedule).await.ok();
    assert_eq!(fixture.step(fixture.due_ms()).await, "sent");

    let metadata = rig.state.backend.metadata();
    let key = metadata.accounts.api_keys(OWN_TENANT).next().unwrap().id;
    let revoke = engine::metadata::accounts::AccountCommand::RevokeApiKey(key);
    rig.state.change_accounts(OWN_TENANT, revoke).await.unwrap();
    assert_eq!(fixture.step(fixture.due_ms() + DAY_MS).await, "failed");
    assert_eq!(emails.len(), 1);
}

#[tokio::test]
async fn a_supervisor_schedules_reports_only_for_members_who_can_read_them() {
    use engine::metadata::accounts::AccountCommand;
    use protocol::access::Permission::{ContentWrite, ReportsRead};

    let (fixture, _, emails) = setup().await;
    let (rig, base) = (&fixture.rig, format!("/v1/admin/tenants/{OWN_TENANT}"));
    let account = rig.state.update_account(OWN_TENANT, testing::AIKO, |account| {
        account.email = Some("aiko@shop.example".to_owned());
        Ok(())
    });
    account.await.unwrap();
    let key = rig.api_key(&[ContentWrite, ReportsRead]).await;
    let put = async |name: &str, to: &str| {
        let path = format!("{base}/resources/report_schedule/{name}");
        let schedule = json!({
            "report": "agents", "frequency": "daily", "time_zone": "UTC", "recipients": [to], "mailbox": "help",
        });
        rig.call("PUT", &path, &key, schedule).await
    };
    let send = async |name: &str| {
        let path = format!("{base}/report-schedules/{name}/send");
        rig.post(&path, &key, json!({})).await
    };
    assert_eq!(put("Mine", "me@example.org").await.problem(), (422, "invalid_value"));
    assert_eq!(put("Daily", "aiko@shop.example").await.problem(), (403, "forbidden"));
    assert_eq!(send("Daily").await.problem(), (403, "forbidden"));

    rig.resource("team", "front", json!({"queues": []})).await.ok();
    let set_aiko = async |role: &str, teams: Value| {
        let settings = json!({"name": "aiko", "role": role, "teams": teams, "attributes": {"all_queues": true}});
        let path = format!("{base}/agents/{}?force=true", testing::AIKO);
        rig.admin("PUT", &path, Some(settings)).await.ok();
    };
    for (role, teams) in [("agent", json!([])), ("supervisor", json!(["front"]))] {
        set_aiko(role, teams).await;
        assert_eq!(put("Mine", "aiko@shop.example").await.problem(), (422, "invalid_value"));
    }
    set_aiko("read_only", json!([])).await;
    put("Mine", "Aiko@shop.example").await.ok();
    assert_eq!(send("Mine").await.ok()["status"], "sent");

    set_aiko("agent", json!([])).await;
    let schedule = Schedule::load(&rig.state, OWN_TENANT, "Mine").await.unwrap();
    assert_eq!(schedule.send_now(fixture.due_ms()).await.unwrap_err().code, "forbidden");
    set_aiko("read_only", json!([])).await;

    let remove = AccountCommand::RemoveAccount { agent: testing::AIKO };
    rig.state.change_accounts(OWN_TENANT, remove).await.unwrap();
    let schedule = Schedule::load(&rig.state, OWN_TENANT, "Mine").await.unwrap();
    assert_eq!(schedule.send_now(fixture.due_ms()).await.unwrap_err().code, "forbidden");
    assert_eq!(emails.len(), 1);
}

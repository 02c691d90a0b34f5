//! Tests of watches, and of the lists in memory behind them. Each compares a watch with its REST route.

use std::collections::BTreeMap;
use std::time::Duration;

use engine::watch::{Watch, WatchRequest, Watches};
use gateway::websocket::node::authenticate_caller;
use protocol::access::{Permission, Permissions};
use protocol::frames::ServerFrame;
use rand::rngs::StdRng;
use rand::seq::IndexedRandom;
use rand::{Rng, SeedableRng};
use routing::command::Command;
use routing::limits::EVICT_AFTER_MS;
use routing::settings::RoutingSettings;
use runtime::problem::Problem;
use serde_json::{Value, json};
use testing::{AIKO, BERT, OWN_TENANT, QUEUE, SUE, TestNode, agent, customer, supervisor};
use tokio::time::timeout;

use super::eviction::evict_after;
use super::inbox::{numbers, staffed_rig, start, update};

/// A time without updates after which a watch has caught up. The clock is paused, so waiting costs nothing.
const QUIET: Duration = Duration::from_secs(40);

/// A watch, and the items that its frames add up to.
struct Client {
    watch: Watch,
    items: BTreeMap<String, Value>,
}

impl Client {
    async fn open(rig: &TestNode, token: &str, topic: &str, query: &str) -> Result<Self, Problem> {
        let identity = authenticate_caller(&*rig.authority, &*rig.node, token).await?.identity;
        let params = query.split('&').filter_map(|pair| pair.split_once('='));
        let params = params
            .map(|(name, value)| (name.to_owned(), value.to_owned()))
            .collect();
        let mut watch = Watch::new(&rig.state, identity, 1, topic, params)?;
        let frames = watch.next().await?;
        let items = BTreeMap::new();
        let mut client = Self { watch, items };
        client.apply(frames);
        Ok(client)
    }

    fn apply(&mut self, frames: Vec<String>) -> Vec<String> {
        let mut changed = Vec::new();
        for text in frames {
            let Ok(ServerFrame::WatchUpdate { set, patch, remove, .. }) = ServerFrame::parse(&text) else {
                panic!("not an update: {text}");
            };
            self.items.retain(|key, _| !remove.contains(key));
            changed.extend(set.keys().chain(patch.keys()).cloned().chain(remove));
            self.items.extend(set);
            for (key, patch) in patch {
                protocol::merge_patch::apply(self.items.get_mut(&key).unwrap(), patch);
            }
        }
        changed
    }

    /// Applies updates until there are no more, and returns the keys that they changed.
    async fn settle(&mut self) -> Vec<String> {
        let mut changed = Vec::new();
        while let Ok(frames) = timeout(QUIET, self.watch.next()).await {
            changed.extend(self.apply(frames.unwrap()));
        }
        changed
    }

    /// Returns the response of `GET /v1/conversations` that the items stand for.
    fn page(&self) -> Value {
        let mut page = self.items["page"].clone();
        let ids = page["conversations"].as_array().unwrap();
        assert_eq!(self.items.len(), ids.len() + 1, "rows that left the page are removed");
        page["conversations"] = ids.iter().map(|id| self.items[id.as_str().unwrap()].clone()).collect();
        page
    }

    /// Returns the response of `GET /v1/views` that the items stand for.
    fn views(&self) -> Value {
        let mut views = self.items["views"].clone();
        for view in views.as_array_mut().unwrap() {
            if let Some(count) = self.items.get(view["id"].as_str().unwrap()) {
                view["count"] = count.clone();
            }
        }
        json!({ "views": views })
    }
}

/// Makes one random change of a conversation. Many are refused, which is fine.
async fn change(rig: &TestNode, rng: &mut StdRng, name: &str, id: &str) {
    let (sue, path) = (supervisor(), format!("/v1/conversations/{id}"));
    let updates = [
        json!({"assignee": AIKO}),
        json!({"assignee": BERT}),
        json!({"assignee": null}),
        json!({"priority": rng.random_range(0..10)}),
        json!({"team": "billing"}),
        json!({"status": "pending"}),
        json!({"status": "resolved"}),
        json!({"status": "open"}),
        json!({"snoozed_until_ms": 86_400_000}),
    ];
    let body = json!({"body": {"text": format!("Any news? {}", rng.random::<u16>())}});
    match rng.random_range(0..10) {
        0..3 => rig.post(&format!("{path}/messages"), &customer(name), body).await,
        3 => rig.post(&format!("{path}/messages"), &agent("aiko"), body).await,
        4 => {
            rig.call("PUT", &format!("{path}/read"), &agent("aiko"), json!({"seq": 1}))
                .await
        }
        5 => {
            let note = json!({"body": {"text": "Yours?"}, "mentions": [BERT]});
            rig.post(&format!("{path}/notes"), &sue, note).await
        }
        _ => {
            rig.call("PATCH", &path, &sue, updates.choose(rng).unwrap().clone())
                .await
        }
    };
}

#[tokio::test(start_paused = true)]
async fn watches_and_lists_agree_with_the_index_after_random_changes() {
    let (rig, mut rng) = (staffed_rig().await, StdRng::seed_from_u64(79));
    rig.resource("team", "billing", json!({})).await.ok();
    let mut all = Vec::new();
    // With this many, lists come from selections.
    for number in 0..90 {
        let name = format!("customer{number}");
        all.push((start(&rig, &name).await, name));
    }
    let since_ms = rig.node.state.read().at_ms() + 20;
    let queries = [
        "status=open,pending&sort=updated".to_owned(),
        "status=open,pending&assignee=me&sort=updated".to_owned(),
        "status=open,pending&assignee=none&sort=priority&order=asc".to_owned(),
        "status=open,snoozed&mentioned=me".to_owned(),
        "status=open&team=billing&sort=updated&order=asc".to_owned(),
        format!("status=open,pending,snoozed&queue={QUEUE}&priority_min=6"),
        format!("status=open&updated_from_ms={since_ms}"),
        "status=resolved&sort=updated".to_owned(),
    ];
    let tokens = [supervisor(), agent("aiko"), agent("bert")];
    let (mut lists, mut views) = (Vec::new(), Vec::new());
    for token in &tokens {
        views.push((token, Client::open(&rig, token, "views", "").await.unwrap()));
        for query in &queries {
            let client = Client::open(&rig, token, "conversations", &format!("{query}&limit=3")).await;
            lists.push((token, query, client.unwrap()));
        }
    }
    for round in 0..12 {
        // A single change shows whether it wakes the right watches.
        for _ in 0..if round % 4 == 0 { 25 } else { 1 } {
            let (id, name) = all[..20].choose(&mut rng).unwrap();
            change(&rig, &mut rng, name, id).await;
        }
        if round == 6 {
            rig.node.restore_state(&rig.node.save_state());
        }
        let clients = lists
            .iter_mut()
            .map(|(.., client)| client)
            .chain(views.iter_mut().map(|(_, client)| client));
        futures::future::join_all(clients.map(Client::settle)).await;
        for (token, query, client) in &lists {
            let path = format!("/v1/conversations?{query}&limit=3");
            assert_eq!(
                client.page(),
                rig.get(&path, token).await.ok(),
                "round {round}: {query}"
            );
            if round % 4 == 3 {
                // Every conversation has this word, and only the index can tell.
                let indexed = numbers(&rig, token, &format!("{query}&text=parcel&limit=100")).await;
                assert_eq!(
                    numbers(&rig, token, &format!("{query}&limit=31")).await,
                    indexed,
                    "{query}"
                );
                assert_eq!(client.page()["total"], indexed.len(), "{query}");
            }
        }
        for (token, client) in &views {
            assert_eq!(client.views(), rig.get("/v1/views", token).await.ok(), "round {round}");
        }
    }
}

#[tokio::test]
async fn only_a_watch_with_an_age_is_loaded_again_as_time_passes() {
    let (rig, sue) = (staffed_rig().await, supervisor());
    // The rig's commands have times in 1970.
    start(&rig, "ann").await;
    assert_eq!(numbers(&rig, &sue, "status=open&idle_hours=72").await, [1]);
    assert!(
        numbers(&rig, &sue, "status=open&started_within_hours=72")
            .await
            .is_empty()
    );
    // Of an age and a fixed bound, the narrower applies.
    for query in [
        "status=open&idle_hours=72&updated_until_ms=1",
        "status=open&started_within_hours=72&started_from_ms=1",
    ] {
        assert!(numbers(&rig, &sue, query).await.is_empty(), "{query}");
    }

    let has_timer = async |name: &str, params: Value| {
        let request = WatchRequest {
            state: rig.state.clone(),
            identity: authenticate_caller(&*rig.authority, &*rig.node, &sue)
                .await
                .unwrap()
                .identity,
            params: serde_json::from_value(params).unwrap(),
        };
        let watches = rig.state.extension::<Watches>();
        let topic = *watches.topics().iter().find(|topic| topic.name == name).unwrap();
        let mut source = (topic.open)(&request).await.unwrap();
        let loaded = source.load(&request, Duration::ZERO).await.unwrap();
        loaded
            .reload_after
            .is_some_and(|after| after <= Duration::from_secs(600))
    };
    let filter = json!({"status": "open", "idle_hours": "72"});
    assert!(!has_timer("conversations", json!({"status": "open"})).await);
    assert!(has_timer("conversations", filter.clone()).await);
    assert!(!has_timer("views", json!({})).await);
    rig.post("/v1/views", &sue, json!({"name": "Stale", "filter": filter}))
        .await
        .ok();
    assert!(has_timer("views", json!({})).await);
}

#[tokio::test(start_paused = true)]
async fn update_has_only_what_changed() {
    let (rig, aiko) = (staffed_rig().await, agent("aiko"));
    let (first, second) = (start(&rig, "ann").await, start(&rig, "bob").await);
    for id in [&first, &second] {
        update(&rig, id, json!({"assignee": AIKO})).await;
    }
    let mine = Client::open(&rig, &aiko, "conversations", "status=open&assignee=me&sort=updated").await;
    let (mut mine, mut views) = (mine.unwrap(), Client::open(&rig, &aiko, "views", "").await.unwrap());

    let (path, message) = (
        format!("/v1/conversations/{second}"),
        json!({"body": {"text": "Hello?"}}),
    );
    let sent = rig
        .post(&format!("{path}/messages"), &customer("bob"), message)
        .await
        .ok();
    assert_eq!(mine.settle().await, [second.as_str()]);
    assert_eq!(
        (&mine.items[&second]["preview"]["text"], &mine.items[&second]["unread"]),
        (&json!("Hello?"), &json!(true))
    );
    assert_eq!(views.settle().await, [""; 0]);

    rig.call("PUT", &format!("{path}/read"), &aiko, json!({"seq": sent["seq"]}))
        .await
        .ok();
    let frames = mine.watch.next().await.unwrap();
    assert!(frames[0].len() < 250, "the row is patched: {frames:?}");
    assert_eq!(mine.apply(frames), [second.as_str()]);
    assert_eq!(mine.items[&second]["unread"], false);

    rig.call(
        "PATCH",
        "/v1/contacts/ann",
        &supervisor(),
        json!({"fields": {"name": "Ann Lee"}}),
    )
    .await
    .ok();
    assert_eq!(mine.settle().await, [first.as_str()]);
    assert_eq!(mine.items[&first]["contact_name"], "Ann Lee");

    let saved = rig
        .post(
            "/v1/views",
            &aiko,
            json!({"name": "Parcels", "filter": {"text": "parcel"}}),
        )
        .await
        .ok();
    views.settle().await;
    assert_eq!(views.items[saved["id"].as_str().unwrap()], 2);
    start(&rig, "cy").await;
    views.settle().await;
    assert_eq!(views.items[saved["id"].as_str().unwrap()], 3);
}

async fn rename(rig: &TestNode, contact: &str, name: &str) {
    let (path, body) = (format!("/v1/contacts/{contact}"), json!({"fields": {"name": name}}));
    rig.call("PATCH", &path, &supervisor(), body).await.ok();
}

#[tokio::test(start_paused = true)]
async fn rows_follow_the_contact_that_their_customer_is_merged_into() {
    let (rig, sue) = (staffed_rig().await, supervisor());
    start(&rig, "ann").await;
    start(&rig, "bob").await;
    let id = start(&rig, "cy").await;
    update(&rig, &id, json!({"assignee": AIKO})).await;
    let mine = Client::open(&rig, &agent("aiko"), "conversations", "status=open&assignee=me").await;
    let mut mine = mine.unwrap();
    for (path, merged) in [("/v1/contacts/bob/merge", "cy"), ("/v1/contacts/ann/merge", "bob")] {
        rig.post(path, &sue, json!({"merged_id": merged})).await.ok();
    }
    mine.settle().await;

    rename(&rig, "ann", "Ann Lee").await;
    mine.settle().await;
    assert_eq!(mine.items[&id]["contact_name"], "Ann Lee");

    let bob = json!({"merged_id": "bob"});
    rig.post("/v1/contacts/ann/unmerge", &sue, bob).await.ok();
    mine.settle().await;
    assert_eq!(mine.items[&id]["contact_name"], "Dr. cy");
}

#[tokio::test(start_paused = true)]
async fn row_shows_the_name_that_its_customer_gives_in_another_chat() {
    let rig = staffed_rig().await;
    let settings = RoutingSettings {
        open_per_channel: 2,
        ..RoutingSettings::default()
    };
    rig.run(OWN_TENANT, Command::PutRouting { settings });
    let id = rig.waiting_conversation().await;
    update(&rig, &id, json!({"assignee": AIKO})).await;
    let mine = Client::open(&rig, &agent("aiko"), "conversations", "status=open&assignee=me").await;
    let mut mine = mine.unwrap();
    mine.settle().await;
    start(&rig, "ann").await;
    mine.settle().await;
    assert_eq!(mine.items[&id]["contact_name"], "Dr. ann");
}

#[tokio::test(start_paused = true)]
async fn search_follows_the_contact_of_an_evicted_conversation() {
    let rig = staffed_rig().await;
    let id = start(&rig, "ann").await;
    rename(&rig, "ann", "Quokka").await;
    let close = format!("/v1/conversations/{id}/close");
    rig.post(&close, &customer("ann"), json!({})).await.ok();
    evict_after(&rig, id.parse().unwrap(), EVICT_AFTER_MS);
    let found = Client::open(&rig, &supervisor(), "conversations", "text=quokka").await;
    let mut found = found.unwrap();
    found.settle().await;
    assert_eq!(found.page()["total"], 1);
    rename(&rig, "ann", "Wombat").await;
    found.settle().await;
    assert_eq!(found.page()["total"], 0);
}

#[tokio::test(start_paused = true)]
async fn watch_of_a_company_ends_with_it() {
    let (rig, sue) = (staffed_rig().await, supervisor());
    let created = rig.post("/v1/companies", &sue, json!({"name": "Acme"})).await.ok();
    let company = created["company"].as_str().unwrap();
    let list = Client::open(&rig, &sue, "conversations", &format!("status=open&company={company}")).await;
    let mut list = list.unwrap();
    list.settle().await;
    let path = format!("/v1/companies/{company}");
    let key = rig.api_key(&[Permission::ContactsRead, Permission::DataErase]).await;
    rig.call("DELETE", &path, &key, json!({})).await.ok();
    let ended = timeout(QUIET, list.watch.next()).await.unwrap();
    assert_eq!(ended.unwrap_err().code, "unknown_company");
}

#[tokio::test(start_paused = true)]
async fn settings_change_with_settings_and_not_with_presence() {
    let (rig, aiko) = (crate::tests::rig().await, agent("aiko"));
    // The first command enters log version 2, which changes the settings version.
    rig.waiting_conversation().await;
    let mut settings = Client::open(&rig, &aiko, "settings", "").await.unwrap();
    let mut presence = Client::open(&rig, &aiko, "presence", "").await.unwrap();
    assert_eq!(json!(presence.items), json!({}));
    let names = async |header: (&'static str, &str)| {
        let mut request = TestNode::request("GET", "/v1/directory/names", Some(&aiko), None);
        request.headers_mut().insert(header.0, header.1.parse().unwrap());
        TestNode::send(&rig.public, request).await
    };
    let first = names(("accept-encoding", "identity")).await;
    let etag = first.header("etag").unwrap().to_owned();
    assert_eq!(
        first.ok()["agents"][0],
        json!({"agent": AIKO, "name": "aiko", "bot": false, "teams": []})
    );
    assert_eq!(
        names(("accept-encoding", "br, gzip")).await.header("content-encoding"),
        Some("gzip")
    );

    let lunch = json!({"presence": {"state": "away", "reason": "Lunch"}});
    rig.post("/v1/me/sign-in", &agent("bert"), lunch).await.ok();
    assert_eq!(settings.settle().await, [""; 0]);
    assert_eq!(names(("if-none-match", &etag)).await.status, 304);
    // The shared items expire by the real clock.
    let deadline = std::time::Instant::now() + QUIET;
    while presence.settle().await.is_empty() {
        assert!(std::time::Instant::now() < deadline, "presence was not updated");
    }
    assert_eq!(
        presence.items[&BERT.to_string()],
        json!({"presence": {"away": "Lunch"}, "status": "Lunch"})
    );

    // Agents block senders all day, so it must not make everyone load their settings.
    let spam = json!({"email": "spam.example"});
    rig.resource("blocklist", "spam", spam).await.ok();
    assert_eq!(settings.settle().await, [""; 0]);

    rig.resource("tag", "vip", json!({})).await.ok();
    assert_eq!(settings.settle().await, ["configuration"]);
    assert_eq!(names(("if-none-match", &etag)).await.status, 304);
    rig.resource("team", "billing", json!({})).await.ok();
    assert_eq!(settings.settle().await, ["configuration", "names"]);
    assert_eq!(
        names(("if-none-match", &etag)).await.ok()["teams"],
        json!([{"name": "billing"}])
    );
}

#[tokio::test(start_paused = true)]
async fn following_a_conversation_updates_the_view_and_its_count() {
    let (rig, sue) = (crate::tests::rig().await, supervisor());
    let id = rig.waiting_conversation().await;
    let path = format!("/v1/conversations/{id}/followers/{SUE}");
    let mut views = Client::open(&rig, &sue, "views", "").await.unwrap();
    let query = "status=open&following=me";
    let mut list = Client::open(&rig, &sue, "conversations", query).await.unwrap();
    views.settle().await;
    list.settle().await;
    for (method, count) in [("PUT", 1_usize), ("DELETE", 0)] {
        rig.call(method, &path, &sue, json!({})).await.ok();
        views.settle().await;
        list.settle().await;
        assert_eq!(views.items["following"], count, "{method}");
        assert_eq!(
            list.page()["conversations"].as_array().unwrap().len(),
            count,
            "{method}"
        );
    }
}

#[tokio::test(start_paused = true)]
async fn a_visit_is_pushed_to_its_assignee_and_to_a_supervisor() {
    let rig = crate::tests::rig().await;
    let (id, _) = rig.assigned_conversation().await;
    let (chat, query) = (format!("/v1/conversations/{id}"), format!("conversation={id}"));
    let mut clients = Vec::new();
    for token in [agent("aiko"), supervisor()] {
        let mut client = Client::open(&rig, &token, "visit", &query).await.unwrap();
        client.settle().await;
        clients.push(client);
    }
    for url in ["https://shop.example/", "https://shop.example/pricing"] {
        let report = json!({"pages": [{"url": url}]});
        rig.call("PUT", &format!("{chat}/visit"), &customer("ann"), report)
            .await
            .ok();
        for client in &mut clients {
            assert_eq!(client.settle().await, ["visit"]);
            assert_eq!(client.items["visit"]["pages"][0]["url"], url);
        }
    }
}

#[tokio::test(start_paused = true)]
async fn a_visit_watch_costs_no_more_among_many_busy_colleagues() {
    // Returns the queries per watch while every watched conversation gets a message each second.
    let cost = async |count: u64| {
        let rig = crate::tests::rig().await;
        let (mut chats, mut watching) = (Vec::new(), tokio::task::JoinSet::new());
        for number in 0..count {
            let (token, chat) = (customer(&format!("c{number}")), json!({"channel": "web_chat"}));
            let started = rig.post("/v1/conversations", &token, chat).await.ok();
            let id = started["receipt"]["conversation"].as_str().unwrap();
            let query = format!("conversation={id}");
            let mut client = Client::open(&rig, &supervisor(), "visit", &query).await.unwrap();
            watching.spawn(async move { while client.watch.next().await.is_ok() {} });
            chats.push(id.parse::<routing::ids::ConversationId>().unwrap());
        }
        tokio::time::sleep(QUIET).await;
        let before = rig.node.queries.load(std::sync::atomic::Ordering::Relaxed);
        for _ in 0..20 {
            for conversation in chats.iter().copied() {
                let message = Command::PostMessage {
                    conversation,
                    author: routing::command::Author::Customer,
                    body: protocol::frames::Text::plain("Hello?").into(),
                };
                rig.run(OWN_TENANT, message);
                tokio::time::sleep(Duration::from_millis(1_000 / count)).await;
            }
        }
        (rig.node.queries.load(std::sync::atomic::Ordering::Relaxed) - before) / count
    };
    let (few, many) = (cost(5).await, cost(50).await);
    assert!(0 < many && many <= few, "{few} among 5, {many} among 50");
}

#[tokio::test]
async fn topic_needs_the_permission_of_its_route() {
    let rig = crate::tests::rig().await;
    let id = rig.waiting_conversation().await;
    let (visit, of_conversation) = (format!("/v1/conversations/{id}/visit"), format!("conversation={id}"));
    let routes = BTreeMap::from([
        ("adherence", "/v1/workforce/adherence/live"),
        ("conversations", "/v1/conversations"),
        ("notifications", "/v1/me/notifications"),
        ("presence", "/v1/directory"),
        ("settings", "/v1/directory/names"),
        ("views", "/v1/views"),
        ("visit", visit.as_str()),
        ("wallboard", "/v1/reports/wallboard"),
    ]);
    let mut tokens = vec![agent("aiko"), supervisor()];
    for permission in Permissions::ALL.iter() {
        tokens.push(rig.api_key(&[permission]).await);
    }
    for topic in rig.state.extension::<Watches>().topics() {
        for token in &tokens {
            let query = if topic.name == "visit" {
                of_conversation.as_str()
            } else {
                ""
            };
            let watched = Client::open(&rig, token, topic.name, query).await;
            let status = watched.map_or_else(|problem| problem.status, |_| 200);
            assert_eq!(
                rig.get(routes[topic.name], token).await.status,
                status,
                "{}",
                topic.name
            );
        }
    }
    for (topic, query, code) in [
        ("weather", "", "unknown_topic"),
        ("views", "limit=1", "bad_parameter"),
        ("visit", "", "bad_parameter"),
        ("conversations", "cursor=1", "bad_parameter"),
        ("conversations", "limit=501", "bad_parameter"),
        ("conversations", "colour=red", "bad_parameter"),
    ] {
        let refused = Client::open(&rig, &supervisor(), topic, query).await.err();
        assert_eq!(refused.map(|problem| problem.code), Some(code), "{topic} {query}");
    }
}

//! Tests of contact names, companies, import and blocking.

use protocol::access::Permission;
use routing::command::Command;
use routing::settings::{AgentSettings, Membership};
use serde_json::{Value, json};
use testing::{BERT, OWN_TENANT, QUEUE, TestNode, agent, customer, supervisor};

use crate::tests::rig;

async fn read(rig: &TestNode, path: &str) -> Value {
    rig.get(path, &supervisor()).await.ok()
}

async fn write(rig: &TestNode, method: &str, path: &str, body: Value) -> Value {
    rig.call(method, path, &supervisor(), body).await.ok()
}

/// Returns one text property of each item in a list.
fn column<'a>(list: &'a Value, pointer: &str) -> Vec<&'a str> {
    let text = |item: &'a Value| item.pointer(pointer).and_then(Value::as_str).unwrap_or_default();
    list.as_array().unwrap().iter().map(text).collect()
}

fn email(address: &str) -> Value {
    json!([{ "channel": "email", "address": address }])
}

async fn company(rig: &TestNode, name: &str) -> String {
    let body = json!({ "name": name, "domains": [format!("@{name}.example")] });
    let created = write(rig, "POST", "/v1/companies", body).await;
    created["company"].as_str().unwrap().to_owned()
}

#[tokio::test]
async fn provided_details_name_a_contact_without_verifying_anything() {
    let rig = rig().await;
    company(&rig, "Acme").await;
    let form = json!({ "attributes": { "name": "Nora Lind", "email": "nora@acme.example" } });
    let started = rig.post("/v1/conversations", &customer("ann"), form).await.ok();
    let found = &read(&rig, "/v1/contacts?text=lind").await["customers"][0];
    assert_eq!(found["name"], "Nora Lind");
    assert_eq!(found["provided"]["email"]["verification"]["verified"], false);
    assert_eq!(
        json!([found["fields"], found["addresses"], found["company"]]),
        json!([{}, [], null])
    );
    assert_eq!(read(&rig, "/v1/contacts?address=nora@acme.example").await["total"], 0);

    let path = "/v1/contacts/ann";
    for (name, shown) in [(json!("Dr. Lind"), "Dr. Lind"), (Value::Null, "Nora Lind")] {
        write(&rig, "PATCH", path, json!({ "fields": { "name": name } })).await;
        assert_eq!(read(&rig, path).await["name"], shown);
    }
    let conversation = started["receipt"]["conversation"].as_str().unwrap();
    write(
        &rig,
        "POST",
        &format!("/v1/conversations/{conversation}/close"),
        json!({}),
    )
    .await;
    write(&rig, "DELETE", path, json!({})).await;
    rig.post("/v1/conversations", &customer("ann"), json!({})).await.ok();
    assert_eq!(read(&rig, path).await["provided"], json!({}));
    assert_eq!(read(&rig, "/v1/contacts?text=lind").await["total"], 0);
}

#[tokio::test]
async fn an_agent_sees_the_contact_that_they_created_and_cannot_verify_it() {
    let rig = rig().await;
    let body = json!({ "fields": { "name": "Nora" }, "add_addresses": email("nora@acme.example") });
    let created = rig.post("/v1/contacts", &agent("aiko"), body.clone()).await.ok();
    assert_eq!(created["addresses"][0]["verification"]["verified"], false);
    for (name, total) in [("aiko", 1), ("bert", 0)] {
        assert_eq!(rig.get("/v1/contacts", &agent(name)).await.ok()["total"], total);
    }
    let impostor = customer(created["customer"].as_str().unwrap());
    assert_eq!(rig.get("/v1/conversations", &impostor).await.problem().0, 401);
    write(&rig, "POST", "/v1/contacts", body.clone()).await;
    let refused = rig.post("/v1/contacts", &supervisor(), body).await;
    assert_eq!(refused.problem(), (409, "address_in_use"));
}

#[tokio::test]
async fn removals_reach_merged_ids() {
    let rig = rig().await;
    let details = json!({ "fields": { "name": "Guest" }, "add_addresses": email("g@example.org") });
    write(&rig, "PATCH", "/v1/contacts/guest", details).await;
    write(&rig, "POST", "/v1/contacts/ann/merge", json!({ "merged_id": "guest" })).await;
    assert_eq!(
        column(&read(&rig, "/v1/contacts/ann").await["merges"], "/name"),
        ["Guest"]
    );
    let removal = json!({ "fields": { "name": null }, "remove_addresses": email("g@example.org") });
    write(&rig, "PATCH", "/v1/contacts/ann", removal).await;
    let ann = read(&rig, "/v1/contacts/ann").await;
    assert_eq!(json!([ann["fields"], ann["addresses"]]), json!([{}, []]));
}

#[tokio::test]
async fn companies_have_members_by_domain_or_by_choice() {
    let rig = rig().await;
    let id = company(&rig, "Acme").await;
    let path = format!("/v1/companies/{id}");
    for (name, domain, link) in [
        ("ann", "acme", None),
        ("bob", "other", Some(id.as_str())),
        ("cy", "acme", Some("")),
    ] {
        let addresses = email(&format!("{name}@{domain}.example"));
        let body = json!({ "fields": { "company_id": link }, "add_addresses": addresses });
        write(&rig, "PATCH", &format!("/v1/contacts/{name}"), body).await;
    }
    write(&rig, "PATCH", &path, json!({ "name": "Apex" })).await;
    let members = read(&rig, &format!("/v1/contacts?company={id}")).await;
    assert_eq!(column(&members["customers"], "/company/name"), ["Apex", "Apex"]);
    assert_eq!(
        read(&rig, "/v1/companies?text=ap*").await["companies"][0]["contacts"],
        2
    );
    for (body, problem) in [
        (json!({ "name": " APEX" }), (409, "company_exists")),
        (
            json!({ "name": "Acme", "domains": ["acme.example"] }),
            (409, "domain_in_use"),
        ),
        (json!({ "name": "Acme", "domains": ["a b"] }), (422, "invalid_value")),
    ] {
        assert_eq!(rig.post("/v1/companies", &supervisor(), body).await.problem(), problem);
    }
    assert_eq!(read(&rig, "/v1/contacts").await["total"], 3);
    for method in ["GET", "PATCH", "DELETE"] {
        let (path, body) = (format!("/v1/contacts/{id}"), json!({ "fields": { "name": "x" } }));
        let refused = rig.call(method, &path, &supervisor(), body).await;
        assert_eq!(refused.problem(), (404, "unknown_customer"));
    }

    write(&rig, "DELETE", &path, json!({})).await;
    assert_eq!(rig.get(&path, &supervisor()).await.problem(), (404, "unknown_company"));
    assert_eq!(
        column(&read(&rig, "/v1/contacts").await["customers"], "/company/name"),
        [""; 3]
    );
    assert_eq!(read(&rig, "/v1/contacts/bob").await["fields"], json!({}));
    company(&rig, "Acme").await;
}

#[tokio::test]
async fn a_team_sees_only_the_companies_of_its_contacts() {
    let rig = rig().await;
    let (own, hidden) = (company(&rig, "Acme").await, company(&rig, "Hidden").await);
    rig.post("/v1/conversations", &customer("ann"), json!({})).await.ok();
    let join = |id: &str| json!({ "fields": { "company_id": id } });
    for (name, id) in [("ann", &own), ("bob", &own), ("cy", &hidden)] {
        write(&rig, "PATCH", &format!("/v1/contacts/{name}"), join(id)).await;
    }
    rig.resource("team", "support", json!({ "queues": [QUEUE] })).await.ok();
    let scopes = [
        Permission::ContactsRead,
        Permission::ContactsWrite,
        Permission::ContactsMerge,
        Permission::DataErase,
    ];
    let key = rig.api_key_in(OWN_TENANT, &scopes, &["support"]).await;
    let page = rig.get("/v1/companies", &key).await.ok();
    assert_eq!(column(&page["companies"], "/name"), ["Acme"]);
    assert_eq!(
        json!([page["companies"][0]["contacts"], page["total"]]),
        json!([1, null])
    );
    for (method, path, body, status) in [
        ("PATCH", format!("/v1/companies/{own}"), json!({ "domains": [] }), 403),
        ("DELETE", format!("/v1/companies/{own}"), json!({}), 403),
        ("POST", "/v1/contact-import".to_owned(), json!({ "rows": [{}] }), 403),
        ("PATCH", "/v1/contacts/ann".to_owned(), join(&hidden), 404),
        ("POST", "/v1/contacts".to_owned(), join(&own), 403),
    ] {
        assert_eq!(
            rig.call(method, &path, &key, body).await.problem().0,
            status,
            "{method} {path}"
        );
    }
    let bait = json!({ "fields": { "company_id": null }, "add_addresses": email("x@hidden.example") });
    rig.call("PATCH", "/v1/contacts/ann", &key, bait).await.ok();
    assert_eq!(rig.get("/v1/companies", &key).await.ok()["companies"], json!([]));
}

#[tokio::test]
async fn an_import_reports_each_row_and_can_be_repeated() {
    let rig = rig().await;
    let batch = json!({ "country": "JP", "rows": [
        { "emails": ["Hana@example.org"], "phones": ["090-1234-5678"], "company": "Acme" },
        { "emails": ["hana@example.org"], "fields": { "name": "Hana" } },
        { "emails": ["ken@example.org"], "phones": ["+81 90 1234 5678"], "company": "ACME" },
        { "emails": ["hana at example.org"] },
        { "fields": { "name": "Nobody" } },
        { "customer": "crm-1", "fields": { "size": 9 } },
        { "emails": ["hana@example.org", "ken@example.org"] },
    ]});
    let codes = [
        "",
        "",
        "address_in_use",
        "invalid_email",
        "missing_identifier",
        "unknown_field",
        "address_in_use",
    ];
    for valid in [["created", "updated", "created"], ["unchanged"; 3]] {
        let results = &write(&rig, "POST", "/v1/contact-import", batch.clone()).await["results"];
        assert_eq!(column(results, "/outcome"), [&valid[..], &["failed"; 4]].concat());
        assert_eq!(column(results, "/issues/0/code"), codes);
        assert_eq!(
            column(&read(&rig, "/v1/contacts").await["customers"], "/company/name"),
            ["Acme"; 2]
        );
    }
}

#[tokio::test]
async fn unblocking_a_contact_keeps_address_rules() {
    let rig = rig().await;
    write(
        &rig,
        "PATCH",
        "/v1/contacts/ann",
        json!({ "add_addresses": email("ann@spam.example") }),
    )
    .await;
    rig.resource("blocklist", "spam", json!({ "email": "spam.example" }))
        .await
        .ok();
    let path = "/v1/contacts/ann/block";
    for (method, blocked) in [("PUT", true), ("PUT", true), ("DELETE", false)] {
        write(&rig, method, path, json!({})).await;
        let expected = json!({ "blocked": blocked, "blocked_addresses": ["ann@spam.example"] });
        assert_eq!(read(&rig, path).await, expected);
    }
}

#[tokio::test]
async fn a_contacts_block_follows_each_change_of_the_block_list() {
    let (rig, path) = (rig().await, "/v1/contacts/ann/block");
    let addresses = json!({ "add_addresses": email("ann@spam.example") });
    write(&rig, "PATCH", "/v1/contacts/ann", addresses).await;
    let status = |blocked: bool, addresses: &[&str]| json!({ "blocked": blocked, "blocked_addresses": addresses });
    assert_eq!(read(&rig, path).await, status(false, &[]));
    for (entry, expected) in [
        (json!({ "email": "spam.example" }), status(false, &["ann@spam.example"])),
        (json!({ "contact": "bob" }), status(false, &[])),
        (json!({ "contact": "ann" }), status(true, &[])),
    ] {
        rig.resource("blocklist", "edited", entry).await.ok();
        assert_eq!(read(&rig, path).await, expected);
    }

    // Two changes are read singly, and twenty in pages.
    for count in [2, 20] {
        for number in 0..count {
            let entry = json!({ "contact": "ann" });
            rig.resource("blocklist", &format!("a{number}"), entry).await.ok();
        }
        assert_eq!(read(&rig, path).await, status(true, &[]));
        write(&rig, "DELETE", path, json!({})).await;
        assert_eq!(read(&rig, path).await, status(false, &[]));
    }
}

#[tokio::test]
async fn blocked_contacts_are_marked_and_listed_within_the_callers_scope() {
    let rig = rig().await;
    for name in ["bob", "cy", "di"] {
        let path = format!("/v1/contacts/{name}");
        write(&rig, "PATCH", &path, json!({ "fields": { "tags": "VIP" } })).await;
        if name != "cy" {
            write(&rig, "PUT", &format!("{path}/block"), json!({})).await;
        }
    }
    assert_eq!(read(&rig, "/v1/contacts/bob").await["blocked"], true);
    assert_eq!(read(&rig, "/v1/contacts/cy").await["blocked"], Value::Null);
    let path = "/v1/contacts?blocked=true";
    let first = read(&rig, &format!("{path}&limit=1")).await;
    let cursor = first["next_cursor"].as_str().unwrap();
    let rest = read(&rig, &format!("{path}&cursor={cursor}")).await;
    let mut pages = [&first, &rest].map(|page| column(&page["customers"], "/customer"));
    pages.sort();
    assert_eq!(pages, [["bob"], ["di"]]);
    assert_eq!(rest["next_cursor"], Value::Null);
    assert_eq!(rig.get(path, &agent("aiko")).await.ok()["customers"], json!([]));
    for other in "text=bob field=a:b tag=VIP tagged=true company=a sort=recent address=a channel=sms".split(' ') {
        let refused = rig.get(&format!("{path}&{other}"), &supervisor()).await;
        assert_eq!(refused.problem(), (400, "bad_parameter"), "{other}");
    }
    read(&rig, "/v1/contacts?blocked=false&tag=VIP").await;

    // These entries come first, and fill more than one query.
    for number in 0..101 {
        let entry = json!({ "email": format!("spam{number}.example") });
        rig.resource("blocklist", &format!("a{number}"), entry).await.ok();
    }
    rig.resource("blocklist", "again", json!({ "contact": "bob" }))
        .await
        .ok();
    let all = read(&rig, path).await;
    assert_eq!(column(&all["customers"], "/customer"), ["bob", "di"]);
}

#[tokio::test]
async fn a_tag_filter_matches_whole_tags_in_the_list_and_the_export() {
    let rig = rig().await;
    for (name, fields) in [
        ("bob", json!({ "tags": "VIP, Reseller", "unsubscribed": true })),
        ("cy", json!({ "tags": "Lead、vip" })),
        ("di", json!({ "tags": "Former VIP" })),
        ("ed", json!({ "notes": "VIP", "tags": " , " })),
    ] {
        let path = format!("/v1/contacts/{name}");
        write(&rig, "PATCH", &path, json!({ "fields": fields })).await;
    }
    for (filter, expected) in [
        ("tag=Vip", vec!["bob", "cy"]),
        ("tag=vip,lead", vec!["cy"]),
        ("tag=vip&field=unsubscribed:true", vec!["bob"]),
        ("tagged=true", vec!["bob", "cy", "di"]),
    ] {
        let page = read(&rig, &format!("/v1/contacts?{filter}")).await;
        let mut found = column(&page["customers"], "/customer");
        found.sort_unstable();
        assert_eq!(found, expected, "{filter}");
    }
    assert_eq!(rig.get("/v1/contacts?tag=vip", &agent("aiko")).await.ok()["total"], 0);
    let export = "/v1/contact-export?tag=vip&field=unsubscribed:true";
    let csv = rig.get(export, &supervisor()).await.text;
    assert_eq!(csv.lines().count(), 2, "{csv}");
    assert!(csv.ends_with("\"VIP, Reseller\",\"true\"\r\n"), "{csv}");
}

#[tokio::test]
async fn a_contact_comes_with_the_notes_of_its_company() {
    let rig = rig().await;
    let body = json!({ "name": "Acme", "notes": "Pays by invoice." });
    let created = write(&rig, "POST", "/v1/companies", body).await;
    let link = json!({ "fields": { "company_id": created["company"] } });
    write(&rig, "PATCH", "/v1/contacts/bob", link).await;
    assert_eq!(
        read(&rig, "/v1/contacts/bob").await["company"]["notes"],
        "Pays by invoice."
    );
}

#[tokio::test]
async fn the_history_previews_only_readable_conversations() {
    let rig = rig().await;
    let (conversation, _) = rig.assigned_conversation().await;
    let (path, message) = (
        format!("/v1/conversations/{conversation}/messages"),
        json!({ "body": { "text": "Hi" } }),
    );
    rig.post(&path, &customer("ann"), message).await.ok();
    let settings = AgentSettings {
        name: "bert".to_owned(),
        queues: Membership::plain(Some(QUEUE)),
        ..AgentSettings::default()
    };
    rig.run(OWN_TENANT, Command::PutAgent { agent: BERT, settings });
    for (name, preview) in [("aiko", "Hi"), ("bert", "")] {
        let page = rig
            .get("/v1/contacts/ann/conversations?previews=true", &agent(name))
            .await
            .ok();
        assert_eq!(column(&page["conversations"], "/preview/text"), [preview]);
    }
}

#[tokio::test]
async fn concurrent_requests_cannot_duplicate_a_company() {
    let (rig, sue) = (rig().await, supervisor());
    let race = async |method: &str, paths: [&str; 2], body: Value| {
        let (first, second) = tokio::join!(
            rig.call(method, paths[0], &sue, body.clone()),
            rig.call(method, paths[1], &sue, body.clone())
        );
        let mut statuses = [first.status.as_u16(), second.status.as_u16()];
        statuses.sort_unstable();
        statuses
    };
    assert_eq!(
        race("POST", ["/v1/companies"; 2], json!({ "name": "Acme" })).await,
        [200, 409]
    );
    let rows = json!({ "rows": [{ "customer": "ann", "company": "Apex" }] });
    assert_eq!(race("POST", ["/v1/contact-import"; 2], rows).await, [200, 200]);
    assert_eq!(read(&rig, "/v1/contacts/ann").await["company"]["name"], "Apex");

    let page = read(&rig, "/v1/companies").await;
    let ids = column(&page["companies"], "/company");
    assert_eq!(ids.len(), 2);
    let [first, second] = [ids[0], ids[1]].map(|id| format!("/v1/companies/{id}"));
    assert_eq!(
        race("PATCH", [first.as_str(), second.as_str()], json!({ "name": "Zen" })).await,
        [200, 409]
    );
    assert_ne!(read(&rig, &first).await["name"], read(&rig, &second).await["name"]);
}

#[tokio::test]
async fn a_search_reports_that_too_many_contacts_match() {
    let rig = rig().await;
    for (numbers, expected) in [(0..100, false), (100..101, true)] {
        let row = |number: u32| json!({ "customer": format!("c{number}"), "fields": { "name": "Lind" } });
        let rows: Vec<Value> = numbers.map(row).collect();
        write(&rig, "POST", "/v1/contact-import", json!({ "rows": rows })).await;
        for path in ["/v1/search?text=lind", "/v1/conversations?text=lind%20refund"] {
            assert_eq!(read(&rig, path).await["too_many_contacts"], expected, "{path}");
        }
    }
}

#[tokio::test]
async fn redaction_reaches_the_details_that_were_copied_to_the_contact() {
    let rig = rig().await;
    // Staff provide a verified value, which is stored apart from a customer's.
    for (name, token) in [("ann", customer("ann")), ("bob", supervisor())] {
        let address = "hidden@example.org";
        let body = json!({ "customer": name, "attributes": { "email": address }, "message": { "text": address } });
        let started = rig.post("/v1/conversations", &token, body).await.ok();
        assert_eq!(read(&rig, "/v1/contacts?text=hidden").await["total"], 1);
        let id = started["receipt"]["conversation"].as_str().unwrap();
        write(
            &rig,
            "POST",
            &format!("/v1/conversations/{id}/entries/1/redact"),
            json!({}),
        )
        .await;
        let contact = read(&rig, &format!("/v1/contacts/{name}")).await;
        assert!(!contact.to_string().contains(address), "{contact}");
        assert_eq!(read(&rig, "/v1/contacts?text=hidden").await["total"], 0);
    }
}

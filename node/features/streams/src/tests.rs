//! Tests that need no broker. `cargo xtask suite history nats kafka` tests the protocols.

use std::io::Write;
use std::sync::Arc;

use policy::resources::Secret;
use runtime::egress::{Allowlist, Egress};
use rustls::pki_types::PrivateKeyDer;
use rustls::{ServerConfig, ServerConnection};
use serde_json::{Value, json};
use testing::{OWN_TENANT, TestNode};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};
use webhooks::{DeliveryOutcome, Destination, WebhooksFeature};

use crate::StreamsFeature;
use crate::broker::Target;
use crate::relay::Relay;
use crate::sink::StreamDestination;

fn target(broker: &str, egress: Egress) -> Target {
    let stream = json!({ "broker": broker, "servers": ["127.0.0.1:9"], "topic": "kaiwa", "plaintext": true });
    Target {
        tenant: OWN_TENANT,
        stream: serde_json::from_value(stream).unwrap(),
        secret: None,
        client_key: None,
        egress,
    }
}

async fn failure(target: Target) -> String {
    match StreamDestination::new(target).send(Arc::default(), false).await {
        DeliveryOutcome::Unavailable(reason, _) => reason,
        other => panic!("unexpected outcome: {other:?}"),
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn private_servers_are_refused() {
    let (nats, kafka) = tokio::join!(
        failure(target("nats", Egress::default())),
        failure(target("kafka", Egress::default()))
    );
    assert!(nats.contains("egress.allow"), "{nats}");
    assert!(kafka.contains("egress.allow"), "{kafka}");
}

#[tokio::test]
async fn a_secret_is_used_only_with_its_hosts() {
    let mut target = target("nats", Egress::allowing_loopback());
    target.secret = Some(Secret {
        value: "password".to_owned(),
        hosts: vec!["nats.example.org".to_owned()],
    });
    assert!(failure(target).await.contains("`hosts`"));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_untrusted_certificate_is_named_first() {
    let own = rcgen::generate_simple_self_signed(vec!["127.0.0.1".to_owned()]).unwrap();
    let key = PrivateKeyDer::Pkcs8(own.signing_key.serialize_der().into());
    let config = ServerConfig::builder_with_provider(Arc::new(rustls::crypto::ring::default_provider()))
        .with_safe_default_protocol_versions()
        .unwrap()
        .with_no_client_auth()
        .with_single_cert(vec![own.cert.der().clone()], key);
    let config = Arc::new(config.unwrap());
    for (broker, greeting) in [("kafka", ""), ("nats", "INFO {\"tls_required\":true}\r\n")] {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let mut target = target(broker, Egress::allowing_loopback());
        target.stream.servers = vec![listener.local_addr().unwrap().to_string()];
        target.stream.plaintext = false;
        let serve = async {
            while let Ok((client, _)) = listener.accept().await {
                let mut client = client.into_std().unwrap();
                client.set_nonblocking(false).unwrap();
                let mut tls = ServerConnection::new(Arc::clone(&config)).unwrap();
                std::thread::spawn(move || {
                    Write::write_all(&mut client, greeting.as_bytes())?;
                    tls.complete_io(&mut client)
                });
            }
        };
        let reason = tokio::select! {
            reason = failure(target) => reason,
            () = serve => panic!("the listener failed"),
        };
        // A stream's status keeps 80 characters.
        let kept: String = reason.chars().take(80).collect();
        assert!(kept.contains("invalid peer certificate"), "{broker}: {reason}");
    }
}

/// Asks the relay for a connection, as the Kafka client does for a broker that the cluster advertises.
async fn connect_through(relay: &Relay, host: &str, port: u16) -> std::io::Result<TcpStream> {
    let mut stream = TcpStream::connect(relay.address()).await?;
    stream.write_all(&[5, 1, 0, 5, 1, 0, 3, host.len() as u8]).await?;
    stream.write_all(host.as_bytes()).await?;
    stream.write_u16(port).await?;
    stream.read_exact(&mut [0; 12]).await?;
    Ok(stream)
}

#[tokio::test]
async fn the_relay_checks_every_address() {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let port = listener.local_addr().unwrap().port();
    let egress = Egress::new(Allowlist::parse(&["127.0.0.1"]).unwrap());
    let relay = Relay::start(Arc::new(target("kafka", egress))).await.unwrap();
    let mut client = connect_through(&relay, "127.0.0.1", port).await.unwrap();
    let (mut broker, _) = listener.accept().await.unwrap();
    client.write_u8(7).await.unwrap();
    assert_eq!(broker.read_u8().await.unwrap(), 7);

    assert!(connect_through(&relay, "127.0.0.2", port).await.is_err());
    assert!(relay.take_failure().unwrap().contains("egress.allow"));
    drop(relay);
    assert!(broker.read_u8().await.is_err(), "the connection closes with the relay");
}

#[tokio::test]
async fn streams_are_validated_and_report_their_status() {
    let node = TestNode::new(vec![Arc::new(WebhooksFeature), Arc::new(StreamsFeature)]).await;
    let path = |rest: &str| format!("/v1/admin/tenants/{OWN_TENANT}/{rest}");
    let put = async |name: &str, value: Value| {
        let mut stream = json!({ "broker": "kafka", "servers": ["kafka.example.org:9093"], "topic": "kaiwa" });
        stream[name] = value;
        node.admin("PUT", &path("resources/stream/events"), Some(stream)).await
    };
    for (name, value, code) in [
        ("servers", json!(["kafka.example.org"]), "invalid_value"),
        ("servers", json!(["10.0.0.1:9092"]), "destination_not_allowed"),
        ("topic", json!("kaiwa.>"), "invalid_value"),
        ("authentication", json!("password"), "invalid_value"),
    ] {
        assert_eq!(put(name, value).await.problem(), (422, code), "{name}");
    }
    put("paused", json!(true)).await.ok();
    node.waiting_conversation().await;
    let list = node.admin("GET", &path("streams"), None).await.ok();
    assert_eq!(list["streams"][0]["state"], "paused");
    assert!(list["streams"][0]["lag"].as_u64().unwrap() > 0, "{list}");
    node.admin("POST", &path("streams/events/replay"), Some(json!({})))
        .await
        .ok();
}

//! Tests of the listener's limits and timeouts, using slow and silent clients on loopback.

use std::time::Duration;

use axum::routing::{get, post};
use cluster::transport::NodeId;
use cluster::transport::certificates::{issue_node, make_authority};
use futures::future::join_all;
use runtime::config::HttpsFiles;
use rustls::pki_types::CertificateDer;
use rustls::pki_types::pem::PemObject;
use rustls::{ClientConfig, RootCertStore};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::time::{Instant, timeout};

use super::*;

const TIMEOUT: Duration = Duration::from_secs(20);
const ASK: &[u8] = b"GET /small HTTP/1.1\r\nhost: here\r\n\r\n";
/// A response size, in bytes, that exceeds the kernel's socket buffers.
const LARGE: usize = 16 << 20;

fn limits() -> ListenerLimits {
    ListenerLimits {
        connections: 100,
        head: TIMEOUT,
        idle: TIMEOUT,
        write: TIMEOUT,
        max_buffered_response_bytes: usize::MAX,
        ..ListenerLimits::default()
    }
}

async fn open(limits: ListenerLimits) -> (SocketAddr, CancellationToken) {
    open_with(None, limits).await
}

async fn open_with(https: Option<TlsCertificateStore>, limits: ListenerLimits) -> (SocketAddr, CancellationToken) {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap();
    let router = Router::new()
        .route("/small", get(|| async { "here" }))
        .route("/large", get(|| async { vec![b'x'; LARGE] }))
        .route("/slow", post(|| async { sleep(Duration::from_millis(700)).await }));
    let stop = CancellationToken::new();
    runtime::task::spawn(serve(Listener::new(listener, https), router, limits, stop.clone()));
    (address, stop)
}

async fn connect(to: SocketAddr) -> TcpStream {
    TcpStream::connect(to).await.unwrap()
}

/// Reads until the connection closes. Returns the data and the elapsed time.
async fn rest(tcp: &mut TcpStream) -> (String, Duration) {
    let (began, mut text) = (Instant::now(), Vec::new());
    let _ = timeout(TIMEOUT, tcp.read_to_end(&mut text))
        .await
        .expect("connection closes");
    (String::from_utf8_lossy(&text).into_owned(), began.elapsed())
}

/// Sends a keep-alive request and returns the response, or `None` if the connection closes.
async fn ask(tcp: &mut TcpStream) -> Option<String> {
    tcp.write_all(ASK).await.ok()?;
    let mut answer = Vec::new();
    while !answer.ends_with(b"here") {
        let mut some = [0; 1_024];
        match timeout(TIMEOUT, tcp.read(&mut some)).await.expect("response arrives") {
            Ok(count) if count > 0 => answer.extend_from_slice(&some[..count]),
            _ => return None,
        }
    }
    Some(String::from_utf8_lossy(&answer).into_owned())
}

#[tokio::test]
async fn silent_and_slow_clients_hit_header_timeout() {
    let (address, _stop) = open(ListenerLimits {
        head: Duration::from_millis(500),
        ..limits()
    })
    .await;
    let mut silent = connect(address).await;
    let dripping = async {
        let mut tcp = connect(address).await;
        ask(&mut tcp).await.expect("served");
        let began = Instant::now();
        // The headers never complete, although bytes keep arriving.
        while tcp.write_all(b"G").await.is_ok() {
            assert!(began.elapsed() < TIMEOUT);
            sleep(Duration::from_millis(50)).await;
        }
    };
    let ((response, took), ()) = tokio::join!(rest(&mut silent), dripping);
    assert_eq!(response, "");
    assert!(took >= Duration::from_millis(400), "{took:?}");
}

#[tokio::test]
async fn header_timeout_does_not_apply_to_keep_alive_or_handlers() {
    let (address, _stop) = open(ListenerLimits {
        head: Duration::from_millis(300),
        idle: Duration::from_millis(1_500),
        ..limits()
    })
    .await;
    let mut tcp = connect(address).await;
    ask(&mut tcp).await.expect("served");
    sleep(Duration::from_millis(600)).await;
    ask(&mut tcp).await.expect("keep-alive outlasts the header timeout");
    let slow = b"POST /slow HTTP/1.1\r\nhost: here\r\ncontent-length: 0\r\nconnection: close\r\n\r\n";
    tcp.write_all(slow).await.unwrap();
    assert!(rest(&mut tcp).await.0.starts_with("HTTP/1.1 200"));
    let mut tcp = connect(address).await;
    ask(&mut tcp).await.expect("served");
    let (response, took) = rest(&mut tcp).await;
    assert_eq!(response, "");
    assert!(took >= Duration::from_millis(1_400), "{took:?}");
}

#[tokio::test]
async fn full_listener_evicts_longest_idle_connection() {
    let (address, _stop) = open(ListenerLimits {
        connections: 8,
        ..limits()
    })
    .await;
    let mut silent = Vec::new();
    for _ in 0..8 {
        silent.push(connect(address).await);
        sleep(Duration::from_millis(5)).await;
    }
    for _ in 0..20 {
        let mut honest = connect(address).await;
        assert!(ask(&mut honest).await.is_some());
    }
    assert_eq!(rest(&mut silent[0]).await.0, "");
}

#[tokio::test]
async fn per_address_limit_returns_429_with_retry_after() {
    let (address, _stop) = open(ListenerLimits {
        per_address: Some(2),
        ..limits()
    })
    .await;
    let mut first = connect(address).await;
    let mut second = connect(address).await;
    ask(&mut first).await.unwrap();
    ask(&mut second).await.unwrap();
    let mut third = connect(address).await;
    third.write_all(ASK).await.unwrap();
    let (response, _) = rest(&mut third).await;
    let lower = response.to_lowercase();
    assert!(response.starts_with("HTTP/1.1 429 "), "{response}");
    assert!(lower.contains("\r\nretry-after: 1\r\n"), "{response}");
    assert!(response.contains("\"code\":\"too_many_connections\""), "{response}");
    drop(first);
    let until = Instant::now() + TIMEOUT;
    while ask(&mut connect(address).await)
        .await
        .is_none_or(|response| !response.starts_with("HTTP/1.1 200"))
    {
        assert!(Instant::now() < until, "the slot was never released");
    }
}

#[tokio::test]
async fn unread_response_hits_write_timeout() {
    let (address, _stop) = open(ListenerLimits {
        write: Duration::from_millis(500),
        ..limits()
    })
    .await;
    let mut tcp = connect(address).await;
    tcp.write_all(b"GET /large HTTP/1.1\r\nhost: here\r\n\r\n")
        .await
        .unwrap();
    sleep(Duration::from_millis(1_500)).await;
    assert!(rest(&mut tcp).await.0.len() < LARGE, "the response should be truncated");
    // A slow reader that makes progress receives the whole response.
    let mut slow = connect(address).await;
    slow.write_all(b"GET /large HTTP/1.1\r\nhost: here\r\nconnection: close\r\n\r\n")
        .await
        .unwrap();
    let (mut count, mut some) = (0, vec![0; 1 << 20]);
    while let Ok(more @ 1..) = timeout(TIMEOUT, slow.read(&mut some)).await.unwrap() {
        count += more;
        sleep(Duration::from_millis(20)).await;
    }
    assert!(count > LARGE, "{count}");
}

#[tokio::test]
async fn total_size_of_unread_responses_is_limited() {
    const MOST: usize = 4;
    let (address, _stop) = open(ListenerLimits {
        max_buffered_response_bytes: MOST * LARGE,
        ..limits()
    })
    .await;
    // Idle connections with no unread response must not affect the limit.
    let mut idle = Vec::new();
    for _ in 0..60 {
        let mut tcp = connect(address).await;
        ask(&mut tcp).await.expect("served");
        idle.push(tcp);
    }
    let mut deaf = Vec::new();
    for _ in 0..12 {
        let mut tcp = connect(address).await;
        tcp.write_all(b"GET /large HTTP/1.1\r\nhost: here\r\nconnection: close\r\n\r\n")
            .await
            .unwrap();
        deaf.push(tcp);
        sleep(Duration::from_millis(50)).await;
    }
    sleep(Duration::from_millis(300)).await;
    let read = join_all(deaf.iter_mut().map(rest)).await;
    let whole = read.iter().filter(|(response, _)| response.len() > LARGE).count();
    assert!((1..=MOST + 1).contains(&whole), "{whole} responses were complete");
    assert!(read[0].0.len() < LARGE, "the oldest response should be dropped");
    for tcp in &mut idle {
        ask(tcp).await.expect("idle connections stay open");
    }
}

#[tokio::test]
async fn shutdown_finishes_requests_and_closes_idle_connections() {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap();
    let (began, go) = (
        Arc::new(tokio::sync::Notify::new()),
        Arc::new(tokio::sync::Notify::new()),
    );
    let (started, wait) = (Arc::clone(&began), Arc::clone(&go));
    let answer = move || async move {
        started.notify_one();
        wait.notified().await;
        "here"
    };
    let stop = CancellationToken::new();
    let router = Router::new().route("/small", get(answer));
    let serving = runtime::task::spawn(serve(listener.into(), router, limits(), stop.clone()));
    let mut silent = connect(address).await;
    let asking = runtime::task::spawn(async move { ask(&mut connect(address).await).await });
    began.notified().await;
    stop.cancel();
    assert_eq!(rest(&mut silent).await.0, "");
    assert!(
        TcpStream::connect(address).await.is_err(),
        "new connections should be refused"
    );
    go.notify_one();
    assert!(asking.await.unwrap().is_some());
    timeout(TIMEOUT, serving).await.expect("listener stops").unwrap();
}

#[tokio::test]
async fn per_address_limit_uses_address_from_trusted_proxy() {
    let open = async |proxy: &str| {
        let limits = ListenerLimits {
            per_address: Some(1),
            proxies: TrustedProxies::new(&[proxy.parse().unwrap()]),
            ..limits()
        };
        open(limits).await
    };
    let from = async |address: SocketAddr, client: &str| {
        let mut tcp = connect(address).await;
        let head =
            format!("GET /small HTTP/1.1\r\nhost: here\r\nupgrade: websocket\r\nx-forwarded-for: {client}\r\n\r\n");
        tcp.write_all(head.as_bytes()).await.unwrap();
        let mut answer = [0; 12];
        timeout(TIMEOUT, tcp.read_exact(&mut answer))
            .await
            .expect("response arrives")
            .unwrap();
        (String::from_utf8_lossy(&answer).into_owned(), tcp)
    };
    let (trusting, _stop) = open("127.0.0.0/8").await;
    let (ann, _ann) = from(trusting, "192.0.2.1").await;
    let (bob, _bob) = from(trusting, "192.0.2.2").await;
    let (ann_again, _again) = from(trusting, "192.0.2.1").await;
    assert_eq!([ann, bob, ann_again], ["HTTP/1.1 200", "HTTP/1.1 200", "HTTP/1.1 429"]);
    // Ordinary requests share proxy connections and count toward no address.
    let (mut one, mut two) = (connect(trusting).await, connect(trusting).await);
    assert!(ask(&mut one).await.is_some() && ask(&mut two).await.is_some());

    let (wary, _stop) = open("10.0.0.0/8").await;
    let (one, _one) = from(wary, "192.0.2.1").await;
    let (two, _two) = from(wary, "192.0.2.2").await;
    assert_eq!(
        [one, two],
        ["HTTP/1.1 200", "HTTP/1.1 429"],
        "the header of an untrusted peer should be ignored"
    );
}

#[tokio::test]
async fn tls_listener_serves_https_and_rejects_plain_http() {
    let dir = tempfile::tempdir().unwrap();
    make_authority(dir.path()).unwrap();
    let files = issue_node(dir.path(), NodeId(1), &["chat.example".to_owned()]).unwrap();
    let https = TlsCertificateStore::load(&HttpsFiles {
        certificate: files.certificate,
        key: files.key,
    });
    let (address, _stop) = open_with(
        Some(https.unwrap()),
        ListenerLimits {
            head: Duration::from_millis(1_500),
            ..limits()
        },
    )
    .await;

    let mut roots = RootCertStore::empty();
    roots
        .add(CertificateDer::from_pem_file(files.authority).unwrap())
        .unwrap();
    let config = ClientConfig::builder_with_provider(Arc::new(rustls::crypto::ring::default_provider()))
        .with_safe_default_protocol_versions()
        .unwrap()
        .with_root_certificates(roots)
        .with_no_client_auth();
    let connector = tokio_rustls::TlsConnector::from(Arc::new(config));
    let name = "chat.example".try_into().unwrap();
    let mut tls = connector
        .connect(name, connect(address).await)
        .await
        .expect("TLS handshake succeeds");
    let large = b"GET /large HTTP/1.1\r\nhost: here\r\nconnection: close\r\n\r\n";
    tls.write_all(large).await.unwrap();
    let mut answer = Vec::new();
    let _ = timeout(TIMEOUT, tls.read_to_end(&mut answer))
        .await
        .expect("connection closes");
    assert!(answer.starts_with(b"HTTP/1.1 200") && answer.len() > LARGE);

    let mut plain = connect(address).await;
    plain.write_all(ASK).await.unwrap();
    let (response, _) = rest(&mut plain).await;
    assert!(
        response.starts_with("HTTP/1.1 400 ") && response.contains("\"code\":\"https_expected\""),
        "{response}"
    );
    assert_eq!(
        rest(&mut connect(address).await).await.0,
        "",
        "a silent client should be disconnected"
    );
}

#[tokio::test]
async fn a_response_before_the_body_keeps_the_connection_or_announces_its_end() {
    let (address, _stop) = open(limits()).await;
    // The route refuses POST without reading the body.
    let head = |headers: &str| format!("POST /small HTTP/1.1\r\nhost: here\r\n{headers}\r\n\r\n");
    for headers in [
        "content-length: 2",
        "content-length: 1000000",
        "content-length: 2\r\nexpect: 100-continue",
    ] {
        let mut tcp = connect(address).await;
        tcp.write_all(head(headers).as_bytes()).await.unwrap();
        let (response, _) = rest(&mut tcp).await;
        assert!(response.starts_with("HTTP/1.1 405"), "{response}");
        assert!(response.contains("connection: close"), "{response}");
    }
    let mut tcp = connect(address).await;
    let request = head("transfer-encoding: chunked") + "1\r\n{\r\n1\r\n}\r\n0\r\n\r\n";
    tcp.write_all(request.as_bytes()).await.unwrap();
    ask(&mut tcp).await.expect("the connection is reused");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn upgrades_take_turns_on_threads_that_a_slow_request_does_not_delay() {
    let signature = || async { format!("{:?} here", std::thread::current().id()) };
    let (started, mut blocked) = tokio::sync::mpsc::unbounded_channel();
    let (_release, released) = std::sync::mpsc::channel::<()>();
    let released = Arc::new(parking_lot::Mutex::new(released));
    // This blocks its thread until the test ends.
    let slow = move || async move {
        started.send(()).unwrap();
        let _ = released.lock().recv();
    };
    let router = Router::new().route("/small", get(signature)).route("/slow", get(slow));
    let router = router.route(WEBSOCKET_PATH, get(signature));
    let threads = ClientThreads::start().unwrap();
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap();
    let served = serve(
        Listener::new(listener, None).on(&threads),
        router,
        limits(),
        CancellationToken::new(),
    );
    threads.requests().spawn(served);
    let mut connections = Vec::new();
    for thread in threads.connections().iter().cycle().take(3) {
        let mut tcp = connect(address).await;
        ask(&mut tcp).await.expect("served");
        connections.push((tcp, thread.spawn(signature()).await.unwrap()));
    }

    let (mut first, _) = connections.remove(0);
    first
        .write_all(b"GET /slow HTTP/1.1\r\nhost: test\r\n\r\n")
        .await
        .unwrap();
    timeout(TIMEOUT, blocked.recv()).await.expect("the handler starts");
    for (mut tcp, expected) in connections {
        let upgrade = b"GET /v1/ws HTTP/1.1\r\nhost: test\r\nupgrade: websocket\r\nconnection: close\r\n\r\n";
        tcp.write_all(upgrade).await.unwrap();
        let mut response = String::new();
        timeout(TIMEOUT, tcp.read_to_string(&mut response))
            .await
            .expect("served")
            .unwrap();
        assert!(response.ends_with(&expected), "not from {expected}: {response}");
    }
}

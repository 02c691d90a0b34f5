//! Tests with malicious and broken peers, which use raw sockets against a transport without TLS.

use std::net::SocketAddr;
use std::time::{Duration, Instant};

use bytes::Bytes;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpSocket, TcpStream};
use tokio::time::timeout;

use super::connection::{LinkTimeouts, reason};
use super::frame::{Frame, FrameReader, FrameType, HEADER_BYTES, Hello};
use super::tcp_tests::{
    ECHO, FORMAT, HOLD, ONE, TIMEOUT, TWO, connected, event, loopback, peer, quick, start, start_at, until, up,
};
use crate::limits::{FRAME_MAX_BYTES, HANDSHAKES_MAX, HELLO_MAX_BYTES, LINK_CALLS_MAX_BYTES};
use crate::transport::{CallError, LinkEvent, Purpose, Transport};

fn hello(node: u64) -> Hello {
    Hello {
        cluster: None,
        node,
        incarnation: 5,
        purpose: Purpose::Commands as u8,
    }
}

/// Connects to `address` as node 9, completes the handshake and returns the raw connection.
async fn raw(address: std::net::SocketAddr) -> FrameReader<TcpStream> {
    let mut tcp = TcpStream::connect(address).await.unwrap();
    tcp.write_all(&hello(9).to_frame(FORMAT).to_bytes()).await.unwrap();
    let mut reader = FrameReader::new(tcp);
    reader.trust();
    assert_eq!(next(&mut reader).await.frame_type, FrameType::Hello);
    reader
}

async fn next(reader: &mut FrameReader<TcpStream>) -> Frame {
    timeout(TIMEOUT, reader.read_frame())
        .await
        .unwrap()
        .unwrap()
        .expect("a frame")
}

/// Reads until the connection closes and returns the data received.
async fn rest(tcp: &mut TcpStream) -> Vec<u8> {
    let mut bytes = Vec::new();
    // A connection reset also counts as closed.
    let _ = timeout(TIMEOUT, tcp.read_to_end(&mut bytes))
        .await
        .expect("the connection ends");
    bytes
}

fn call(kind: u16, call: u64, body: impl Into<Bytes>) -> Frame {
    Frame {
        frame_type: FrameType::Call,
        kind,
        call,
        body: body.into(),
    }
}

#[tokio::test]
async fn invalid_handshakes_are_rejected_without_disrupting_service() {
    let ((one, _), (two, handler)) = (start(ONE, None), start(TWO, None));
    let huge = u32::MAX.to_le_bytes();
    let above = (HELLO_MAX_BYTES as u32 + HEADER_BYTES as u32).to_le_bytes();
    let wrong_purpose = Hello {
        purpose: 77,
        ..hello(9)
    }
    .to_frame(FORMAT)
    .to_bytes();
    let early_call = call(ECHO, 1, "no hello").to_bytes();
    let wrong_magic = Frame::control(FrameType::Hello, 0, vec![b'x'; 40]).to_bytes();
    let garbage: [&[u8]; 8] = [
        b"GET / HTTP/1.1\r\nHost: x\r\n\r\n",
        b"\x16\x03\x01\x02\x00\x01\x00\x01\xfc\x03\x03",
        &huge,
        &above,
        &[0; 100],
        &wrong_purpose,
        &early_call,
        &wrong_magic,
    ];
    for bytes in garbage {
        let mut tcp = TcpStream::connect(two.local_addr()).await.unwrap();
        tcp.write_all(bytes).await.unwrap();
        let answer = rest(&mut tcp).await;
        if !answer.is_empty() {
            let reply = FrameReader::new(&answer[..]).read_frame().await.unwrap().unwrap();
            assert_eq!(reply.frame_type, FrameType::Refused);
        }
    }
    assert!(handler.received.lock().is_empty());
    connected(&one, &two).await;
    assert_eq!(
        one.call(TWO, Purpose::Commands, ECHO, Bytes::from("x"), TIMEOUT)
            .await
            .unwrap(),
        "x"
    );
}

#[tokio::test]
async fn a_build_of_format_1_is_recognized_by_its_refusal() {
    let (one, _) = start(ONE, None);
    let listener = TcpListener::bind(loopback()).await.unwrap();
    one.set_peers(peer(TWO, listener.local_addr().unwrap()));
    let old_build = crate::task::spawn(async move {
        loop {
            let (mut tcp, _) = listener.accept().await.unwrap();
            let _ = FrameReader::new(&mut tcp).read_frame().await;
            let refusal = "the peer speaks protocols 2 to 2, this node 1 to 1";
            let refusal = Frame::control(FrameType::Refused, 0, refusal);
            let _ = tcp.write_all(&refusal.to_bytes()).await;
        }
    });
    until("the link reports the mismatch", || {
        let sent = one.send(TWO, Purpose::Commands, ECHO, Bytes::new());
        matches!(sent, Err(CallError::Incompatible(TWO, why)) if why.contains("data format 1"))
    })
    .await;
    old_build.abort();
}

#[tokio::test]
async fn protocol_violation_closes_the_connection_with_a_reason() {
    let (two, handler) = start(TWO, None);
    let unknown_type = {
        let mut bytes = call(ECHO, 1, "x").to_bytes();
        bytes[6] = 99;
        bytes
    };
    let unknown_schema = {
        let mut bytes = call(ECHO, 1, "x").to_bytes();
        bytes[4] = 2;
        bytes
    };
    let oversized = ((FRAME_MAX_BYTES + HEADER_BYTES) as u32).to_le_bytes();
    let misplaced = Frame::control(FrameType::Reply, 1, "x").to_bytes();
    let broken: [(&[u8], &str); 4] = [
        (&unknown_type, "frame of unknown type 99"),
        (&unknown_schema, "frame with schema version 2"),
        (
            &oversized,
            "the peer sent a frame with an invalid length of 8388626 bytes",
        ),
        (&misplaced, "unexpected Reply frame"),
    ];
    for (bytes, why) in broken {
        let mut peer = raw(two.local_addr()).await;
        peer.get_mut().write_all(bytes).await.unwrap();
        let reply = next(&mut peer).await;
        assert_eq!(reply.frame_type, FrameType::Refused);
        assert!(reason(&reply).contains(why), "{}", reason(&reply));
        rest(peer.get_mut()).await;
        until("the connection is released", || two.inbound_connections() == 0).await;
    }
    // An incomplete frame never reaches the handler.
    let mut peer = raw(two.local_addr()).await;
    let whole = call(ECHO, 1, "x").to_bytes();
    peer.get_mut().write_all(&whole[..whole.len() - 1]).await.unwrap();
    peer.get_mut().shutdown().await.unwrap();
    until("the connection is released", || two.inbound_connections() == 0).await;
    assert!(handler.received.lock().is_empty());
}

#[tokio::test]
async fn slow_handshake_times_out() {
    let times = LinkTimeouts {
        handshake: Duration::from_millis(200),
        ..quick()
    };
    let (two, _) = start_at(TWO, loopback(), None, 1, times);
    let mut idle = TcpStream::connect(two.local_addr()).await.unwrap();
    assert!(rest(&mut idle).await.is_empty());
    // Sending one byte at a time does not extend the deadline.
    let mut slow = TcpStream::connect(two.local_addr()).await.unwrap();
    let trickle = async {
        for byte in hello(9).to_frame(FORMAT).to_bytes() {
            tokio::time::sleep(Duration::from_millis(20)).await;
            if slow.write_all(&[byte]).await.is_err() {
                return true;
            }
        }
        false
    };
    // Sending all 68 bytes would take 1.4 s.
    let cut = trickle.await;
    assert!(cut || rest(&mut slow).await.is_empty());
}

/// Connects to `to` from the source IP address `from`.
async fn connect_from(from: [u8; 4], to: SocketAddr) -> TcpStream {
    let socket = TcpSocket::new_v4().unwrap();
    socket.bind((from, 0).into()).unwrap();
    socket.connect(to).await.unwrap()
}

#[tokio::test]
async fn idle_connections_cannot_lock_out_a_node() {
    // Make sure that idle connections do not time out during the test.
    let times = LinkTimeouts {
        handshake: 2 * TIMEOUT,
        ..quick()
    };
    let (two, _) = start_at(TWO, loopback(), None, 200, times);
    let address = two.local_addr();
    let mut silent = Vec::new();
    for _ in 0..2 * HANDSHAKES_MAX {
        silent.push(connect_from([127, 0, 0, 2], address).await);
    }
    for tcp in &mut silent[..HANDSHAKES_MAX] {
        assert!(rest(tcp).await.is_empty(), "the oldest connections are evicted");
    }
    // Keep opening idle connections. Node 1's address is unknown on its first connection and known afterward.
    let flood = crate::task::spawn(async move {
        loop {
            silent.push(connect_from([127, 0, 0, 2], address).await);
            silent.remove(0);
            tokio::time::sleep(Duration::from_millis(2)).await;
        }
    });
    for incarnation in 1..=3 {
        let (one, _) = start_at(ONE, loopback(), None, incarnation, quick());
        let began = Instant::now();
        connected(&one, &two).await;
        assert!(began.elapsed() < TIMEOUT / 2, "{:?}", began.elapsed());
        two.set_peers(peer(ONE, one.local_addr()));
        one.stop().await;
    }
    flood.abort();
}

#[tokio::test]
async fn unresponsive_peer_is_disconnected_in_both_directions() {
    let times = LinkTimeouts {
        tick: Duration::from_millis(30),
        ..quick()
    };
    let listener = TcpListener::bind(loopback()).await.unwrap();
    let (one, _) = start_at(ONE, loopback(), None, 1, times);
    let mut events = one.watch();
    one.set_peers(peer(TWO, listener.local_addr().unwrap()));
    let mute = crate::task::spawn(async move {
        let mut kept = Vec::new();
        loop {
            let (mut tcp, _) = listener.accept().await.unwrap();
            tcp.write_all(&Hello { node: 2, ..hello(2) }.to_frame(FORMAT).to_bytes())
                .await
                .unwrap();
            kept.push(tcp);
        }
    });
    event(&mut events, up).await;
    let call = one.call(TWO, Purpose::Commands, ECHO, Bytes::new(), TIMEOUT);
    let ended = event(&mut events, |event| {
        matches!(
            event,
            LinkEvent::Down {
                purpose: Purpose::Commands,
                ..
            }
        )
    })
    .await;
    assert_eq!(
        ended,
        LinkEvent::Down {
            peer: TWO,
            purpose: Purpose::Commands,
            goodbye: false
        }
    );
    assert_eq!(
        call.await,
        Err(CallError::OutcomeUnknown(TWO, "the peer stopped responding".into()))
    );
    mute.abort();

    let mut silent = raw(one.local_addr()).await;
    let reply = next(&mut silent).await;
    assert!(reason(&reply).contains("stopped responding"), "{reply:?}");
    until("the connection is released", || one.inbound_connections() == 0).await;
}

#[tokio::test]
async fn calls_over_the_byte_limit_are_rejected_as_busy() {
    let (two, handler) = start(TWO, None);
    let mut peer = raw(two.local_addr()).await;
    let body = Bytes::from(vec![1; FRAME_MAX_BYTES]);
    let fit = (LINK_CALLS_MAX_BYTES / FRAME_MAX_BYTES) as u64;
    for number in 1..=fit + 1 {
        peer.get_mut()
            .write_all(&call(HOLD, number, body.clone()).to_bytes())
            .await
            .unwrap();
    }
    let busy = next(&mut peer).await;
    assert_eq!((busy.frame_type, busy.call), (FrameType::Busy, fit + 1));
    assert_eq!(handler.received.lock().len() as u64, fit);
    let held: Vec<_> = handler.held.lock().drain(..).collect();
    for (_, reply) in held {
        reply.send(Bytes::from("done"));
    }
    for _ in 1..=fit {
        assert_eq!(next(&mut peer).await.body, "done");
    }
    peer.get_mut()
        .write_all(&call(ECHO, 99, "again").to_bytes())
        .await
        .unwrap();
    assert_eq!(
        next(&mut peer).await,
        Frame {
            kind: 0,
            frame_type: FrameType::Reply,
            ..call(0, 99, "again")
        }
    );
}

#[tokio::test]
async fn peer_that_does_not_read_replies_is_disconnected() {
    let (two, _) = start(TWO, None);
    let mut peer = raw(two.local_addr()).await;
    let frame = call(ECHO, 1, vec![1; FRAME_MAX_BYTES]).to_bytes();
    let flood = async { while peer.get_mut().write_all(&frame).await.is_ok() {} };
    timeout(TIMEOUT, flood).await.expect("the peer is disconnected");
    until("the connection is released", || two.inbound_connections() == 0).await;
}

#[tokio::test]
async fn a_newer_connection_of_the_same_node_replaces_the_older() {
    let (two, _) = start(TWO, None);
    let mut older = raw(two.local_addr()).await;
    let mut newer = raw(two.local_addr()).await;
    let reply = next(&mut older).await;
    assert!(reason(&reply).contains("newer"), "{reply:?}");
    newer.get_mut().write_all(&call(ECHO, 1, "x").to_bytes()).await.unwrap();
    assert_eq!(next(&mut newer).await.body, "x");
    until("the older connection is released", || two.inbound_connections() == 1).await;
}

use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpListener;

use super::*;

/// Starts a server on the loopback interface that redirects every request, and returns its port.
async fn redirecting_server() -> u16 {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let port = listener.local_addr().unwrap().port();
    crate::task::spawn(async move {
        while let Ok((mut stream, _)) = listener.accept().await {
            if stream.read(&mut [0; 4096]).await.is_ok_and(|length| length > 0) {
                let response =
                    b"HTTP/1.1 302 Found\r\nlocation: /next\r\ncontent-length: 0\r\nconnection: close\r\n\r\n";
                stream.write_all(response).await.unwrap();
            }
        }
    });
    port
}

async fn status(egress: &Egress, url: &str) -> Result<u16, EgressError> {
    Ok(egress.request(Method::GET, url)?.send().await?.status().as_u16())
}

#[test]
fn non_public_addresses_are_refused_in_any_spelling() {
    let hosts = "127.0.0.1 127.1 2130706433 0x7f000001 0177.0.0.1 127.0.0.1. 0 0.0.0.0 10.1.2.3 172.16.0.1 \
        192.168.1.1 169.254.169.254 100.64.0.1 192.0.0.192 198.18.0.1 192.0.2.1 224.0.0.1 240.0.0.1 255.255.255.255 \
        public.example@10.0.0.1 [::] [::1] [::ffff:127.0.0.1] [::ffff:a00:1] [::10.0.0.1] [64:ff9b::a9fe:a9fe] \
        [64:ff9b:1::1] [2002:7f00:1::] [2001::1] [2001:db8::1] [fc00::1] [fd00:ec2::254] [fe80::1] [fec0::1] [ff02::1]";
    let egress = Egress::default();
    for host in hosts.split_whitespace() {
        let refused = egress.request(Method::GET, &format!("http://{host}/")).unwrap_err();
        assert!(matches!(refused, EgressError::Refused(_)), "{host}: {refused}");
        assert!(refused.is_permanent() && refused.to_string().contains("egress.allow"));
        assert!(egress.check_url(&format!("smtp://{host}:25")).is_err(), "{host}");
    }
}

#[test]
fn public_addresses_are_permitted() {
    let hosts = "8.8.8.8 100.128.0.1 172.32.0.1 [2606:4700::1] [::ffff:8.8.8.8] [64:ff9b::808:808] [2002:808:808::1]";
    for host in hosts.split_whitespace() {
        assert_eq!(Egress::default().check_url(&format!("https://{host}/")), Ok(()));
    }
}

#[test]
fn only_http_and_https_are_requested() {
    for url in [
        "file:///etc/hostname",
        "ftp://files.example/",
        "unix:/run/a.sock",
        "/path",
    ] {
        let error = Egress::allowing_loopback().request(Method::GET, url).unwrap_err();
        assert!(matches!(error, EgressError::Invalid(_)), "{url}");
    }
}

#[test]
fn malformed_allowlist_entries_are_rejected() {
    for entry in ["10.0.0.0/33", "10.0.0", "mail.internal:25", "http://mail.internal", "*"] {
        assert_eq!(Allowlist::parse(&[entry]), None, "{entry}");
    }
}

#[tokio::test]
async fn a_name_is_checked_after_resolution_against_the_current_allowlist() {
    let port = redirecting_server().await;
    let (by_name, by_address) = (format!("http://localhost:{port}/"), format!("http://127.0.0.1:{port}/"));
    let refused = EgressError::Refused("localhost".to_owned());
    let egress = Egress::default();
    assert_eq!(status(&egress, &by_name).await, Err(refused.clone()));
    assert_eq!(egress.connect("localhost", port).await.unwrap_err(), refused);

    egress.set_allowlist(Allowlist::parse(&["LocalHost"]).unwrap());
    assert_eq!(status(&egress, &by_name).await, Ok(302), "a redirect is not followed");
    assert!(status(&egress, &by_address).await.is_err());

    egress.set_allowlist(Allowlist::parse(&["127.0.0.0/8"]).unwrap());
    assert_eq!(status(&egress, &by_address).await, Ok(302));
    egress.connect("localhost", port).await.unwrap();

    egress.set_allowlist(Allowlist::default());
    assert_eq!(status(&egress, &by_name).await, Err(refused));
}

#[tokio::test]
async fn an_http2_client_follows_changes_of_the_allowlist() {
    let egress = Egress::allowing_loopback();
    let client = egress.http2_client();
    assert!(client.request(Method::POST, "https://127.0.0.1/").is_ok());
    egress.set_allowlist(Allowlist::default());
    assert!(client.request(Method::POST, "https://127.0.0.1/").is_err());
    let by_name = client.request(Method::POST, "https://localhost/").unwrap().send().await;
    assert!(matches!(
        EgressError::from(by_name.unwrap_err()),
        EgressError::Refused(_)
    ));
}

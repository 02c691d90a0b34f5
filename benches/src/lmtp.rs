//! A minimal LMTP client (RFC 2033), which stands in for a mail server.

use std::net::SocketAddr;

use anyhow::{Result, ensure};
use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader};
use tokio::net::TcpStream;

/// Delivers a plain-text email with the message ID `id` over a new connection.
///
/// # Errors
///
/// Fails if the connection fails, or with the server's reply if it does not accept the email.
pub(crate) async fn deliver(server: SocketAddr, from: &str, to: &str, id: &str, text: &str) -> Result<()> {
    let content = format!(
        "From: {from}\nTo: {to}\nSubject: bench\nMessage-ID: <{id}>\n\
         Content-Type: text/plain; charset=utf-8\n\n{text}\n"
    );
    // A leading dot is doubled so that it cannot end the email (RFC 5321, section 4.5.2).
    let content = content.replace("\n.", "\n..").replace('\n', "\r\n") + ".\r\n";
    let exchanges = [
        (String::new(), "220"),
        ("LHLO mail.example\r\n".to_owned(), "250 "),
        (format!("MAIL FROM:<{from}>\r\n"), "250"),
        (format!("RCPT TO:<{to}>\r\n"), "250"),
        ("DATA\r\n".to_owned(), "354"),
        (content, "250"),
    ];
    let mut server = BufReader::new(TcpStream::connect(server).await?);
    let mut line = String::new();
    for (command, expected) in exchanges {
        server.write_all(command.as_bytes()).await?;
        loop {
            line.clear();
            let length = server.read_line(&mut line).await?;
            ensure!(length > 0, "the node closed the LMTP connection");
            // In a multiline reply, every line but the last has a hyphen after the status code.
            if line.as_bytes().get(3) != Some(&b'-') {
                break;
            }
        }
        ensure!(line.starts_with(expected), "{}", line.trim_end());
    }
    Ok(())
}

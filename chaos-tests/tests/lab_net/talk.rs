//! TCP and UDP helpers that send test traffic between hosts in different network namespaces.

use std::io::{BufRead, BufReader, Read, Write};
use std::net::{SocketAddr, TcpStream, UdpSocket};
use std::process::{Child, Stdio};
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use chaos_tests::lab::net::{Host, Net};

pub(crate) const CLIENTS: Host = Host::Clients;
pub(crate) const N1: Host = Host::Node(1);
pub(crate) const N2: Host = Host::Node(2);
pub(crate) const N3: Host = Host::Node(3);

/// How long to wait for data before concluding that a link is cut.
pub(crate) const SILENCE: Duration = Duration::from_millis(400);
const PORT: u16 = 7777;

/// A line-based echo server in Python. It answers `sum N` by reading N bytes and returning their SHA-256 digest, and
/// prints `reset` when a connection is reset.
const SERVER: &str = r#"
import hashlib, os, socketserver, sys
class Talk(socketserver.StreamRequestHandler):
    def handle(self):
        try:
            for line in self.rfile:
                if line.startswith(b"sum "):
                    left, digest = int(line[4:]), hashlib.sha256()
                    while left:
                        piece = self.rfile.read1(min(left, 65536))
                        if not piece: return
                        digest.update(piece); left -= len(piece)
                    line = digest.hexdigest().encode() + b"\n"
                self.wfile.write(line); self.wfile.flush()
        except (ConnectionResetError, ConnectionAbortedError):
            os.write(1, b"reset\n") # a single write, so that threads cannot interleave
class Server(socketserver.ThreadingTCPServer):
    allow_reuse_address = True
    daemon_threads = True
server = Server(("0.0.0.0", int(sys.argv[1])), Talk)
print("ready", flush=True)
server.serve_forever()
"#;

/// An echo server process on a host. It is killed on drop.
pub(crate) struct Server {
    host: Host,
    child: Child,
    output: BufReader<std::process::ChildStdout>,
}

impl Server {
    pub(crate) fn start(net: &Net, host: Host) -> Result<Self> {
        let mut python = net.command_in(host, "python3");
        let mut child = python
            .args(["-c", SERVER, &PORT.to_string()])
            .stdout(Stdio::piped())
            .spawn()?;
        let output = BufReader::new(child.stdout.take().context("the server has no stdout pipe")?);
        let mut server = Self { host, child, output };
        ensure!(server.says()? == "ready");
        Ok(server)
    }

    /// Reads the next line of the server's stdout.
    pub(crate) fn says(&mut self) -> Result<String> {
        let mut line = String::new();
        self.output.read_line(&mut line)?;
        Ok(line.trim_end().to_owned())
    }
}

impl Drop for Server {
    fn drop(&mut self) {
        self.child.kill().expect("the server is still running");
        self.child.wait().expect("the server can be reaped");
    }
}

/// A TCP connection from a test host to an echo server.
pub(crate) struct Talk(pub TcpStream);

impl Talk {
    pub(crate) fn begin(net: &Net, from: Host, to: &Server) -> Result<Self> {
        let address = SocketAddr::from((to.host.address(), PORT));
        let stream = net.inside(from, || {
            Ok(TcpStream::connect_timeout(&address, Duration::from_secs(1))?)
        });
        let stream = stream.with_context(|| format!("cannot connect from {from} to {}", to.host))?;
        stream.set_nodelay(true)?;
        stream.set_read_timeout(Some(Duration::from_secs(20)))?;
        Ok(Self(stream))
    }

    pub(crate) fn say(&mut self, line: &str) -> std::io::Result<()> {
        self.0.write_all(format!("{line}\n").as_bytes())
    }

    /// Reads the server's response and asserts that it echoes `line`.
    pub(crate) fn hears(&mut self, line: &str) -> std::io::Result<()> {
        let mut answer = vec![0; line.len() + 1];
        self.0.read_exact(&mut answer)?;
        assert_eq!(answer, format!("{line}\n").as_bytes());
        Ok(())
    }

    pub(crate) fn asks(&mut self, line: &str) -> std::io::Result<()> {
        self.say(line)?;
        self.hears(line)
    }
}

/// Returns whether a datagram that `from` sends arrives at `to`.
pub(crate) fn is_heard(net: &Net, from: Host, to: Host) -> Result<bool> {
    let ear = socket(net, to)?;
    ear.set_read_timeout(Some(SILENCE))?;
    socket(net, from)?.send_to(b"hello", ear.local_addr()?)?;
    match ear.recv_from(&mut [0; 16]) {
        Ok((_, who)) => {
            ensure!(
                who.ip() == from.address(),
                "the datagram came from {who} instead of {from}"
            );
            Ok(true)
        }
        Err(error) if error.kind() == std::io::ErrorKind::WouldBlock => Ok(false),
        Err(error) => Err(error.into()),
    }
}

/// Binds a UDP socket to an ephemeral port on `host`.
pub(crate) fn socket(net: &Net, host: Host) -> Result<UdpSocket> {
    net.inside(host, || Ok(UdpSocket::bind((host.address(), 0))?))
}

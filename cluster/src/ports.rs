//! Loopback ports for clusters that run on one machine: the demo, tests and benchmarks.
//!
//! Binding port 0 and closing the socket is not enough. The kernel assigns ports from the same range to outgoing connections and to
//! other processes, so the port can be taken before a node binds it, or while that node is stopped.

use std::collections::VecDeque;
use std::io;
use std::net::{Ipv4Addr, SocketAddr, TcpListener, UdpSocket};
use std::ops::Range;

use parking_lot::Mutex;
use rand::Rng;

/// The ports that can be reserved. The range is below the ephemeral ports of Linux (32768 and up), and does not overlap
/// the ports of the Python and browser tests.
const PORTS: Range<u16> = 29_500..31_000;

/// Maximum number of ports that one process keeps reserved. Each reservation uses a file descriptor, and the default
/// open file limit is 1,024.
const RESERVATIONS_MAX: usize = 200;

/// Returns a free TCP address on loopback, reserved against other callers in any process.
///
/// The reservation is a UDP socket with the same port number. It ends when this process exits, or after 200 further reservations.
///
/// # Errors
///
/// Returns the last error from `bind` if no free port was found.
pub fn reserve() -> io::Result<SocketAddr> {
    static RESERVATIONS: Mutex<VecDeque<UdpSocket>> = Mutex::new(VecDeque::new());

    let mut failure = io::ErrorKind::AddrInUse.into();
    for _ in PORTS {
        let address = SocketAddr::from((Ipv4Addr::LOCALHOST, rand::rng().random_range(PORTS)));
        match UdpSocket::bind(address).and_then(|lock| TcpListener::bind(address).map(|_| lock)) {
            Ok(lock) => {
                let mut reservations = RESERVATIONS.lock();
                reservations.push_front(lock);
                reservations.truncate(RESERVATIONS_MAX);
                return Ok(address);
            }
            Err(error) => failure = error,
        }
    }
    Err(failure)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_reserved_port_is_free_for_tcp_and_locked_against_other_callers() {
        let address = reserve().unwrap();
        assert_eq!(UdpSocket::bind(address).unwrap_err().kind(), io::ErrorKind::AddrInUse);
        TcpListener::bind(address).unwrap();
    }
}

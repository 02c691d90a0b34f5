//! The audio of the calls in `capacity.py`, which compiles this file. SIPp cannot measure gaps in audio.
//!
//! Standard input is a UDP socket. Each port that sends to it receives noise in PCMU every 20 ms. Every second, a line
//! of output gives the number of streams, the longest time between audible packets in any of them, and this program's
//! own longest delay in sending. Times are in milliseconds.

use std::collections::HashSet;
use std::net::{Ipv4Addr, UdpSocket};
use std::os::fd::AsFd;
use std::time::{Duration, Instant};

const HEADER: usize = 12;
const SAMPLES: usize = 160;
const FRAME_MS: usize = 20;
const SILENCE: u8 = 0xff;

fn main() -> std::io::Result<()> {
    let socket = UdpSocket::from(std::io::stdin().as_fd().try_clone_to_owned()?);
    socket.set_nonblocking(true)?;
    let mut packet: [u8; HEADER + SAMPLES] = std::array::from_fn(|at| (at * at * at % 251) as u8 & 0xbf | 0x20);
    packet[..2].copy_from_slice(&[0x80, 0]);
    let began = Instant::now();
    let now = || began.elapsed().as_millis() as usize;
    let (mut ports, mut known, mut heard) = (Vec::new(), HashSet::new(), vec![0; 1 << 16]);
    let (mut gap, mut delay, mut received) = (0, 0, [0; HEADER + SAMPLES]);
    for due in 1..usize::MAX {
        std::thread::sleep(Duration::from_millis(due as u64).saturating_sub(began.elapsed()));
        delay = delay.max(now() - due);
        let frame = due / FRAME_MS;
        packet[2..4].copy_from_slice(&(frame as u16).to_be_bytes());
        packet[4..8].copy_from_slice(&((frame * SAMPLES) as u32).to_be_bytes());
        for &port in ports.iter().skip(due % FRAME_MS).step_by(FRAME_MS) {
            socket.send_to(&packet, (Ipv4Addr::LOCALHOST, port))?;
        }
        while let Ok((_, from)) = socket.recv_from(&mut received) {
            if known.insert(from.port()) {
                ports.push(from.port());
            }
            if received[HEADER..] != [SILENCE; SAMPLES] {
                let at = now();
                gap = gap.max(at - std::mem::replace(&mut heard[usize::from(from.port())], at));
            }
        }
        if due % 1_000 == 0 {
            let ongoing = ports.iter().map(|&port| now() - heard[usize::from(port)]);
            println!("{} {} {delay}", ports.len(), ongoing.fold(gap, usize::max));
            (gap, delay) = (0, 0);
        }
    }
    Ok(())
}

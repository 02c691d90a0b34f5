//! What reads the bytes of other nodes, for `cargo xtask suite fuzz` alone.

use bytes::Bytes;
use futures::FutureExt;

use crate::raft::frames::{ChangeFrame, OpenFrame, ProposeFrame, unpack};
use crate::transport::{PeerAddress, read_all};

/// As a link takes them, before and after the other side has proved who it is; then as the router reads what is in them.
pub fn frames(bytes: &[u8]) {
    for is_trusted in [false, true] {
        // All is there: nothing has to be waited for.
        for body in read_all(bytes, is_trusted).now_or_never().unwrap_or_default() {
            read(&body);
        }
    }
    read(&Bytes::copy_from_slice(bytes));
}

fn read(body: &Bytes) {
    let _ = unpack::<ProposeFrame>(body);
    let _ = unpack::<OpenFrame>(body);
    let _ = unpack::<ChangeFrame>(body);
    let _ = unpack::<PeerAddress>(body);
}

//! Entry points for fuzzing the decoders of peer traffic. Used only by `cargo xtask suite fuzz`.

use bytes::Bytes;
use futures::FutureExt;

use crate::raft::frames::{ChangeFrame, OpenFrame, ProposeFrame, unpack};
use crate::transport::{PeerAddress, read_all};

/// Fuzzes the decoding of messages between nodes. Parses `bytes` as a stream of frames, once as an unauthenticated
/// peer's and once as an authenticated peer's, and decodes each body as a request.
pub fn frames(bytes: &[u8]) {
    for is_trusted in [false, true] {
        // The input is in memory, so the future is ready at once.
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

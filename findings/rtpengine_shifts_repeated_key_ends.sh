#!/usr/bin/env bash
# When rtpengine transcodes, it gives the repeated end packets of a key event new timestamps.
#
# Expected:  All packets of one key press have the same RTP timestamp, as they do on arrival.
# Observed:  If the sender keeps sending audio during the event, the three end packets leave 160 samples apart.
# Version:   rtpengine 10.5.3.5 (Debian 12, 10.5.3.5-1+deb12u1)
# Date:      2026-12-30
# Impact:    A receiver that identifies events by timestamp counts each key from baresip 1.0.0 three times. See node/tools/bridge/src/dtmf.rs.
# Source:    Observation. RFC 4733, sections 2.5.1.2 and 2.5.1.4, specifies the timestamp and the retransmissions.
set -euo pipefail
folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT
cd "$folder"
# The package is only unpacked. Its shared libraries must be installed: `apt-get satisfy "$(dpkg-deb -f rtpengine*.deb Depends)"`.
apt-get download -qq rtpengine-daemon=10.5.3.5-1+deb12u1 2>/dev/null
dpkg-deb --extract rtpengine*.deb root
PATH=$folder/root/usr/bin:$PATH python3 - <<'END'
import contextlib, json, re, secrets, socket, struct, subprocess, time

caller, callee, free = sockets = [socket.socket(type=socket.SOCK_DGRAM) for _ in range(3)]
for one in sockets:
    one.bind(("127.0.0.1", 0))
address = free.getsockname()
free.close()


def negotiate(command, party, codec, **more):
    sdp = f"v=0\r\no=- 1 1 IN IP4 127.0.0.1\r\ns=-\r\nc=IN IP4 127.0.0.1\r\nt=0 0\r\nm=audio {party.getsockname()[1]} RTP/AVP {codec} 101\r\n"
    sdp += "a=rtpmap:101 telephone-event/8000\r\n"
    request = secrets.token_hex() + " " + json.dumps({"command": command, "call-id": "1", "from-tag": "a", "sdp": sdp, **more})
    for _ in range(30):
        with contextlib.suppress(TimeoutError), socket.socket(type=socket.SOCK_DGRAM) as control:
            control.settimeout(1)
            control.sendto(request.encode(), address)
            return int(re.search(rb"m=audio (\d+)", control.recv(9000))[1])


# 800 ms of PCMA silence, with the key 2 pressed for 180 ms.
packets, ends = [], []
for frame in range(40):
    packets.append((8, 8000 + 160 * frame, b"\xd5" * 160))
    if 10 <= frame < 22:
        packets.append((101 | (frame == 10) << 7, 9600, struct.pack("!BBH", 2, 10 | (frame >= 19) << 7, 160 * min(frame - 9, 9))))
relay = subprocess.Popen(f"rtpengine --config-file=none --table=-1 --interface=127.0.0.1 --listen-ng=127.0.0.1:{address[1]} -f -E -L 3".split())
try:
    negotiate("offer", caller, 8, flags=["codec-transcode-PCMU"])
    port = negotiate("answer", callee, 0, **{"to-tag": "b"})
    for number, (kind, timestamp, payload) in enumerate(packets, 1):
        caller.sendto(struct.pack("!BBHII", 128, kind, number, timestamp, 1) + payload, ("127.0.0.1", port))
        time.sleep(0.015)
    callee.settimeout(2)
    with contextlib.suppress(TimeoutError):
        while packet := callee.recv(2000):
            if packet[1] & 127 == 101 and packet[13] & 128:
                ends.append(int.from_bytes(packet[4:8], "big"))
finally:
    relay.kill()
print(seen := [timestamp - ends[0] for timestamp in ends])
assert seen == [0, 160, 320], "the behavior has changed"
END

#!/usr/bin/env bash
# When rtpengine transcodes, it removes key events from the answer if their clock rate differs from the codec's.
#
# Expected:  A caller who offers Opus and telephone-event/8000 keeps the events if the called party accepts them with PCMU.
# Observed:  The caller's answer lists only Opus, even if the offer also had PCMA. With telephone-event/48000, the events are kept.
# Version:   rtpengine 10.5.3.5 (Debian 12, 10.5.3.5-1+deb12u1)
# Date:      2026-12-30
# Impact:    baresip 1.0.0 makes this offer, and then has no keypad. ops/telephone/kamailio.cfg relabels the clock rate.
# Source:    Observation. RFC 4733, section 2.1, ties the clock rate of events to that of the audio.
set -euo pipefail
folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT
cd "$folder"
# The package is only unpacked. Its shared libraries must be installed: `apt-get satisfy "$(dpkg-deb -f rtpengine*.deb Depends)"`.
apt-get download -qq rtpengine-daemon=10.5.3.5-1+deb12u1 2>/dev/null
dpkg-deb --extract rtpengine*.deb root
PATH=$folder/root/usr/bin:$PATH python3 - <<'END'
import contextlib, json, re, secrets, socket, subprocess

with socket.socket(type=socket.SOCK_DGRAM) as free:
    free.bind(("127.0.0.1", 0))
    address = free.getsockname()


def negotiate(command, call, codecs, **more):
    sdp = f"v=0\r\no=- 1 1 IN IP4 127.0.0.1\r\ns=-\r\nc=IN IP4 127.0.0.1\r\nt=0 0\r\nm=audio 4000 RTP/AVP {' '.join(codecs)}\r\n"
    sdp += "".join(f"a=rtpmap:{number} {name}\r\n" for number, name in codecs.items())
    request = secrets.token_hex() + " " + json.dumps({"command": command, "call-id": call, "from-tag": "a", "sdp": sdp, **more})
    for _ in range(30):
        with contextlib.suppress(TimeoutError), socket.socket(type=socket.SOCK_DGRAM) as control:
            control.settimeout(1)
            control.sendto(request.encode(), address)
            return dict(re.findall(r"rtpmap:(\d+) (\S+)", json.loads(control.recv(9000).split(b" ", 1)[1])["sdp"]))


def answer_to(rate):
    codecs = {"111": "opus/48000/2", "8": "PCMA/8000", "101": f"telephone-event/{rate}"}
    offer = negotiate("offer", rate, codecs, flags=["codec-transcode-PCMU"])
    accepted = {number: name for number, name in offer.items() if name in ("PCMU/8000", "telephone-event/8000")}
    return list(negotiate("answer", rate, accepted, **{"to-tag": "b"}).values())


relay = subprocess.Popen(f"rtpengine --config-file=none --table=-1 --interface=127.0.0.1 --listen-ng=127.0.0.1:{address[1]} -f -E -L 3".split())
try:
    seen = answer_to("8000"), answer_to("48000")
finally:
    relay.kill()
print(seen)
assert seen == (["opus/48000/2"], ["opus/48000/2", "telephone-event/48000"]), "the behavior has changed"
END

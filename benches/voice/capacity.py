"""Finds how many calls the bridge carries on one core with no gap above 60 ms in any audio stream.

SIPp places and answers the calls, and both parties of each call send audio all the time. The number of calls rises in
steps until two measurements in a row have a gap. Several binaries are measured in alternation.

Only the bridge is measured. It talks to SIPp without Kamailio and rtpengine, and a stand-in for the cluster assigns
each call at once. Requires Linux, two cores, `sipp` and `rustc`, and root to enlarge a socket buffer.

    pip install --requirement node/acceptance/requirements.txt
    PYTHONPATH=node/acceptance python3 benches/voice/capacity.py KAIWA
"""

import argparse
import asyncio
import itertools
import json
import os
import resource
import socket
import subprocess
import tempfile
from contextlib import suppress
from pathlib import Path

from harness import ROOT, Sandbox
from voice.fixtures.audio import SOUNDS, hum

GAP_MAX_MS = 60
# How long a node holds a request for changes.
LONG_POLL_S = 4
SO_RCVBUFFORCE = 33
CONVERSATIONS = itertools.count(1)
BRIDGE_CORE, *OTHER_CORES = sorted(os.sched_getaffinity(0), reverse=True)


async def serve_bridge(reader, writer):
    """Answers the bridge's requests as a node would if an agent had accepted every call."""
    with suppress(asyncio.IncompleteReadError, asyncio.CancelledError, ConnectionError):
        while True:
            head = (await reader.readuntil(b"\r\n\r\n")).decode().split()
            body = (
                await reader.readexactly(int(head[head.index("content-length:") + 1]))
                if "content-length:" in head
                else b""
            )
            answer = {"calls": [], "cursor": 0, "check_carrier": False, "replaced": False}
            if "/changes" in head[1]:
                await asyncio.sleep(LONG_POLL_S)
            elif head[1].endswith("/heartbeat") and json.loads(body)["wait"]:
                await asyncio.sleep(1)
            elif head[0] == "POST" and head[1].endswith("/calls"):
                conversation = json.loads(body)["conversation"] or f"conv_{next(CONVERSATIONS):032x}"
                seat = {"agent": f"agt_{1:032x}", "turn": 1, "role": "owner", "phone": "agent", "barred": False}
                answer = {
                    "conversation": conversation,
                    "mark": "0",
                    "stage": "talk",
                    "seats": [seat],
                    "announce_every_ms": 0,
                }
                answer |= dict.fromkeys(["record", "fenced", "offers_voicemail"], False)
            text = json.dumps(answer)
            writer.write(f"HTTP/1.1 200 OK\r\ncontent-length: {len(text)}\r\n\r\n{text}".encode())
    writer.close()


def cpu_seconds(process):
    return sum(map(int, Path(f"/proc/{process.pid}/stat").read_text().split()[13:15])) / os.sysconf("SC_CLK_TCK")


def capacity(kaiwa, node, folder, given):
    """Returns the highest number of calls that had no gap."""
    with Sandbox(kaiwa) as sandbox, socket.socket(type=socket.SOCK_DGRAM) as audio:
        free_port = sandbox.free_port_block

        def spawn(name, *command, stdout=subprocess.DEVNULL, **options):
            return sandbox.spawn(name, *command, cwd=folder, stdout=stdout, **options)

        def sipp(role, port, *options):
            scenario = (ROOT / f"node/acceptance/voice/sipp/{role}.xml").read_text()
            (folder / f"{role}.xml").write_text(scenario.replace("[media_port]", str(audio.getsockname()[1])))
            spawn(
                role,
                *("sipp", "-sf", f"{role}.xml", "-i", "127.0.0.1", "-bind_local", "-p", port),
                *("-ci", "127.0.0.1", "-mi", "127.0.0.1", "-mp", free_port()),
                *("-nostdin", "-timer_resol", 20, "-default_behaviors", "all,-abortunexp"),
                *options,
            )

        def has_no_gap(calls):
            before = cpu_seconds(bridge)
            _, gap, delay = map(max, zip(*itertools.islice(seconds, given.seconds), strict=True))
            load = (cpu_seconds(bridge) - before) / given.seconds
            print(
                f"  {calls} calls: longest gap {gap} ms, bridge CPU {load:.0%}, "
                f"longest delay of the generator {delay} ms",
                flush=True,
            )
            return gap <= GAP_MAX_MS

        audio.setsockopt(socket.SOL_SOCKET, SO_RCVBUFFORCE, 1 << 25)
        audio.bind(("127.0.0.1", 0))
        seconds = (
            tuple(map(int, line.split()))
            for line in spawn("media", folder / "media", stdin=audio, stdout=subprocess.PIPE).stdout
        )
        agents, sip, carried = free_port(), free_port(), 0
        sipp("agent", agents)
        bridge = spawn(
            "bridge",
            "taskset",
            "-c",
            BRIDGE_CORE,
            kaiwa,
            "bridge",
            f"--node={node}",
            "--tenant=bench",
            "--voice-line=main",
            "--sounds=.",
            "--calls-max=60000",
            f"--kamailio=127.0.0.1:{agents}",
            f"--rtpengine=127.0.0.1:{free_port()}",
            f"--sip-port={sip}",
            f"--listen=127.0.0.1:{free_port()}",
            env={**os.environ, "KAIWA_VOICE_LINE_SECRET": "bench"},
            stderr=None,
        )
        next(seconds)
        for calls in itertools.count(given.start, given.step):
            added = calls - carried
            sipp("caller", free_port(), "-s", 100, "-m", added, "-l", added, "-r", 100, f"127.0.0.1:{sip}")
            if not any(streams == 2 * calls for streams, *_ in itertools.islice(seconds, 10 + added // 50)):
                print(f"  {calls} calls: not all were connected")
                return carried
            # The newest calls are still filling their jitter buffers.
            next(seconds)
            if not (has_no_gap(calls) or has_no_gap(calls)):
                return carried
            carried = calls


async def main():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("binaries", nargs="+", type=Path, metavar="KAIWA")
    parser.add_argument("--start", type=int, default=100, help="calls in the first step")
    parser.add_argument("--step", type=int, default=50, help="calls added in each further step")
    parser.add_argument("--seconds", type=int, default=10, help="length of a measurement")
    parser.add_argument("--rounds", type=int, default=3, help="runs of each binary")
    given = parser.parse_args()
    os.sched_setaffinity(0, OTHER_CORES)
    resource.setrlimit(resource.RLIMIT_NOFILE, resource.getrlimit(resource.RLIMIT_NOFILE)[1:] * 2)
    server = await asyncio.start_server(serve_bridge, "127.0.0.1", 0, backlog=1024)
    node = f"http://127.0.0.1:{server.sockets[0].getsockname()[1]}"
    with tempfile.TemporaryDirectory() as name:
        folder = Path(name)
        subprocess.run(
            ["rustc", "--edition=2024", "-O", Path(__file__).with_name("media.rs"), "--out-dir", folder], check=True
        )
        for sound in SOUNDS:
            hum(folder / f"{sound}.wav", sound, 1)
        for kaiwa in given.binaries * given.rounds:
            print(
                f"{kaiwa}: {await asyncio.to_thread(capacity, kaiwa.resolve(), node, folder, given)} calls per core",
                flush=True,
            )


if __name__ == "__main__":
    asyncio.run(main())

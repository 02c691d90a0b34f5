"""The setup wizard's endpoints: generated configuration, health and test calls."""

import os
import re
import shlex
import shutil

import pytest

from harness import HttpError, run, until
from voice.fixtures.edge import SECRET
from voice.fixtures.stack import HANA


def install(stack, **trunk):
    """Sets the line's trunk, runs the generated installer below a directory, and returns that directory's `etc`."""
    more = "".join(f", {name} = {value}" for name, value in trunk.items())
    carrier = f'carrier = "127.0.0.1:{stack.carrier}", carrier_networks = ["192.0.2.0/24", "127.0.0.1"]'
    stack.line = f'trunk = {{ address = "{stack.address}", {carrier}{more} }}'
    stack.load()
    download, root = stack.folder / "download", stack.folder / "root"
    download.mkdir(exist_ok=True)
    ports = {"5070": stack.bridge_sip, "5071": stack.bridge_sip + 1, "2223": stack.ng}
    files = stack.line_api("configuration")["files"]
    for file in files:
        assert SECRET not in file["content"]
        (download / file["name"]).write_text(
            re.sub(rf"\b({'|'.join(ports)})\b", lambda found: str(ports[found[0]]), file["content"])
        )
    answers = f'{SECRET}\na "quoted" password\n'
    run("bash", download / "install.sh", input=answers, env=os.environ | {"DESTDIR": str(root)})
    assert all((root / file["path"][1:]).is_file() for file in files)
    return root / "etc"


def run_services(stack, etc):
    """Replaces the stack's services with the installed ones. The prompts remain the test's tones."""
    for name in ("bridge", "kamailio", "rtpengine"):
        stack.kill(name)
    stack.spawn(
        "rtpengine", "rtpengine", f"--config-file={etc}/rtpengine/rtpengine.conf", "--foreground", "--log-stderr"
    )
    until("rtpengine is up", lambda: stack.rtpengine("ping"))
    shutil.copytree(etc / "kamailio", stack.folder, dirs_exist_ok=True)
    stack.start_kamailio()
    environment = dict(word.split("=", 1) for word in shlex.split((etc / "kaiwa/bridge.env").read_text()))
    for unit in (etc / "systemd/system").glob("*.service"):
        _, command, _, *options = shlex.split(re.search("ExecStart=(.*)", unit.read_text().replace("\\\n", ""))[1])
        stack.spawn(unit.stem, stack.sandbox.kaiwa, command, "--sounds=sounds", *options, env=os.environ | environment)


def result(stack, state):
    return until(
        f"the test call is {state}",
        lambda: (call := stack.line_api("health")["test_call"]) and call["state"] == state and call,
    )


def refuses(stack, to, code):
    with pytest.raises(HttpError) as refusal:
        stack.line_api("test-call", {"to": to})
    assert code in refusal.value.response.text


def test_generated_configuration_carries_calls(stack):
    """The generated files run two bridges. Health follows the carrier, and a test call checks audio and keys."""
    run_services(stack, install(stack, bridges=2, number='"+81312345678"'))
    stack.has_problems("carrier_unreachable")
    hana = stack.hana
    stack.has_problems()
    health = stack.line_api("health")
    assert [bridge["state"] for bridge in health["bridges"]] == ["ready"] * 2 and not health["last_inbound_ms"], health
    refuses(stack, "+12025550123", "phone_number_not_allowed")
    stack.line_api("test-call", {"to": "mia"})
    assert result(stack, "failed")["sip_status"] == 480
    stack.line_api("test-call", {"to": HANA})
    refuses(stack, HANA, "in_use")
    hana.picks_up()
    assert "+81312345678" in hana.peer
    hana.hears("music", since=0)
    hana.hears("hana")
    hana.press("sndcode", "7")
    call = result(stack, "completed")
    assert (call["audio_received"], call["keys"], stack.open()) == (True, "7", []), call
    stack.calls(hana, 100)
    hana.hears("position-1")
    until("health shows the inbound call", lambda: stack.line_api("health")["last_inbound_ms"])
    # A third bridge, which Kamailio does not know and whose URL leads to the first.
    first = stack.processes["kaiwa-bridge-1"].args
    options = [word for word in first if not word.startswith(("--sip-port", "--listen"))]
    stack.spawn(
        "stray",
        *options,
        f"--sip-port={stack.bridge_sip + 2}",
        "--listen=127.0.0.1:0",
        env=os.environ | {"KAIWA_VOICE_LINE_SECRET": SECRET},
    )
    stack.has_problems("kamailio_unreachable", "bridge_unreachable")


def test_generated_configuration_behind_nat(stack):
    """The bridge sends audio to rtpengine's local address, and a failed registration is reported."""
    hana = stack.hana
    run_services(
        stack,
        install(
            stack,
            public_address='"127.0.0.9"',
            username='"shop"',
            domain='"127.0.0.1"',
            register="true",
            check_carrier="false",
        ),
    )
    stack.has_problems("registration_failed")
    stack.line_api("test-call", {"to": HANA})
    hana.picks_up()
    hana.hears("music", since=0)
    # Nothing forwards the public address, so the test call must reveal one-way audio.
    assert not result(stack, "completed")["audio_received"]

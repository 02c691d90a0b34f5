"""Faults for the voice alerts. A simulated bridge reports them. The `voice` suite tests real bridges."""

import secrets
import threading
from contextlib import contextmanager, suppress

from harness import until

SECRET = "the secret of the voice line"
HEALTHY = {"kamailio": True, "rtpengine": True}


class Bridge:
    def __init__(self, cluster):
        self.cluster, self.checks, self.rates, self.is_silent = cluster, HEALTHY, {}, False
        self.registered, self.stopped = threading.Event(), threading.Event()

    def post(self, path, body):
        return self.cluster.call("POST", f"/v1/voice-lines/{self.cluster.tenant}/main/{path}", SECRET, body)

    def run(self):
        status = {
            "name": "bridge",
            "instance": secrets.token_hex(8),
            "version": "",
            "draining": False,
            "callers": 0,
            "calls_max": 1,
            "callbacks": 0,
        }
        events = {}
        while not self.stopped.wait(1):
            events |= {name: events.get(name, 0) + rate for name, rate in self.rates.items()}
            report = status | {"checks": self.checks, "events": events}
            if not self.is_silent and self.post("heartbeat", {"status": report}).ok:
                self.registered.set()


@contextmanager
def voice_line(cluster):
    node, resources = cluster.nodes[1], f"/v1/admin/tenants/{cluster.tenant}/resources"
    node.ask("PUT", f"{resources}/secret/line", {"value": SECRET})
    node.ask("PUT", f"{resources}/llm_provider/speech", {"url": "http://127.0.0.1:9/v1", "model": "absent"})
    node.ask(
        "PUT",
        f"{resources}/voice_line/main",
        {"secret": "line", "country": "JP", "bridge_url": "http://127.0.0.1:9", "speak_with": "speech"},
    )
    bridge = Bridge(cluster)
    threading.Thread(target=bridge.run, daemon=True).start()
    try:
        assert bridge.registered.wait(30), "the heartbeat was rejected"
        wait_until_healthy(cluster)
        yield bridge
        wait_until_healthy(cluster)
    finally:
        bridge.stopped.set()
        node.ask("DELETE", f"{resources}/voice_line/main")


def wait_until_healthy(cluster):
    def is_healthy():
        return cluster.query("max(kaiwa_voice_line_problem) == 0") and not cluster.fires("KaiwaVoiceLineDown")

    until("the voice line is healthy", is_healthy, 60, interval_s=0.5)


def bridge_has(**fault):
    def scenario(cluster):
        with voice_line(cluster) as bridge:
            vars(bridge).update(fault)
            yield
            bridge.checks, bridge.rates, bridge.is_silent = HEALTHY, {}, False

    return scenario


def ivr_fails(cluster):
    with voice_line(cluster) as bridge:
        for _ in range(4):
            call = {"call": secrets.token_hex(8), "caller": "up", "ivr": {"prompt_failed": True}}
            plan = bridge.post("calls", call)
            assert plan.ok, plan
            bridge.post("calls", call | {"conversation": plan["conversation"], "caller": "hung_up"})
        yield


def forbidden_numbers_dialed(cluster):
    with voice_line(cluster):
        for _ in range(25):
            with suppress(RuntimeError, OSError):
                cluster.nodes[1].ask(
                    "POST", f"/v1/admin/tenants/{cluster.tenant}/voice-lines/main/test-call", {"to": "+12025550123"}
                )
        yield


def speech_fails(cluster):
    with voice_line(cluster) as bridge:
        for number in range(5):
            bridge.post("prompts", {"text": f"Prompt {number}", "language": "en"})
        yield


SCENARIOS = {
    "KaiwaVoiceLineDown": bridge_has(checks=HEALTHY | {"rtpengine": False}),
    "KaiwaVoiceBridgeDown": bridge_has(is_silent=True),
    "KaiwaVoiceTrunkDown": bridge_has(checks=HEALTHY | {"carrier": False}),
    "KaiwaVoiceBridgeFull": bridge_has(rates={"busy": 1}),
    "KaiwaVoiceAudioLate": bridge_has(rates={"late_frames": 100}),
    "KaiwaVoiceRecordingsLost": bridge_has(rates={"recordings_lost": 1}),
    "KaiwaIvrFailing": ivr_fails,
    "KaiwaBlockedDialAttempts": forbidden_numbers_dialed,
    "KaiwaSpeechFailing": speech_fails,
}

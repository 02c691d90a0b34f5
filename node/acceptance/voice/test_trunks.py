"""Trunk authentication, TCP, TLS and SRTP, and real softphones as peers."""

import hashlib
import re
import shutil
import ssl
import subprocess
from functools import cached_property

import pytest

from harness import run, until
from voice.fixtures.audio import TONES
from voice.fixtures.carrier import Call, Exchange, Peer, encode
from voice.fixtures.network import EDGE
from voice.fixtures.phones import Softphone
from voice.fixtures.stack import HANA, Stack

DOMAIN, USER, PASSWORD = "sip.carrier.example", "account", "pa$$ word"


def check_digest(request, header, nonce):
    """Verifies a request's credentials (RFC 2617) and returns their fields."""

    def md5(*parts):
        return hashlib.md5(":".join(parts).encode()).hexdigest()

    fields = dict(re.findall(r'(\w+)="?([^",]*)', request[header]))
    protection = [fields[name] for name in ("nc", "cnonce", "qop") if name in fields]
    expected = md5(md5(USER, "carrier", PASSWORD), nonce, *protection, md5(request.method, request.uri))
    assert (fields.get("username"), fields.get("response")) == (
        USER,
        expected,
    ) and "Authenticate" not in request.head, request
    return fields


class Authenticated(Exchange):
    @property
    def site(self):
        values = {"DOMAIN": DOMAIN, "USER": USER, "PASSWORD": PASSWORD, "REGISTER": self.address}
        return "".join(f'#!define CARRIER_{name} "{value}"\n' for name, value in values.items())

    def start(self):
        self.trunk = Peer(self, self.carrier)
        super().start()


@pytest.mark.stack(kind=Authenticated)
def test_trunk_authentication(stack):
    """Kamailio registers and renews in time. Outbound calls answer the carrier's challenges, but not a phone's."""

    def registration(expires):
        return stack.trunk.take("REGISTER", lambda it: it.method == "REGISTER" and it["Expires"] == expires, 40)

    stack.trunk.reply(registration("300"), 423, headers="Min-Expires: 600\r\n")
    for granted in (4, 600):
        stack.trunk.reply(
            registration("600"),
            401,
            headers=f'WWW-Authenticate: Digest realm="carrier", nonce="{granted}", qop="auth"\r\n',
        )
        check_digest(request := registration("600"), "Authorization", str(granted))
        stack.trunk.reply(
            request,
            200,
            headers=f"Contact: {request['Contact']};expires={granted}, <sip:other@127.0.0.9>;expires=600\r\n",
        )
    with stack.cleaned():
        call, mia = stack.calling_back()
        call.responds(
            407, headers='Proxy-Authenticate: Digest realm="carrier",nonce="a/b=", opaque="o", qop="auth,auth-int"\r\n'
        )
        fields = check_digest(call.rings().invite, "Proxy-Authorization", "a/b=")
        assert (fields["opaque"], fields["qop"], call.invite["CSeq"]) == ("o", "auth", "2 INVITE"), call.invite
        assert all(f"@{DOMAIN}>" in call.invite[name] for name in ("From", "To", "P-Asserted-Identity")), call.invite
        call.responds(200, call.sdp())
        call.talks_to(mia)
        mia.hang_up()
        call.receives("BYE", 401, headers='WWW-Authenticate: Digest nonce="c", realm="carrier"\r\n')
        check_digest(call.receives("BYE"), "Authorization", "c")
    stack.waiting()
    phone = stack.ringing()
    phone.responds(401, headers='WWW-Authenticate: Digest realm="carrier", nonce="d"\r\n')
    until("the offer is declined", lambda: stack.report("support")["voice"]["offers_declined"])
    assert not any(message["Authorization"] for message in phone.peer.inbox)


def calls_in_both_directions(stack):
    with stack.cleaned():
        call, mia = stack.calling_back()
        call.responds(200, call.sdp())
        assert call.dial() == 200
        call.talks_to(mia)
        assert call.hang_up() == 200
        mia.receives("BYE")
    with stack.cleaned():
        call = stack.waiting()
        stack.kill("kamailio")
        stack.start_kamailio()
        del stack.trunk.connection
        call.key("1")
        call.gets_callback()


class OverTcp(Exchange):
    site = '#!define CARRIER_TRANSPORT "tcp"\n'
    trunk = cached_property(lambda self: Peer(self, self.carrier, "tcp"))


@pytest.mark.stack(kind=OverTcp)
def test_trunk_over_tcp(stack):
    """Calls work in both directions over TCP, and a call outlasts its connection."""
    calls_in_both_directions(stack)


def certificate(stack, name):
    """Returns a file with a self-signed certificate and its key."""
    file = stack.folder / f"{name}.pem"
    if not file.exists():
        names = "subjectAltName=" + (f"IP:{EDGE}" if name == "edge" else getattr(stack, "names", "IP:127.0.0.1"))
        command = f"openssl req -x509 -newkey rsa:2048 -nodes -subj /CN={name} -addext {names} -keyout -"
        file.write_text(run(*command.split()))
    return file


def tls_settings(stack):
    files = {"CERTIFICATE": "edge", "KEY": "edge", "CA": "carrier"}
    return f"listen=tls:{EDGE}:{stack.sip + 1}\n" + "".join(
        f'#!define TLS_{name} "{certificate(stack, owner)}"\n' for name, owner in files.items()
    )


class OverTls(Exchange):
    site = property(lambda self: tls_settings(self) + '#!define CARRIER_TRANSPORT "tls"\n')

    @cached_property
    def trunk(self):
        server = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        server.load_cert_chain(certificate(self, "carrier"))
        return Peer(self, self.carrier, "tls", (server, ssl.create_default_context(cafile=certificate(self, "edge"))))


@pytest.mark.stack(kind=OverTls)
def test_trunk_over_tls(stack):
    """Calls work in both directions over TLS. No call goes to a server with an untrusted certificate."""
    calls_in_both_directions(stack)
    call = stack.waiting()
    call.key("1")
    call.gets_callback()
    stack.trunk.tls[0].load_cert_chain(certificate(stack, "untrusted"))
    stack.kill("kamailio")
    stack.start_kamailio()
    stack.answering()
    stack.reaches(call.conversation, "scheduled")
    assert not any(message.method == "INVITE" for message in stack.trunk.inbox)


class NamedCarrier(OverTls):
    site = property(lambda self: OverTls.site.fget(self) + f'#!define CARRIER_TLS_NAME "{DOMAIN}"\n')


def carrier_with(names, kind=NamedCarrier):
    """Returns the mark for a carrier whose certificate has the alternative `names`."""
    return pytest.mark.stack(kind=type("Carrier", (kind,), {"names": names}))


@pytest.mark.parametrize(
    "_case",
    [
        pytest.param("second_name", marks=carrier_with(f"DNS:other.example,DNS:{DOMAIN.upper()}")),
        pytest.param("sip_uri", marks=carrier_with(f"DNS:other.example,URI:sip:{DOMAIN}")),
    ],
)
def test_trunk_with_the_expected_name(stack, _case):
    """Calls work in both directions if any of the certificate's names is the carrier's."""
    calls_in_both_directions(stack)


@pytest.mark.parametrize(
    "_case",
    [
        pytest.param("default_name", marks=carrier_with("DNS:other.example,IP:127.0.0.10", OverTls)),
        pytest.param("wildcard", marks=carrier_with("DNS:*.carrier.example")),
        pytest.param("other_sip_uri", marks=carrier_with(f"DNS:{DOMAIN},URI:sip:other.example")),
    ],
)
def test_trunk_with_a_wrong_name(stack, _case):
    """A peer with a trusted certificate for another name gets no call, and cannot place one."""
    call = stack.waiting()
    call.key("1")
    call.gets_callback()
    stack.answering()
    stack.reaches(call.conversation, "scheduled")
    assert not any(message.method == "INVITE" for message in stack.trunk.inbox)
    assert "does not name the carrier" in stack.processes["kamailio"].output()
    stack.trunk.tls[1].load_cert_chain(certificate(stack, "carrier"))
    del stack.trunk.connection
    assert Call(stack).dial() == 403


class Encrypted(Stack):
    site = property(lambda self: tls_settings(self) + "#!define CARRIER_SRTP\n#!define PHONES_SRTP\n")


@pytest.mark.stack(kind=Encrypted)
def test_encrypted_audio(stack):
    """baresip uses SRTP as a caller, a called party and an agent's phone over TLS. Unencrypted calls are rejected."""
    srtp = {"config": "module srtp.so\n", "account": ";mediaenc=srtp-mand"}
    hana = Softphone(stack, "hana", HANA, port=stack.carrier, **srtp)
    mia = stack.mia = Softphone(
        stack,
        "mia",
        config=srtp["config"],
        account=f'{srtp["account"]};outbound="sip:{EDGE}:{stack.sip + 1};transport=tls"',
    )
    stack.scripted = []
    assert Call(stack, peer=Peer(stack)).dial() == 488
    stack.calls(hana, 100)
    hana.hears("callback-offer")
    hana.press("sndcode", "1")
    hana.becomes("idle")
    stack.sign("in", "mia")
    mia.picks_up()
    hana.picks_up()
    stack.talk(hana, mia)
    assert all("SRTP is Enabled" in phone.process.output() for phone in (hana, mia))


def linphone(stack, number, sip, speaks):
    """Starts linphone and returns a function that sends it a command. If it `speaks`, it plays Ken's tone."""
    home = stack.folder / f"linphone{number}"
    (home / ".local/share/linphone").mkdir(parents=True)
    # linphone mixes in-band keys with the microphone, so a loud tone would mask them.
    volume = 0.2 if speaks else 0.02
    run("sox", "-n", "-r", 8000, "-b", 16, home / "voice.wav", "synth", 60, "sine", TONES["ken"], "vol", volume)
    (home / "config").write_text(f"""[sip]
sip_port={stack.sandbox.free_port_block()}
sip_tcp_port=0
sip_tls_port=0
bind_address=127.0.0.1
use_ipv6=0
guess_hostname=0
contact=sip:{number}@127.0.0.1
{sip}
[rtp]
bind_address=127.0.0.1
audio_rtp_port={stack.sandbox.free_port_block()}
[sound]
echocancellation=0
""")
    process = stack.spawn(
        "linphone",
        shutil.which("linphonec"),
        "-c",
        home / "config",
        stdin=subprocess.PIPE,
        text=True,
        env={"HOME": home},
    )

    def send(command):
        print(command, file=process.stdin, flush=True)

    send("soundcard use files")
    send(f"play {home / 'voice.wav'}")
    return send


@pytest.mark.stack(kind=Exchange)
class TestKeysOfRealPhones:
    def test_baresip_keys_with_opus(self, stack):
        """baresip has a keypad when Opus is its only codec."""
        with stack.cleaned():
            voice = stack.folder / "wideband.wav"
            run("sox", "-n", "-r", 48000, "-c", 2, "-b", 16, voice, "synth", 60, "sine", 440, "vol", 0.2)
            hana = Softphone(stack, "hana", HANA, "opus/48000/2", voice=voice, config="module opus.so\n")
            call = stack.calls(hana, 100)
            hana.press("sndcode", "1")
            until("the key has requested a callback", lambda: stack.view(call).get("callback"))
            hana.becomes("idle")

    def test_linphone_caller(self, stack):
        """linphone is heard after a late offer, and its keys arrive as events, by INFO and as tones."""
        for number, settings in enumerate(
            ("sdp_200_ack=1", "use_rfc2833=1\nuse_info=0", "use_rfc2833=0\nuse_info=1", "use_rfc2833=0\nuse_info=0")
        ):
            with stack.cleaned():
                speaks = "sdp_200_ack" in settings
                send = linphone(stack, f"+81903333000{number}", settings, speaks)
                send(f"call sip:100@{stack.address}")
                call = until("the call has a conversation", stack.open)[0]["conversation"]
                if speaks:
                    stack.answering().hears(0, "ken")
                else:
                    # linphonec spends a second on each key, and reads no SIP response while commands are waiting.
                    log = stack.processes["linphone"].output
                    until("linphone is connected", lambda: log().count("Media streams established") > number)
                    until(
                        f"the key has requested a callback with {settings}",
                        lambda: send("1") or stack.view(call).get("callback"),
                        interval_s=0.2,
                    )
            stack.kill("linphone")

    def test_speech_is_not_a_key(self, stack):
        """Synthesized speech in three voices produces no key, but tones after it do."""
        with stack.cleaned():
            call, mia = stack.waiting(), stack.answering()
            call.talks_to(mia)
            for voice in ("en+m3", "en+f2", "de+f5"):
                speech = subprocess.check_output(
                    [
                        "espeak-ng",
                        "--stdout",
                        "-v",
                        voice,
                        "Ah, hello, are you there? My order number is four nine one, and it arrived broken.",
                    ]
                )
                mia.plays(
                    subprocess.check_output(
                        ["sox", "-V0", "-t", "wav", "-", "-r", "8000", "-t", "ul", "-"], input=speech
                    )
                )
                assert not call.received(101), voice
            mia.plays(encode(0, 941, 1477) + encode(0))
            assert call.keys(1) == "#"

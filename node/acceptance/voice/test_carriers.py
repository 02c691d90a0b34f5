"""The SIP habits of carriers and gateways, on inbound calls (`test_call_…`) and outbound calls (`test_dial_…`)."""

import base64
import json
import re
import secrets

import pytest

from harness import until
from voice.fixtures.audio import TONES
from voice.fixtures.carrier import CODECS, KEYS, Call, Exchange, encode
from voice.fixtures.network import EDGE

DTMF = "application/dtmf-relay"


@pytest.fixture(scope="module")
def exchange(module_sandbox):
    return Exchange(module_sandbox).launch()


@pytest.fixture
def stack(exchange):
    """The module's `Exchange`, without calls."""
    with exchange.cleaned():
        yield exchange


def test_call_codecs(stack):
    """A caller with only A-law, G.722, G.729 or Opus hears the music, and an unsupported codec is rejected."""
    for codec in (8, 9, 18, 111):
        stack.waiting((codec, 101))
    call = Call(stack)
    assert call.dial(call.sdp((112, 101))) == 488


def test_call_prefers_g711(stack):
    """G.711 is chosen wherever it is in the offer."""
    for codecs in ((111, 8, 101), (18, 8, 101), (9, 0, 101)):
        call = Call(stack)
        assert call.dial(call.sdp(codecs)) == 200 and f"RTP/AVP {codecs[1]} 101" in call.remote, call.response
        call.hears(codecs[1])


def test_call_session_refresh(stack):
    """The carrier refreshes the session by re-INVITE and by UPDATE. A STIR/SHAKEN header makes its INVITE large."""
    timer = "Supported: timer, 100rel\r\nSession-Expires: 1800;refresher=uac\r\nMin-SE: 90\r\n"
    call = stack.waiting(
        (8, 101), f"{timer}Identity: {'e' * 1400};info=<https://example.org/c.pem>;alg=ES256;ppt=shaken\r\n"
    )
    call.version -= 1
    assert (call.dial(call.sdp((8, 101)), timer), call.request("UPDATE", "", timer)) == (200, 200)
    assert (call.response.body, call.response["Session-Expires"]) == ("", "1800;refresher=uac")
    call.hears(8)


def test_call_refreshed_by_bridge(stack):
    """The bridge refreshes by UPDATE if the carrier allows it, or else by a re-INVITE that it repeats after a 491."""
    timer = "Supported: timer\r\nSession-Expires: 10;refresher=uas\r\n"
    modern, old = stack.waiting((0, 101), f"{timer}Allow: INVITE, ACK, BYE, UPDATE\r\n"), stack.waiting((8, 101), timer)
    assert modern.receives("UPDATE")["Session-Expires"] == "10;refresher=uac"
    old.receives("INVITE", 491)
    old.hears(8)
    old.receives("INVITE", 200, old.sdp((8, 101)))
    old.hears(8)
    modern.receives("UPDATE", 481)
    modern.receives("BYE", 481)


def test_call_session_expires(stack):
    """A call ends if the carrier stops refreshing it."""
    call = stack.waiting((0, 101), "Supported: timer\r\nSession-Expires: 5\r\n")
    call.receives("BYE")
    stack.reaches(call.conversation, "closed")


def test_call_hold_and_resume(stack):
    """The caller holds by a direction attribute or a zero address, and resumes with or without an offer."""
    for codecs in ((0, 101), (8, 101)):
        call = stack.waiting(codecs)
        for hold in ({"more": "a=sendonly\r\n"}, {"more": "a=inactive\r\n"}, {"more": "", "host": "0.0.0.0"}):
            assert call.dial(call.sdp(codecs, **hold)) == call.dial(call.sdp(codecs)) == 200
            call.hears(codecs[0])
            assert call.dial(call.sdp(codecs, **hold)) == call.dial("", answer=call.sdp(codecs)) == 200
            assert "a=sendrecv" in call.remote, call.remote
            call.hears(codecs[0])


def test_call_media_changes(stack):
    """Audio follows a re-INVITE or an UPDATE to another port and codec."""
    call, mia = stack.waiting(), stack.answering()
    call.talks_to(mia)
    call.open_media()
    assert call.dial(call.sdp((8, 101))) == 200
    call.talks_to(mia, 8)
    call.open_media()
    assert call.request("UPDATE", call.sdp()) == 200
    call.remote = call.response.body
    call.talks_to(mia)


def test_call_cancel_crosses_answer(stack):
    """If CANCEL crosses the 200, nobody waits after the carrier's BYE."""
    call = Call(stack)
    call.send("INVITE", call.sdp())
    call.send("CANCEL", same_branch=True)
    if call.confirm(call.final()) == 200:
        call.view()
        call.hang_up()
        stack.reaches(call.conversation, "closed")


def test_call_lost_and_repeated_messages(stack):
    """The 200 is repeated until the ACK arrives, and a copy of the INVITE by another path does not disturb the call."""
    call, copy = Call(stack), Call(stack)
    assert call.request("INVITE", call.sdp()) == call.confirm(call.final()) == 200
    copy.id, copy.sender = call.id, call.sender
    assert copy.dial() == 482
    call.hears()


def test_call_withheld_number(stack):
    """Two callers who withhold their numbers are two customers, and the privately asserted number is not shown."""
    private = "Privacy: id\r\nP-Asserted-Identity: <tel:+819055559999>\r\n"
    one, two = (
        stack.waiting((0, 101), private, '"Anonymous" <sip:anonymous@anonymous.invalid>').view() for _ in range(2)
    )
    assert one["customer"] != two["customer"] and "55559999" not in json.dumps(one) + repr(stack.answering().invite), (
        one
    )


def test_call_placeholder_number(stack):
    """Callers whose number is ANONYMOUS spelled on a keypad are not one customer."""
    views = [
        stack.waiting((0, 101), privacy, '"Anonymous" <sip:+266696687@carrier.example>').view()
        for privacy in ("Privacy: id\r\n", "") * 2
    ]
    assert len({view["customer"] for view in views}) == 4


def test_call_asserted_identity(stack):
    """The number that the network asserts takes precedence over `From`."""
    known = stack.waiting((0, 101), "P-Asserted-Identity: <tel:+819055556666;verstat=TN-Validation-Passed>\r\n").view()[
        "attributes"
    ]
    assert (known["phone"], known["caller_verification"]) == ("+819055556666", "passed"), known


def test_call_routed_by_headers(stack):
    """`Diversion` and custom headers reach routing rules."""
    diversion = "Diversion: <sip:0355550001@carrier.example>;reason=no-answer\r\n"
    gold, basic = (stack.waiting((0, 101), f"{diversion}X-Plan: {plan}\r\n").view() for plan in ("gold", "basic"))
    assert gold["queue"] != basic["queue"] and gold["attributes"]["forward_reason"] == "no-answer", gold


def test_call_key_by_rtp(stack):
    """A key arrives in payload type 96 beside A-law."""
    call = stack.waiting((8, 96))
    call.key("1", 96)
    call.gets_callback()


def test_call_key_with_opus(stack):
    """A key arrives at the clock rate of Opus."""
    call = stack.waiting((111, 110))
    assert "telephone-event/48000" in call.remote
    call.key("1", 110, 48000)
    call.gets_callback()


def test_call_key_with_opus_at_8000(stack):
    """A key arrives at 8 kHz beside Opus, as baresip sends it."""
    call = stack.waiting((111, 101))
    assert "101 telephone-event/8000" in call.remote, call.remote
    call.key("1")
    call.gets_callback()


def test_call_key_by_info(stack):
    """A key arrives by SIP INFO. Other content is rejected, and the call is counted as having no key events."""
    before = stack.metric("calls_without_key_events_total")
    call = stack.waiting((0,))
    assert stack.metric("calls_without_key_events_total") == before + 1
    assert call.request("INFO", "1", kind="text/plain") == 415
    assert call.request("INFO", "Signal=1\r\nDuration=160\r\n", kind=DTMF) == 200
    call.gets_callback()


def test_call_key_in_band(stack):
    """A key arrives as tones in the audio."""
    for codecs in ((0,), (8,), (8, 101)):
        call = stack.waiting(codecs)
        call.plays(encode(codecs[0]) + encode(codecs[0], 697, 1209) + encode(codecs[0]), codecs[0])
        call.gets_callback()


def test_call_late_offer(stack):
    """An INVITE without SDP gets an offer (RFC 3261, section 13.2.1). The call ends if the ACK has no usable answer."""
    for codec in (0, 8, 18):
        call = Call(stack)
        assert call.dial("", answer=call.sdp((codec, 101))) == 200 and call.media()[0] == EDGE
        call.hears(codec)
        call.view()
        call.key("1")
        call.gets_callback()
    for answer in ("", call.sdp((112,))):
        call = Call(stack)
        assert call.dial("", answer=answer) == 200
        call.receives("BYE")


def test_call_reinvite_without_offer(stack):
    """The offer in response to a re-INVITE without SDP includes the codec in use."""
    for codec in (8, 111):
        call = stack.waiting((codec,))
        assert call.request("INVITE") == 200 and CODECS[codec] in call.response.body, call.response
        assert re.findall("o=.*", call.response.body) != re.findall("o=.*", call.remote), (
            "the SDP changed, but its version did not"
        )
        number = re.search(rf"(\d+) {CODECS[codec]}", call.response.body)[1]
        call.confirm(200, re.sub(rf"(AVP |rtpmap:){codec}", rf"\g<1>{number}", call.sdp((codec,))))
        call.hears(int(number))


def test_call_multipart_body(stack):
    """The SDP is one of several parts, as on SIP-I trunks."""
    location = "Content-Type: application/pidf+xml\r\nContent-Disposition: render;handling=optional\r\n\r\n<presence/>"
    isup = "Content-Type: application/isup;version=itu-t92+\r\n\r\n\x01\x00\x60\x00\x0a\x00\x02\x00"
    for boundary, parts in (("b", [None, location]), ('"b"', [isup, None])):
        call = Call(stack)
        sdp = f"Content-Type: application/sdp\r\n\r\n{call.sdp()}"
        body = "".join(f"--b\r\n{part or sdp}\r\n" for part in parts) + "--b--\r\n"
        assert call.dial(body, kind=f"multipart/mixed;boundary={boundary}") == 200 and call.media()[0] == EDGE, (
            call.response
        )
        call.hears()


def test_call_with_video(stack):
    """A video stream is declined, and the audio is accepted."""
    call = Call(stack)
    assert (
        call.dial(call.sdp((8, 101)) + "m=video 9 RTP/AVP 97\r\na=rtpmap:97 H264/90000\r\n") == 200
        and "m=video 0 " in call.remote
    ), call.response
    call.hears(8)


def test_call_refused_fax_switch(stack):
    """A call continues unchanged after a switch to T.38 is rejected (RFC 3261, section 14.1)."""
    call = stack.waiting()
    fax = "m=image 9 udptl t38\r\na=T38FaxVersion:0\r\na=T38FaxRateManagement:transferredTCF\r\n"
    for media in (fax, f"m=audio 0 RTP/AVP 0\r\n{fax}"):
        assert call.dial(re.sub(r"(?s)m=audio.*", media, call.sdp())) == 488
        call.hears()
    call.key("1")
    call.gets_callback()


def test_call_refused_reinvite(stack):
    """A transcoded call continues unchanged after a re-INVITE is rejected."""
    call, mia = stack.waiting((8, 101)), stack.answering()
    for status, codec, headers in (
        (488, 112, ""),
        (420, 8, "Require: precondition\r\n"),
        (420, 9, "Require: precondition\r\n"),
        (422, 8, "Session-Expires: 1\r\n"),
    ):
        assert call.dial(call.sdp((codec, 101)), headers) == status
        call.talks_to(mia, 8)


def test_call_encrypted_offer(stack):
    """An SRTP offer gets an SRTP answer, and later offers stay encrypted."""
    call = Call(stack)
    sdp = call.sdp(
        more=f"a=crypto:1 AES_CM_128_HMAC_SHA1_80 inline:{base64.b64encode(secrets.token_bytes(30)).decode()}\r\n",
        profile="RTP/SAVP",
    )
    for offer, answer in ((sdp, ""), ("", sdp)):
        assert call.dial(offer, answer=answer) == 200 and "RTP/SAVP" in call.remote and "a=crypto" in call.remote, (
            call.response
        )
        call.hears(name=None)


def test_call_short_header_names(stack):
    """Header names are compact (RFC 3261, section 7.3.3) or lowercase, or values are folded."""
    short = {
        "Via": "v",
        "From": "f",
        "To": "t",
        "Call-ID": "i",
        "Contact": "m",
        "Content-Type": "c",
        "Content-Length": "l",
    }
    for pattern, replacement in (
        (rf"(?m)^({'|'.join(short)})(?=:)", lambda name: short[name[0]]),
        (r"(?m)^[\w-]+:", lambda name: name[0].lower()),
        (";tag=", "\r\n ;tag="),
    ):
        call = stack.waiting(rewrite=lambda text: re.sub(pattern, replacement, text).encode())
        assert call.view()["attributes"]["phone"] == call.number
        assert call.hang_up() == 200


def test_call_tel_uri(stack):
    """The numbers are tel: URIs or have parameters, as mobile networks write them."""
    for sender, uri in (
        ("<tel:+819055558888>", "tel:{}"),
        (
            "<sip:090-5555-8888;cpc=ordinary@[2001:db8::1];user=phone>",
            "sip:{};npdi;rn=+8139@carrier.example;user=phone",
        ),
    ):
        call = Call(stack, sender)
        call.uri = uri.format(call.dialed)
        call.to = f"<{call.uri}>"
        assert call.dial() == 200, call.response
        call.hears()
        assert call.view()["attributes"]["phone"] == "+819055558888"


def test_call_latin1_name(stack):
    """A caller's name in a legacy character set, or with punctuation, is read correctly."""
    for name, charset in (("Jürgen", "latin-1"), ("さとう はなこ", "shift_jis"), ("Sato, Hana <Sales>; 東京", "utf-8")):
        call = stack.waiting(
            sender=f'"{name}" <sip:+819055557777@carrier.example>', rewrite=lambda text: text.encode(charset)
        )
        assert call.view()["attributes"]["caller_name"] == name, call.view()["attributes"]
        assert call.hang_up() == 200


def test_call_required_extension(stack):
    """What an INVITE requires is done, or rejected with 420 (RFC 3261, section 8.2.2.3)."""
    call = Call(stack)
    assert (
        call.dial(None, "Require: timer, precondition\r\n") == 420 and call.response["Unsupported"] == "precondition"
    ), call.response
    assert call.dial(None, "Require: timer, 100rel\r\nSession-Expires: 90;refresher=uas\r\n") == 200
    assert call.response["Session-Expires"] == "90;refresher=uas"
    call.hears()


def test_call_hung_up_during_hold(stack):
    """A waiting caller who holds and then hangs up is not called back."""
    call = stack.waiting()
    assert call.dial(call.sdp(more="a=sendonly\r\n")) == 200
    until("the music stops for 200 ms", lambda: not call.received(0), interval_s=0.2)
    call.hang_up()
    stack.reaches(call.conversation, "closed")


def test_call_malformed(stack):
    """A malformed INVITE gets a 4xx response and does not affect another call."""
    other, wrong = stack.waiting(), {}
    mistakes = [
        ("Contact: .*\n", ""),
        ("Contact: .*\r", "Contact: *\r"),
        (";tag=peer", ""),
        ("1 INVITE", "1 BYE"),
        ("1 INVITE", "one INVITE"),
        ("Max-Forwards: 68", "Max-Forwards: 0"),
        (r"Length: \d+", "Length: 999"),
        ("application/sdp", "text/plain"),
        ("Content-Type: .*\n", ""),
        ("v=0", "hi!"),
        ("c=IN", "x=IN"),
        (r"audio \d", "audio x"),
        (r"audio \d", "audio 9"),
        ("c=IN IP4 127", "c=IN IP4 999"),
        ("INVITE sip:", "INVITE http:"),
        ("Max-", f"Subject: {'long ' * 2000}\r\nMax-"),
        ("user=phone>", "user=phone"),
    ]
    for pattern, replacement in mistakes:
        call = Call(stack)
        try:
            status = call.dial(rewrite=lambda text: re.sub(pattern, replacement, text).encode())
        except AssertionError:
            status = None
        if status not in range(400, 500):
            wrong[pattern, replacement[:20]] = status
    assert not wrong, wrong
    other.hears()
    assert stack.call_count() == 1 and other.hang_up() == 200


def test_dial_early_media(stack):
    """The agent hears ringback and then early media. A reliable 183 gets a PRACK, and its SDP holds for the call."""
    call, mia = stack.calling_back()
    assert (
        call.number in call.invite.uri
        and call.dialed in call.invite["From"]
        and call.dialed in call.invite["P-Asserted-Identity"]
    ), call.invite
    call.responds(180)
    mia.hears(0, "hana")  # ringback contains her 440 Hz
    call.responds(183, call.sdp((8, 101)), "Require: 100rel\r\nRSeq: 7\r\n")
    assert call.receives("PRACK")["RAck"] == f"7 {call.invite['CSeq']}"
    announcement = encode(8, TONES["noa"]) * 3
    mia.hears(0, "noa", lambda: call.plays(announcement, 8))
    assert call.request("UPDATE", call.sdp((8, 101))) == 200
    call.responds(200)
    call.talks_to(mia, 8)
    mia.hang_up()
    call.receives("BYE")


def test_dial_forked(stack):
    """One device sends early media, a second answers, and a third that answers too is disconnected."""
    call, mia = stack.calling_back()
    stack.trunk.reply(call.invite, 183, Call(stack).sdp(), tag="announcement")
    mia.hears(0, "hana")
    call.responds(200, call.sdp((8, 101)))
    call.talks_to(mia, 8)
    stack.trunk.reply(call.invite, 200, Call(stack).sdp(), tag="late")
    assert "tag=late" in call.receives("BYE")["To"]
    call.talks_to(mia, 8)
    assert call.hang_up() == 200


def test_dial_session_timer(stack):
    """An outbound call is repeated after a 422, is refreshed, and accepts a re-INVITE without SDP."""
    call, mia = stack.calling_back()
    call.responds(422, headers="Min-SE: 8\r\n")
    assert call.rings().invite["Session-Expires"] == "8"
    call.responds(200, call.sdp((8, 101)), "Require: timer\r\nSession-Expires: 8;refresher=uac\r\nAllow: UPDATE\r\n")
    call.receives("UPDATE")
    assert call.dial("", answer=call.sdp((8, 101))) == 200
    call.talks_to(mia, 8)


def test_dial_keys(stack):
    """All 16 keys of an agent reach the called party, whether they were sent as events or by INFO."""
    call, mia = stack.calling_back()
    call.responds(200, call.sdp((8, 101)))
    call.talks_to(mia, 8)
    for key in KEYS[:8]:
        mia.key(key)
    assert call.keys(8) == KEYS[:8]
    call.talks_to(mia, 8)
    for key in KEYS[8:] + "11":
        assert mia.request("INFO", f"Signal={key}\r\n", kind=DTMF) == 200
    assert call.keys(10) == KEYS[8:] + "11"


def test_dial_answer_crosses_cancel(stack):
    """A call that is answered while the bridge cancels it is hung up."""
    call, mia = stack.calling_back()
    call.responds(180)
    mia.hang_up()
    call.receives("CANCEL")
    call.responds(200, call.sdp())
    call.receives("BYE")

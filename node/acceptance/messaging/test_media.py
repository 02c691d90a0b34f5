"""Files from customers and to customers."""

import itertools
import threading

from harness import Reply
from messaging.providers import WEBHOOK_PROVIDERS, Instagram, Line, Messenger, Slack, Telegram, Viber, WhatsApp
from messaging.providers.base import picture
from messaging.shop import DEADLINE_S, eventually, for_each, sent

PDF = b"%PDF-1.4\n1 0 obj<<>>endobj\ntrailer<<>>\n%%EOF\n"
WITH_MEDIA = [kind for kind in WEBHOOK_PROVIDERS if hasattr(kind, "image")]


def test_media_fails_once(shop):
    """On every service, one 503 from the media server does not cost the photo."""

    def check(provider):
        attempts, photo = itertools.count(), picture()
        provider.on_download = lambda _: Reply(503) if next(attempts) == 0 else None
        provider.deliver(provider.image(photo))
        assert shop.conversation(provider).files() == [photo]

    for_each(shop.open_all(WITH_MEDIA), check)


def test_slow_media(shop):
    """On every service, the webhook is acknowledged and later messages arrive while a download is still running."""

    def check(provider):
        is_released, photo = threading.Event(), picture()
        provider.on_download = lambda _: None if is_released.wait(3 * DEADLINE_S) else Reply(404)
        provider.deliver(provider.image(photo))
        conversation = shop.start(provider, "Did you get it?")
        assert not conversation.entries("file") and conversation.texts()[-1] == "Did you get it?"
        is_released.set()
        assert conversation.files() == [photo]

    for_each(shop.open_all(WITH_MEDIA), check)


def test_media_is_gone(shop):
    """On every service, a download that fails for good is visible in the conversation."""

    def check(provider):
        provider.on_download = lambda _: Reply(404)
        provider.deliver(provider.image(picture()))
        conversation = shop.conversation(provider)
        (failure,) = eventually("the failure is visible", lambda: conversation.entries("download_failed"))
        assert failure["why"] and not conversation.entries("file")

    for_each(shop.open_all(WITH_MEDIA), check)


def test_text_photo_and_voice_note(shop):
    """A text, a photo with its caption and a voice note arrive once each, although they are delivered twice."""
    whatsapp = shop.open(WhatsApp(shop.sandbox))
    photo, voice = picture(), b"OggS\0\2" + bytes(22) + b"OpusHead" + bytes(20)
    batch = whatsapp.batch(
        whatsapp.message("text", {"body": "The lid is cracked"}),
        whatsapp.message("image", whatsapp.file(photo, "image/png", caption="here")),
        whatsapp.message("audio", whatsapp.file(voice, "audio/ogg; codecs=opus", voice=True)),
    )
    whatsapp.deliver(batch)
    conversation = shop.conversation()
    conversation.files(2)
    whatsapp.deliver(batch)
    assert conversation.texts() == ["The lid is cracked", "here", "[audio]"] and conversation.files() == [photo, voice]


def test_several_photos_in_one_message(shop):
    """All attachments of a message arrive in order."""
    messenger, photos = shop.open(Messenger(shop.sandbox)), [picture() for _ in range(3)]
    messenger.deliver(
        messenger.message(
            attachments=[
                {"type": "image", "payload": {"url": messenger.media_url(messenger.store(photo))}} for photo in photos
            ]
        )
    )
    assert shop.conversation().files(3) == photos


def test_video_of_12_megabytes(shop):
    """WhatsApp lets customers send videos of 16 MB and documents of 100 MB."""
    whatsapp, video = shop.open(WhatsApp(shop.sandbox)), b"\0\0\0\x18ftypmp42" + bytes(12_000_000)
    whatsapp.deliver(whatsapp.event("video", whatsapp.file(video, "video/mp4")))
    # pytest would take very long to show the difference.
    is_identical = shop.conversation().files() == [video]
    assert is_identical


def test_document_keeps_its_name(shop):
    """A customer's document has the name that they gave it."""
    whatsapp, telegram, line = shop.open_all([WhatsApp, Telegram, Line])
    name = "請求書 12.pdf"
    whatsapp.deliver(whatsapp.event("document", whatsapp.file(PDF, "application/pdf", filename=name)))
    telegram.deliver(
        telegram.message(document=telegram.file(PDF) | {"file_name": name, "mime_type": "application/pdf"})
    )
    line.deliver(
        line.event("message", message=line.content("file", id=line.store(PDF), fileName=name, fileSize=len(PDF)))
    )
    for provider in shop.providers:
        conversation = shop.conversation(provider)
        assert conversation.files() == [PDF] and conversation.entries("file")[0]["name"] == name


def test_token_stays_with_the_service(shop):
    """A file URL on another host does not get the account's token."""
    slack, elsewhere = shop.open(Slack(shop.sandbox)), Slack(shop.sandbox)
    slack.deliver(elsewhere.image(picture()))
    conversation = shop.conversation()
    eventually(
        "the download has ended", lambda: conversation.entries("download_failed") or conversation.entries("file")
    )
    assert not any("authorization" in request.headers for request in elsewhere.requests)


def test_document_to_the_customer(shop):
    """An invoice arrives as a document, not as a link in a text. It is uploaded if the service has an upload API."""

    def check(provider):
        shop.start(provider, "My invoice, please").send_file("invoice.pdf", PDF)
        (message,) = sent(provider)
        assert message.kind == "file" and message.download() == PDF, message
        assert isinstance(message.content, bytes) or isinstance(provider, (Instagram, Viber))

    providers = shop.open_all([Telegram, WhatsApp, Messenger, Slack, Instagram, Viber])
    for_each(providers, check)
    assert providers[0].sent[0].request.path.endswith("/sendDocument")

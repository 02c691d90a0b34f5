"""Email that agents compose with their own recipients and files."""

from harness import until
from harness.smtp import UNKNOWN_RECIPIENT
from mail.messages import attachment, message, multipart, plain_text, text


def send(desk, conversation, to, content, **fields):
    """Sends an email as the agent, and returns it as the SMTP server received it."""
    desk.take(conversation)
    body = {"to": [{"address": to}], "body": {"text": content}, **fields}
    seq = desk.call("POST", f"/v1/conversations/{conversation}/emails", body, "agent")["seq"]
    return until(
        "the email is sent",
        lambda: [sent for sent in desk.smtp.to(to) if sent["message-id"].strip().startswith(f"<{seq}.")],
    )[0]


def test_refused_copy(desk):
    """A Cc recipient that the server refuses is reported, and the others get the email."""
    conversation = desk.deliver(message("Please quote 40 cups.", From="oda@example.net")).conversation
    sent = send(
        desk,
        conversation,
        "oda@example.net",
        "80 EUR.",
        cc=[{"address": UNKNOWN_RECIPIENT}],
        bcc=[{"address": "books@example.com"}],
    )
    assert sent.recipients == ["oda@example.net", "books@example.com"] and b"books@" not in sent.raw
    until(
        "the refusal is shown",
        lambda: any(UNKNOWN_RECIPIENT in entry["content"].get("why", "") for entry in desk.entries(conversation)),
    )


def test_lone_file(desk):
    """A file without a message is sent after a short hold."""
    conversation = desk.deliver(message("Please send the label.", From="pia@example.net")).conversation
    desk.take(conversation)
    desk.call("POST", f"/v1/conversations/{conversation}/files?name=label.pdf", b"%PDF-1.4\n", "agent")
    (file,) = until(
        "the file is sent",
        lambda: [file for sent in desk.smtp.to("pia@example.net") for file in sent.iter_attachments()],
    )
    assert (file.get_filename(), file.get_content()) == ("label.pdf", b"%PDF-1.4\n")


def test_forward_with_attachments(desk):
    """A forward has the original's HTML and files. Its answer reopens the conversation and stays with staff."""
    content, supplier = "品名,数量\n".encode("cp932"), "parts@maker.example"
    raw = multipart(
        "mixed",
        text("<table><tr><td>Lid</td></tr></table>", "html"),
        attachment("order.csv", content, "text/csv"),
        From="ray@example.net",
    )
    conversation = desk.deliver(raw).conversation
    draft = desk.call("GET", f"/v1/conversations/{conversation}/emails/draft?mode=forward")
    sent = send(
        desk, conversation, supplier, "", mode="forward", attachments=[file["file"] for file in draft["attachments"]]
    )
    assert "<td>Lid</td>" in sent.get_body(("html",)).get_content()
    assert [file.get_payload(decode=True) for file in sent.iter_attachments()] == [content]

    desk.close(conversation)
    reply_to = sent["reply-to"].addresses[0].addr_spec
    seen = desk.deliver(message("Wholesale: 4 EUR.", From=supplier, To=reply_to), supplier, reply_to)
    assert seen.conversation == conversation, seen
    answer = send(desk, conversation, supplier, "Agreed.", mode="side", in_reply_to=seen.of_kind("email")[-1]["of"])
    assert "> Wholesale" in plain_text(answer)
    desk.reply(conversation, "It costs 9 EUR.")
    assert not any(word in desk.smtp.text_to("ray@example.net") for word in ("Wholesale", "Agreed", supplier))

"""The files in an inbound email."""

import struct

from mail.messages import attachment, multipart, text


def test_binary_attachment(desk):
    """A PDF arrives byte for byte, under its name."""
    content = b"%PDF-1.4\n" + bytes(range(256))
    result = desk.deliver(multipart("mixed", text("Attached."), attachment("invoice.pdf", content, "application/pdf")))
    assert result.names == ["invoice.pdf"] and result.content(result.files[0]) == content, result


def test_text_attachment_bytes(desk):
    """A CSV file in Shift_JIS, as Excel saves it, arrives byte for byte."""
    content = "品名,数量\r\n急須,2\r\n".encode("cp932")
    result = desk.deliver(multipart("mixed", text("Attached."), attachment("order.csv", content, "text/csv")))
    assert result.content(result.files[0]) == content, (
        f"{len(content)} bytes became {result.content(result.files[0]).decode(errors='replace')!r}"
    )


def test_attached_mail(desk):
    """An email forwarded as an attachment can be read: as text, or as a file that an email client opens."""
    inner = "Content-Type: message/rfc822\n\nFrom: ida@example.net\nSubject: Invoice\n\nI need a copy of my invoice."
    result = desk.deliver(multipart("mixed", text("See below."), inner))
    assert "copy of my invoice" in result.text or any(name.endswith(".eml") for name in result.names), result


def test_winmail_dat(desk):
    """The files inside Outlook's winmail.dat (TNEF) reach the agent."""

    def field(level, tag, data):
        return struct.pack("<BII", level, tag, len(data)) + data + struct.pack("<H", sum(data) & 0xFFFF)

    tnef = (
        struct.pack("<IH", 0x223E9F78, 1)
        + field(1, 0x89006, struct.pack("<I", 0x10000))
        + field(1, 0x69007, struct.pack("<II", 1252, 0))
        + field(2, 0x69002, struct.pack("<HiHHI", 1, -1, 65535, 65535, 0))
        + field(2, 0x18010, b"order.pdf\0")
        + field(2, 0x6800F, b"%PDF-1.4")
    )
    result = desk.deliver(
        multipart("mixed", text("Order attached."), attachment("winmail.dat", tnef, "application/ms-tnef"))
    )
    assert "order.pdf" in result.names, result

"""Builds raw emails. Python's `email` package would repair the defects that some cases need."""

import base64
import itertools
import secrets

SUPPORT, BILLING, FETCHED, LOCKED = (f"{name}@shop.example" for name in ("support", "billing", "orders", "locked"))
# The `Authentication-Results` header that verifies a sender at example.net.
AUTHENTICATED = "mx.example; dmarc=pass header.from=example.net"
NUMBERS = itertools.count(1)


def message(body, **headers):
    """Returns an email from a new customer as bytes.

    Underscores in header names become hyphens, and `None` omits a header.
    """

    def encode(value):
        return value if isinstance(value, bytes) else str(value).encode()

    number = next(NUMBERS)
    defaults = {
        "From": f"Ann Lee <ann{number}@example.net>",
        "To": SUPPORT,
        "Subject": f"Order {number}",
        "MIME_Version": "1.0",
    }
    defaults |= {
        "Message_ID": f"<{number}.{secrets.token_hex(4)}@example.net>",
        "Content_Type": "text/plain; charset=utf-8",
    }
    lines = [
        encode(name.replace("_", "-")) + b": " + encode(value)
        for name, value in (defaults | headers).items()
        if value is not None
    ]
    return b"\n".join([*lines, b"", encode(body), b""])


def multipart(subtype, *parts, **headers):
    """Returns a multipart email. Each part is a string with headers, an empty line and a body."""
    body = "".join(f"--=part\n{part}\n" for part in parts) + "--=part--"
    return message(body, Content_Type=f'multipart/{subtype}; boundary="=part"', **headers)


def text(content, subtype="plain"):
    return f"Content-Type: text/{subtype}; charset=utf-8\n\n{content}"


def attachment(name, content, media_type="application/octet-stream"):
    disposition = f'Content-Disposition: attachment; filename="{name}"'
    headers = f"Content-Type: {media_type}\n{disposition}\nContent-Transfer-Encoding: base64"
    return f"{headers}\n\n{base64.encodebytes(content).decode()}"


def headers_of(sent):
    return sent.raw.decode().replace("\r\n", "\n").split("\n\n")[0]


def plain_text(sent):
    return sent.get_body(("plain",)).get_content()

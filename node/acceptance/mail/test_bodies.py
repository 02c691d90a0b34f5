"""The text of an email, in various formats and encodings."""

import base64
import re

from mail.messages import attachment, message, multipart, text


def test_html_link(desk):
    """The address behind a link in an HTML email reaches the agent."""
    result = desk.deliver(
        message('<p>The video is <a href="https://files.example/v/81">here</a>.</p>', Content_Type="text/html")
    )
    assert "files.example/v/81" in result.shown, result


def test_html_blocks(desk):
    """Lines (div), list items and table cells of an HTML email stay apart."""
    page = (
        "<div>Order 4711</div><div>2 cups</div>"
        "<table><tr><td>Quantity</td><td>12</td><td>50 EUR</td></tr></table><ul><li>red</li><li>blue</li></ul>"
    )
    result = desk.deliver(message(page, Content_Type="text/html"))
    assert not re.search("47112|1250|redblue", result.text), result


def test_empty_text_alternative(desk):
    """The plain alternative is empty and the HTML has the message."""
    result = desk.deliver(multipart("alternative", text(""), text("<p>Please cancel order 4711.</p>", "html")))
    assert "cancel order 4711" in result.text, result


def test_latin1_header(desk):
    """A subject in unencoded Latin-1, in an email that declares Latin-1, is not read as Japanese."""
    result = desk.deliver(
        message("Hallo", Subject="Rückgabe für Müller".encode("latin-1"), Content_Type="text/plain; charset=iso-8859-1")
    )
    assert result.attributes["subject"] == "Rückgabe für Müller"


def test_rare_charset_and_file_name(desk):
    """Windows-1258 text and an RFC 2231 file name are decoded."""
    body = "Content-Type: text/plain; charset=windows-1258\nContent-Transfer-Encoding: quoted-printable\n\nL=92=E9t=E9"
    result = desk.deliver(
        multipart(
            "mixed",
            body,
            "Content-Type: application/pdf\n"
            "Content-Disposition: attachment; filename*=utf-8''R%C3%BCckgabe.pdf\n\n%PDF",
        )
    )
    assert (result.text.strip(), result.names) == ("L’été", ["Rückgabe.pdf"]), result


def test_no_closing_boundary(desk):
    """The text is the last part and the closing boundary is missing (a fax gateway): it is still the text."""
    raw = multipart(
        "mixed",
        attachment("fax.pdf", b"%PDF-1.4", "application/pdf"),
        "Content-Transfer-Encoding: quoted-printable\n\nA fax of two pages.",
    )
    result = desk.deliver(raw.removesuffix(b"--=part--\n"))
    assert "two pages" in result.text, result


def test_long_text(desk):
    """An email of 40 KB (a pasted log, then the question) can be read in full."""
    result = desk.deliver(message("error: no connection to the till\n" * 1250 + "Can you call me?"))
    record = result.of_kind("email")[0]
    whole = (
        desk.call("GET", f"/v1/files/{record['content']}/email-content")["text"]
        if record.get("truncated")
        else result.text
    )
    assert whole.count("no connection") == 1250 and "Can you call me?" in whole, whole[-50:]


def test_pgp_signed(desk):
    """The text of a PGP/MIME signed email is shown."""
    signature = (
        "Content-Type: application/pgp-signature\n\n-----BEGIN PGP SIGNATURE-----\n\nAAAA\n-----END PGP SIGNATURE-----"
    )
    result = desk.deliver(
        multipart('signed; protocol="application/pgp-signature"', text("Please cancel order 4711."), signature)
    )
    assert "cancel order 4711" in result.text, result


def test_smime_opaque(desk):
    """The text of an opaque S/MIME signed email (not encrypted) is shown."""

    def der(tag, *content):
        content = b"".join(content)
        return bytes([tag, len(content)]) + content

    def pkcs7(number):
        return der(6, bytes.fromhex("2a864886f70d0107") + bytes([number]))

    inner = der(0x30, pkcs7(1), der(0xA0, der(4, b"Content-Type: text/plain\r\n\r\nPlease cancel order 4711.\r\n")))
    # Signed data, without the signer.
    signed = der(0x30, pkcs7(2), der(0xA0, der(0x30, der(2, b"\1"), der(0x31), inner, der(0x31))))
    result = desk.deliver(
        message(
            base64.encodebytes(signed),
            Content_Transfer_Encoding="base64",
            Content_Type="application/pkcs7-mime; smime-type=signed-data; name=smime.p7m",
        )
    )
    assert "cancel order 4711" in result.text, result

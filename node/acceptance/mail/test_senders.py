"""Who the customer is when a form, a list or a colleague sends the email."""

from harness import within
from mail.messages import AUTHENTICATED, SUPPORT, message


def test_plain_mail(desk):
    """Sender, name, subject and text arrive; the acknowledgment is marked as automatic."""
    headers = {
        "From": "=?utf-8?q?Zo=C3=A9?= <Zoe@Example.net>",
        "Subject": "Re: Théière",
        "Authentication_Results": AUTHENTICATED,
    }
    result = desk.deliver(message("Où est ma théière ?", **headers))
    assert (result.customer, result.attributes["name"], result.text.strip()) == (
        "email:zoe@example.net",
        "Zoé",
        "Où est ma théière ?",
    ), result
    assert within(10, lambda: desk.smtp.to("zoe@example.net"))[0]["auto-submitted"] == "auto-replied"


def test_form_with_reply_to(desk):
    """A contact form writes from the shop's address and names the customer in Reply-To."""
    result = desk.deliver(message("Do you ship abroad?", From=SUPPORT, Reply_To="Ben Ito <ben@example.net>"))
    assert "ben@example.net" in result.customer, result


def test_form_from_own_address(desk):
    """A form that writes from the support address, without Reply-To, is not discarded."""
    result = desk.deliver(
        message("Name: Ben Ito\nEmail: ben@example.net\nDo you ship abroad?", From=f"Web form <{SUPPORT}>"),
        "www-data@shop.example",
    )
    assert "ship abroad" in result.text, result


def test_form_mixes_customers(desk):
    """Two submissions of a form (one no-reply sender, one subject) are two conversations."""
    form = {"From": "noreply@forms.example", "Subject": "New form submission"}
    desk.deliver(message("Name: Ben Ito\nDo you ship abroad?", **form))
    result = desk.deliver(message("Name: Cara Diaz\nPlease refund order 77.", **form))
    assert result.is_new, "Cara's request was added to Ben's conversation"


def test_group_sets_reply_to(desk):
    """The support address is a mailing list that sets Reply-To to itself: the author is the customer."""
    result = desk.deliver(
        message(
            "My lid is broken.", From="Dev Rao <dev@example.net>", Reply_To=SUPPORT, List_Id="<support.shop.example>"
        )
    )
    assert "dev@example.net" in result.customer, result


def test_google_group_rewrites_from(desk):
    """A Google Group rewrites From to its own address: the customer is in X-Original-Sender."""
    result = desk.deliver(
        message(
            "My lid is broken.",
            From=f"\"'Eva Roth' via Support\" <{SUPPORT}>",
            X_Original_Sender="eva@example.net",
            X_Original_From="Eva Roth <eva@example.net>",
            List_Id="<support.shop.example>",
            Precedence="list",
        )
    )
    assert "eva@example.net" in result.customer, result


def test_reply_to_hides_sender(desk):
    """A stranger names a customer in Reply-To: the agent can see who really wrote."""
    desk.deliver(message("Where is my parcel?", From="Gia Conti <gia@example.net>", Subject="Parcel"))
    result = desk.deliver(
        message(
            "Send it to my new address.",
            From="stranger@example.com",
            Reply_To="Gia Conti <gia@example.net>",
            Subject="Parcel",
        )
    )
    assert "stranger@example.com" in result.shown, f"joined her conversation: {not result.is_new}; {result}"


def test_name_beside_bare_reply_to(desk):
    """From has the name and Reply-To only the same address: the name is kept."""
    result = desk.deliver(message("Hello", From="Hal Moss <hal@example.net>", Reply_To="hal@example.net"))
    assert result.attributes["name"] == "Hal Moss"


def test_forwarded_by_staff(desk):
    """An employee forwards a customer's email to support: the original sender becomes the customer."""
    body = (
        "---------- Forwarded message ---------\nFrom: Ida Voss <ida@example.net>\nDate: Mon, 5 Oct 2026 at 10:00\n"
        "Subject: Invoice\nTo: <mia@shop.example>\n\nI need a copy of my invoice."
    )
    result = desk.deliver(message(body, From="Mia <mia@shop.example>", Subject="Fwd: Invoice"))
    assert "ida@example.net" in result.customer, result

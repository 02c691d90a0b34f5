"""Two mailboxes with Gmail's labels, written by Python's `mailbox` module with the newest email first."""

import mailbox
from contextlib import closing
from email.message import EmailMessage
from email.utils import formatdate

from .history import Sample


def email(ticket, message):
    is_first = message is ticket.messages[0]
    mail = EmailMessage()
    mail["From"] = f"{message.author.name} <{message.author.email}>"
    mail["To"] = ticket.customer.email if message.author.is_agent and not message.is_note else "help@shop.example"
    mail["Subject"] = ticket.subject if is_first else f"Re: {ticket.subject}"
    mail["Date"] = formatdate(message.at)
    mail["Message-ID"] = f"<{message.id}@example.net>"
    mail["X-Gmail-Labels"] = ",".join(["Archived", "Category Personal", *ticket.tags])
    if not is_first:
        mail["In-Reply-To"] = f"<{message.id - 1}@example.net>"
    mail.set_content(message.text)
    for name, data in message.files.items():
        mail.add_attachment(data, "application", "pdf", filename=name)
    return mail


def write(tickets, directory, _api, _storage):
    with closing(mailbox.mbox(directory / "Inbox")) as inbox, closing(mailbox.mbox(directory / "Sent")) as sent:
        for ticket in tickets:
            for message in reversed(ticket.messages):
                (sent if message.author.is_agent else inbox).add(email(ticket, message))
    return Sample(tickets, [str(directory), "--from", "mbox", "--staff", "shop.example"], has_ratings=False)

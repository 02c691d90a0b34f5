"""Copies kaiwa's contacts into a CRM, here a SQLite database. Each run fetches only what changed since the last one."""

import os
import sqlite3

from kaiwa import ApiError, ClientCredentials, Kaiwa
from kaiwa.types import ContactSyncChange

TABLES = """
    CREATE TABLE IF NOT EXISTS contacts (key TEXT PRIMARY KEY, id TEXT, name TEXT, email TEXT);
    CREATE TABLE IF NOT EXISTS cursors (list TEXT PRIMARY KEY, cursor TEXT);
"""


def apply(crm: sqlite3.Connection, change: ContactSyncChange) -> None:
    if change["type"] == "upserted":
        contact = change["data"]
        email = next((item["address"] for item in contact["addresses"] if item["channel"] == "email"), None)
        row = (change["key"], contact["customer"], contact.get("name"), email)
        crm.execute("REPLACE INTO contacts VALUES (?, ?, ?, ?)", row)
    elif change["type"] in ("deleted", "merged"):
        crm.execute("DELETE FROM contacts WHERE key = ?", [change["key"]])


def sync(kaiwa: Kaiwa, crm: sqlite3.Connection) -> None:
    (cursor,) = crm.execute("SELECT cursor FROM cursors WHERE list = 'contacts'").fetchone() or (None,)
    count = 0
    for page in kaiwa.changes.contacts.sync(after=cursor):
        # One transaction holds a page and its cursor, so the program can be stopped at any time.
        with crm:
            for change in page["changes"]:
                apply(crm, change)
            crm.execute("REPLACE INTO cursors VALUES ('contacts', ?)", [page["next"]])
        count += len(page["changes"])
    print(f"{count} changes")


def main() -> None:
    crm = sqlite3.connect("crm.db")
    crm.executescript(TABLES)
    oauth = ClientCredentials(os.environ["KAIWA_CLIENT_ID"], os.environ["KAIWA_CLIENT_SECRET"], ["contacts:read"])
    with Kaiwa(os.environ["KAIWA_URL"], oauth=oauth) as kaiwa:
        try:
            sync(kaiwa, crm)
        except ApiError as error:
            if error.code != "cursor_expired":
                raise
            # A full sync does not report deletions, so it must start from an empty table.
            crm.execute("DELETE FROM contacts")
            crm.execute("DELETE FROM cursors")
            sync(kaiwa, crm)


if __name__ == "__main__":
    main()

"""Checks what happens at closing time, and that closed hours are not response time."""

from datetime import UTC, datetime, timedelta
from types import SimpleNamespace
from zoneinfo import ZoneInfo

import pytest

from harness import require, until
from responses.desk import Desk, now_ms, office, sleep_until

# The time for setting up before the office closes. Opening hours have a resolution of one minute.
LEAD = timedelta(seconds=30)
CLOSED_MS = 60_000
AFTER_HOURS = 'calendar = "office"\nwhen_closed = "offline"\nclosed_text = "We are closed."'
OUTLOOK_FILE = r"""BEGIN:VCALENDAR
VERSION:2.0
BEGIN:VTIMEZONE
TZID:(UTC+00:00) Dublin\, Edinburgh\, Lisbon\, London
BEGIN:STANDARD
DTSTART:16010101T020000
TZOFFSETFROM:+0100
TZOFFSETTO:+0000
RRULE:FREQ=YEARLY;BYDAY=-1SU;BYMONTH=10
END:STANDARD
BEGIN:DAYLIGHT
DTSTART:16010101T010000
TZOFFSETFROM:+0000
TZOFFSETTO:+0100
RRULE:FREQ=YEARLY;BYDAY=-1SU;BYMONTH=3
END:DAYLIGHT
END:VTIMEZONE
BEGIN:VEVENT
UID:1
SUMMARY:Summer party
DTSTART;TZID="(UTC+00:00) Dublin, Edinburgh, Lisbon, London":{day:%Y%m%d}T140000
DTEND;TZID="(UTC+00:00) Dublin, Edinburgh, Lisbon, London":{day:%Y%m%d}T170000
END:VEVENT
END:VCALENDAR
"""


@pytest.fixture(scope="module")
def closing(server, module_sandbox):
    """Two offices that close for one minute at `at_ms`. One has a waiting `chat`, and the other an assigned `email`."""
    closes = (datetime.now(UTC) + LEAD + timedelta(minutes=1)).replace(second=0, microsecond=0)
    # It is about noon in this zone, so the minute is not near midnight.
    zone = f"Etc/GMT{closes.hour - 12:+}"
    start = closes.astimezone(ZoneInfo(zone))
    calendar = office(f'mon-sun = ["00:00-{start:%H:%M}", "{start + timedelta(minutes=1):%H:%M}-24:00"]', zone)
    unstaffed, staffed = (Desk(server, module_sandbox, calendar, AFTER_HOURS) for _ in range(2))
    staffed.sign_in("ana")
    chat, email = unstaffed.chat(), staffed.assigned("ana", staffed.email())
    at_ms = int(closes.timestamp() * 1000)
    require(now_ms() < at_ms, "both conversations start before closing time")
    return SimpleNamespace(at_ms=at_ms, unstaffed=unstaffed, chat=chat, staffed=staffed, email=email)


def test_waiting_customer_gets_the_after_hours_message_at_closing_time(closing):
    sleep_until(closing.at_ms)
    texts = until("the customer gets a message", lambda: closing.unstaffed.messages(closing.chat, "eve")[1:])
    assert texts == ["We are closed."]


def test_closed_hours_are_not_response_time_after_an_assignment(closing):
    desk, email = closing.staffed, closing.email
    sleep_until(closing.at_ms + CLOSED_MS + 1000)
    open_ms = desk.say("ana", email) - desk.view(email)["started_at_ms"] - CLOSED_MS
    assert desk.report("queues", answered=1)["total"]["first_response_time"] == open_ms


def test_holiday_file_with_an_outlook_zone_observes_summer_time(open_desk):
    desk = open_desk(office('mon-fri = "09:00-17:00"', "Europe/London"))
    july = datetime(datetime.now(UTC).year + 1, 7, 8)
    icalendar = OUTLOOK_FILE.format(day=july - timedelta(days=july.weekday())).replace("\n", "\r\n")
    (calendar,) = desk.admin("GET", "/calendars")["calendars"]
    body = {"icalendar": icalendar, "time_zone": "Europe/London", "weekly": calendar["settings"]["weekly"]}
    (exception,) = desk.admin("POST", "/holiday-import", body)["exceptions"]
    assert exception["hours"] == [{"from_minute": 9 * 60, "to_minute": 14 * 60}]

"""Checks that reports state what happened, also after a handoff, a merge or a reopening."""

import pytest

from harness import require, until
from responses.desk import RECEPTIONIST, now_ms, sla, sleep_until

# Longer than the service level's threshold in these tests.
WAIT_MS = 3000
THRESHOLD = 'sla_threshold = "2s"'


def answer_late(desk):
    """Lets a customer wait after the bot's handoff, and then has `ana` answer and resolve the chat."""
    chat = desk.handed_off_chat()
    sleep_until(now_ms() + WAIT_MS)
    desk.sign_in("ana")
    desk.say("ana", desk.assigned("ana", chat))
    desk.update("ana", chat, status="resolved")


def test_wait_after_a_handoff_misses_the_service_level(open_desk):
    desk = open_desk(RECEPTIONIST, THRESHOLD)
    answer_late(desk)
    ana, total = desk.report("agents", resolved=1)["ana"], desk.report("queues", resolution_rate=1)["total"]
    assert total["service_level"] == 0
    assert WAIT_MS <= total["longest_wait"] <= total["first_response_time"]
    assert (ana["answered"], ana["first_response_time"]) == (1, total["first_response_time"])


def test_wait_after_a_bots_own_queue_counts_in_reports_and_kpis(open_desk):
    desk = open_desk(RECEPTIONIST + 'handoff_queue = "other"')
    answer_late(desk)
    row = desk.report("queues", resolution_rate=1)["other"]
    period = f"from_ms={now_ms() - 3_600_000}&until_ms={now_ms() + 3_600_000}"
    kpis = desk.call("sue", "GET", f"/reports?{period}&queue={desk.ids['other']}")["rows"]
    assert row["longest_wait"] >= WAIT_MS
    assert row["longest_wait"] == max(one["wait_max_ms"] for one in kpis)


def test_supervisors_reply_is_an_answer(open_desk):
    desk = open_desk(sla(first_response="1h"))
    desk.sign_in("ana")
    email = desk.assigned("ana", desk.email())
    replied_ms = desk.say("sue", email)
    desk.update("sue", email, status="resolved")
    assert desk.sla_status(email, "first_response") == "met"
    total = desk.report("queues", answered=1, resolution_rate=1)["total"]
    assert total["first_response_time"] == replied_ms - desk.view(email)["started_at_ms"]


def test_outbound_email_has_no_first_response_time(open_desk):
    desk = open_desk()
    desk.sign_in("ana")
    email = desk.assigned("ana", desk.write_first("ana", "kai"))
    desk.reply_by_email(email, "kai")
    desk.say("ana", email)
    desk.update("ana", email, status="resolved")
    assert desk.report("queues", created=1, resolution_rate=1)["total"]["first_response_time"] is None


def test_merge_keeps_a_breach(open_desk):
    desk = open_desk(sla(first_response="10s"))
    overdue = desk.email()
    until("the email is overdue", lambda: desk.sla_status(overdue, "first_response") == "breached", 60, 0.5)
    desk.sign_in("ana")
    follow_up = desk.assigned("ana", desk.email())
    desk.post("ana", follow_up, "merge", {"source": overdue})
    desk.say("ana", follow_up)
    desk.report("queues", answered=1)
    total = desk.report("sla")["total"]
    assert (total["sla_breached"], total["sla_met"]) == (1, 0)


@pytest.fixture
def rated(open_desk):
    """A desk, and a resolved chat for which `ana` got one star."""
    desk = open_desk()
    desk.sign_in("ana")
    chat = desk.assigned("ana", desk.chat())
    desk.say("ana", chat)
    desk.update("ana", chat, status="resolved")
    desk.post("eve", chat, "rating", {"rating": 1})
    require(desk.report("satisfaction", ratings=1)["total"]["csat"] == 0, "the rating is reported")
    return desk, chat


def test_rating_stays_with_the_rated_agent(rated):
    desk, chat = rated
    desk.sign_in("bob")
    desk.update("sue", chat, status="open", assignee=desk.ids["bob"])
    desk.say("bob", chat, "I am sorry. Let me fix this.")
    desk.update("bob", chat, status="resolved")
    until("the reports have the follow-up", lambda: desk.report("agents").get("bob", {}).get("resolved"), 60, 0.5)
    rows = desk.report("satisfaction&by=agent", ratings=1)
    assert {label: row["ratings"] for label, row in rows.items() if row["ratings"]} == {"ana": 1, "total": 1}


def test_new_rating_after_a_reopening_replaces_the_first(rated):
    desk, chat = rated
    desk.say("eve", chat, "It is still broken.")
    desk.say("ana", desk.assigned("ana", chat))
    desk.update("ana", chat, status="resolved")
    desk.post("eve", chat, "rating", {"rating": 5})
    desk.report("satisfaction", ratings=1, csat=1)


def test_survey_rates_the_agent_who_closed_and_counts_once(open_desk):
    desk = open_desk('[[survey]]\nname = "after"\nquestions = [{ name = "stars", type = "satisfaction" }]\n')
    desk.sign_in("ana")
    chat = desk.assigned("ana", desk.chat())
    desk.say("ana", chat)
    desk.update("ana", chat, status="resolved")
    desk.post("eve", chat, "rating", {"rating": 1})
    token = desk.call("eve", "GET", f"/conversations/{chat}/survey")["survey"]["token"]
    desk.sign_in("bob")
    desk.update("sue", chat, status="open", assignee=desk.ids["bob"])
    for stars in (2, 5):
        desk.call("eve", "POST", f"/surveys/{token}", {"answers": {"stars": stars}})
    rows = desk.report("satisfaction&by=agent", ratings=1, csat=1)
    assert {label: row["ratings"] for label, row in rows.items() if row["ratings"]} == {"ana": 1, "total": 1}
    period = f"from_ms={now_ms() - 3_600_000}&until_ms={now_ms() + 3_600_000}"
    kpis = desk.call("sue", "GET", f"/reports?{period}&by=agent")["rows"]
    assert {row["name"]: row["satisfaction"] for row in kpis} == {"ana": 1, "bob": None}

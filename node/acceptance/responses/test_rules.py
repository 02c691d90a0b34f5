"""Checks when automation rules run, and who may get a conversation."""

from harness import require, until
from responses.desk import RECEPTIONIST, closed_office, elapsed, field_is, now_ms, sla, sleep_until

RESOLVE = {"type": "set_status", "status": "resolved"}
SHORT_MS = 1000


def test_customer_is_unanswered_after_a_handoff(open_desk):
    desk = open_desk(RECEPTIONIST)
    wait_for_run = desk.add_traced_rule(elapsed("customer_message", 5000))
    wait_for_run(desk.handed_off_chat())


def test_customer_is_not_silent_after_a_handoff(open_desk):
    desk = open_desk(RECEPTIONIST)
    desk.add_rule(elapsed("agent_reply", 3 * SHORT_MS), RESOLVE)
    chat = desk.handed_off_chat()
    # This rule is due after the first one would have been.
    age_ms = now_ms() - desk.view(chat)["started_at_ms"]
    wait_for_run = desk.add_traced_rule(elapsed("created", age_ms + 5 * SHORT_MS))
    wait_for_run(chat)
    assert desk.view(chat)["status"] == "open"


def test_customer_is_unanswered_after_staff_reopen_a_chat_that_a_bot_closed(open_desk):
    desk = open_desk(RECEPTIONIST.replace("handoff = {}", "end = {}"))
    chat = desk.chat()
    until("the bot closes the chat", lambda: desk.view(chat)["status"] == "resolved")
    desk.update("sue", chat, status="open")
    assert desk.view(chat)["awaiting_reply"]


def test_new_time_rule_reaches_the_backlog(open_desk):
    desk = open_desk()
    desk.sign_in("ana")
    email = desk.assigned("ana", desk.email())
    desk.say("ana", email)
    desk.update("ana", email, status="pending")
    sleep_until(now_ms() + 2 * SHORT_MS)
    desk.add_rule(elapsed("status_change", SHORT_MS), RESOLVE, conditions=[field_is("status", "pending")])
    until("the rule resolves the email", lambda: desk.view(email)["status"] == "resolved")


def test_only_inbound_email_is_acknowledged(open_desk):
    desk, text = open_desk(closed_office(), 'calendar = "office"'), "We received your message."
    conditions = [field_is("business_hours", "closed"), field_is("channel", "email")]
    wait_for_run = desk.add_traced_rule("conversation_created", {"type": "reply", "text": text}, conditions=conditions)
    outbound, inbound = desk.write_first("ana", "kai"), desk.email()
    wait_for_run(outbound)
    wait_for_run(inbound)
    assert desk.messages(outbound) == ["It is ready."]
    assert text in desk.messages(inbound)


def test_file_is_a_message_for_slas_and_rules(open_desk):
    desk = open_desk(sla(next_response="1h"))
    desk.sign_in("ana")
    chat = desk.assigned("ana", desk.chat())
    desk.say("ana", chat, "Please send the receipt.")
    wait_for_run = desk.add_traced_rule("message_received")
    desk.post("eve", chat, "files?name=receipt.txt", b"Receipt 1042")
    assert desk.sla_status(chat, "next_response") == "active"
    wait_for_run(chat)


def test_creation_rule_runs_before_the_first_assignment(open_desk):
    desk = open_desk()
    desk.admin("PUT", f"/agents/{desk.ids['ana']}", {"name": "ana", "queues": [desk.ids["main"]]}).require()
    wait_for_run = desk.add_traced_rule("conversation_created", {"type": "move_to_queue", "queue": desk.ids["other"]})
    desk.sign_in("ana")
    email = desk.email()
    wait_for_run(email)
    view = desk.view(email)
    assert (view["queue"], view.get("assignee")) == (desk.ids["other"], None)


def disable(desk, agent):
    desk.admin("PUT", f"/agents/{desk.ids[agent]}/access", {"disabled": True}).require()


def test_reopened_email_does_not_return_to_a_disabled_agent(open_desk):
    desk = open_desk()
    desk.sign_in("bob")
    email = desk.assigned("bob", desk.email())
    desk.say("bob", email)
    desk.update("bob", email, status="resolved")
    # Nothing may delay the reply, because a stale cache would have time to expire.
    until("the customer gets the answer", lambda: desk.smtp.to(desk.address("eve")))
    disable(desk, "bob")
    desk.reply_by_email(email)
    view = desk.view(email)
    assert (view["phase"], view.get("assignee")) == ("waiting", None)


def test_rule_does_not_assign_to_a_disabled_agent(open_desk):
    desk = open_desk()
    wait_for_run = desk.add_traced_rule("note_added", {"type": "assign_agent", "agent": desk.ids["bob"]})
    before, after = desk.email("eve"), desk.email("kai")

    def assignee_after_a_run(email):
        desk.post("sue", email, "notes", {"body": {"text": "One for Bob."}})
        wait_for_run(email)
        return desk.view(email).get("assignee")

    require(assignee_after_a_run(before) == desk.ids["bob"], "the rule assigns to an enabled agent")
    disable(desk, "bob")
    assert assignee_after_a_run(after) is None

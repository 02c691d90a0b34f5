"""Work that stays in progress until the test finishes it."""

import datetime
import signal
import threading
import time
from collections import Counter
from concurrent.futures import ThreadPoolExecutor

from api.test_planning_jobs import job_priorities
from drills.busy.shop import MAILBOX, PATIENCE_S, eventually
from harness import FakeServer, require
from mail.messages import message


class Activity:
    def __init__(self, shop):
        self.shop = shop

    def start(self):
        """Returns once some of the work is done, and more is left."""
        raise NotImplementedError

    def is_in_progress(self):
        raise NotImplementedError

    def hold(self):
        """Stops the steps that the cluster could not repeat after losing them, as it does in a restore."""

    def finish(self, is_lossy):
        """Lets the work end, and checks that nothing was lost or done twice.

        `is_lossy` says whether the cluster was down, and has lost its writes since `hold`.
        """
        raise NotImplementedError


class Import(Activity):
    """`kaiwa import` reads from an Intercom API that answers slowly."""

    COUNT = 300

    def start(self):
        self.hurry = threading.Event()
        self.shop.sandbox.callback(self.hurry.set)
        self.server = FakeServer(self.shop.sandbox, self.respond)
        self.process = self.spawn()
        eventually("a conversation is imported", lambda: self.imported() or not self.process.is_running)

    def respond(self, request):
        customer = {"id": "ann", "role": "user", "external_id": "ann", "email": "ann@example.org"}

        def conversation(number):
            source = {"type": "conversation", "body": f"ticket {number}", "author": {"type": "user", "id": "ann"}}
            return {
                "id": str(number),
                "created_at": 1772445600 + number,
                "state": "closed",
                "contacts": {"contacts": [{"id": "ann"}]},
                "conversation_parts": {"conversation_parts": []},
                "source": source,
            }

        match request.path.strip("/").split("/"):
            case ["conversations", number]:
                if int(number) > self.COUNT // 2:
                    self.hurry.wait(5)
                return conversation(int(number))
            case ["conversations"]:
                return {"conversations": [conversation(number) for number in range(1, self.COUNT + 1)]}
            case ["contacts"]:
                return {"data": [customer]}
        return {"admins": [], "teams": [], "data": []}

    def spawn(self):
        options = ["--from=intercom", f"--tenant={self.shop.tenant}", "--default-queue=support"]
        return self.shop.spawn("import", self.server.url, *options, KAIWA_IMPORT_TOKEN="token")

    def imported(self):
        return [one for one in self.shop.conversations() if "staff.external_id" in one["attributes"]]

    def is_in_progress(self):
        return self.process.is_running

    def finish(self, is_lossy):
        self.hurry.set()
        code = self.process.wait(PATIENCE_S)
        if is_lossy:
            code = self.spawn().wait(PATIENCE_S)
        assert code == 0, self.process.output()
        eventually("all conversations are imported", lambda: len(self.imported()) >= self.COUNT)
        found = [text for one in self.imported() for text in self.shop.texts(one["conversation"])]
        assert Counter(found) == Counter(f"ticket {number}" for number in range(1, self.COUNT + 1))


class Steps(Activity):
    """Calls `step` on a thread twice a second."""

    def start_steps(self):
        self.stopped = threading.Event()
        self.shop.sandbox.callback(self.stopped.set)
        self.steps = ThreadPoolExecutor(1).submit(self.repeat)

    def repeat(self):
        while not self.stopped.wait(0.5):
            self.step()

    def stop_steps(self):
        self.stopped.set()
        self.steps.result(PATIENCE_S)

    def is_in_progress(self):
        return not self.steps.done()


class Imap(Steps):
    """Email keeps arriving in a mailbox that kaiwa fetches."""

    def start(self):
        self.sent = []
        self.start_steps()
        eventually("an email is fetched", self.fetched)

    def step(self):
        text = f"letter {len(self.sent)}"
        raw = message(text, From=f"writer{len(self.sent)}@example.net", To=MAILBOX, Subject=text)
        self.shop.imap.inbox.append({"raw": raw.replace(b"\n", b"\r\n"), "seen": False, "arrived": time.time()})
        self.sent.append(text)

    def fetched(self):
        return [one for one in self.shop.conversations() if one["attributes"].get("subject", "").startswith("letter")]

    def finish(self, is_lossy):
        self.stop_steps()
        self.step()
        eventually("all email is fetched", lambda: len(self.fetched()) >= len(self.sent))
        found = [text for one in self.fetched() for text in self.shop.texts(one["conversation"])]
        assert Counter(found) == Counter(self.sent)


class Erasure(Steps):
    """Contacts with a sealed conversation are erased one by one."""

    COUNT, KEPT = 60, 3

    def start(self):
        self.chats, self.erased = {}, []
        for number in range(self.COUNT):
            # The name is also a word that no other conversation contains.
            name = f"zq{chr(97 + number // 26)}{chr(97 + number % 26)}x"
            self.shop.ask("PATCH", f"/contacts/{name}", {"fields": {"name": name}})
            chat = self.chats[name] = self.shop.ask("POST", "/conversations", {"customer": name})["id"]
            self.shop.ask("POST", f"/conversations/{chat}/messages", {"body": {"text": name}})
            self.shop.ask("POST", f"/conversations/{chat}/close", {})
        usage = f"/v1/admin/tenants/{self.shop.tenant}/disk-usage"
        node = self.shop.cluster.up[0]
        eventually("a conversation is sealed", lambda: node.ask("GET", usage)["archived_conversations"]["records"])
        self.start_steps()
        eventually("a contact is erased", lambda: self.erased or self.steps.done())

    def step(self):
        if len(self.erased) < self.COUNT - self.KEPT:
            name = list(self.chats)[len(self.erased)]
            self.shop.ask("DELETE", f"/contacts/{name}")
            self.erased.append(name)

    def is_in_progress(self):
        return super().is_in_progress() and len(self.erased) < self.COUNT - self.KEPT

    def hold(self):
        self.stop_steps()

    def erase_more(self):
        """Erases three more contacts. Call it after `hold`."""
        expected = len(self.erased) + 3
        for _ in range(3):
            self.step()
        require(len(self.erased) == expected, "contacts are left to erase")

    def finish(self, is_lossy):
        self.stop_steps()
        self.step()
        for name, chat in self.chats.items():
            is_kept = name not in self.erased
            statuses = {self.shop.status(f"/contacts/{name}"), self.shop.status(f"/conversations/{chat}/entries")}
            assert statuses == {200 if is_kept else 404}, name
            assert not is_kept or self.shop.texts(chat) == [name]
            eventually(
                f"the search for {name} finds {int(is_kept)}",
                lambda: [one["conversation"] for one in self.shop.conversations(f"&text={name}")] == [chat] * is_kept,
            )


class PlanningJob(Activity):
    """A staffing plan whose first attempt takes far longer than the test. A later one reads a smaller sample size."""

    def ask(self, method, path, body=None):
        return self.shop.ask(method, f"/workforce/{path}", body, self.shop.supervisor)

    def status(self, job):
        found = self.ask("GET", f"jobs/{job}")
        assert found["status"] != "failed", found
        return found["status"]

    def set_sample_size(self, size):
        current = self.ask("GET", "settings")
        current["settings"]["staffing"]["sample_size"] = size
        self.ask("PUT", "settings", current)

    def start(self):
        today = datetime.date.today()
        rows = [
            f"{today - datetime.timedelta(days=age)} {hour:02}:00,support,web_chat,{30 + 7 * hour + age % 7},300\n"
            for age in range(2, 23)
            for hour in range(9, 17)
        ]
        self.ask("POST", "history/import", {"csv": "start,queue,channel,contacts,handle_seconds\n" + "".join(rows)})
        forecast = self.ask("POST", "forecasts", {"start": str(today + datetime.timedelta(days=1)), "days": 7})["id"]
        eventually("the forecast is ready", lambda: self.status(forecast) == "succeeded")
        self.set_sample_size(1_000_000)
        self.job = self.ask("POST", "staffing-plans", {"forecast": forecast})["id"]
        eventually("the job computes", lambda: job_priorities(self.shop.cluster))
        self.set_sample_size(1_000)

    def is_in_progress(self):
        return self.status(self.job) == "running"

    def finish(self, is_lossy):
        eventually("the job succeeds", lambda: self.status(self.job) == "succeeded")
        assert self.ask("GET", f"jobs/{self.job}")["attempts"] > 1
        assert [plan["id"] for plan in self.ask("GET", "staffing-plans")["items"]] == [self.job]
        eventually("the first attempt's thread ends", lambda: not job_priorities(self.shop.cluster))


class Campaign(Activity):
    """`kaiwa campaign` sends about one email per second."""

    RECIPIENTS = [f"reader{number}@example.net" for number in range(20)]

    def start(self):
        (self.shop.sandbox.folder / "recipients.csv").write_text("\n".join(["address", *self.RECIPIENTS]))
        self.process = self.spawn()
        self.wait("an email is sent", lambda: self.received() or not self.process.is_running)

    def spawn(self):
        return self.shop.spawn("campaign", self.shop.tenant, "sale", "recipients.csv")

    def wait(self, what, condition):
        # The campaign pauses without a free agent, and an agent without a connection is soon marked as disconnected.
        eventually(what, lambda: self.shop.ask("POST", "/me/sign-in", {}, self.shop.supervisor) and condition())

    def received(self):
        return [address for email in list(self.shop.smtp.emails) for address in email.recipients if "reader" in address]

    def stored(self):
        return [one for one in self.shop.conversations() if "staff.campaign" in one["attributes"]]

    def is_in_progress(self):
        return self.process.is_running

    def hold(self):
        # An email that is queued at the recovery point and sent after it is sent again.
        self.process.send_signal(signal.SIGSTOP)
        eventually("the accepted emails are sent", lambda: len(self.received()) == len(self.stored()))

    def finish(self, is_lossy):
        if is_lossy:
            self.process.stop()
            self.process = self.spawn()
        self.wait("the campaign ends", lambda: not self.process.is_running)
        assert self.process.returncode == 0, self.process.output()
        eventually("all emails are sent", lambda: set(self.received()) == set(self.RECIPIENTS))
        assert Counter(self.received()) == Counter(self.RECIPIENTS)
        assert len(self.stored()) == len(self.RECIPIENTS)


class Call(Activity):
    """A caller talks to an agent."""

    def start(self):
        stack = self.stack = require(self.shop.stack, "the shop has phones")
        stack.sign("in", "mia")
        self.call = stack.calls(stack.hana, 100)
        stack.mia.picks_up()
        stack.talk(stack.hana, stack.mia)
        self.epoch = stack.view(self.call)["epoch"]

    def is_in_progress(self):
        return self.stack.view(self.call)["phase"] == "assigned"

    def finish(self, is_lossy):
        stack = self.stack
        stack.talk(stack.hana, stack.mia)
        assert self.is_in_progress() and stack.view(self.call)["epoch"] == self.epoch
        stack.hana.hangs_up()
        stack.wraps_up("mia", self.call)
        calls = [one for one in self.shop.conversations() if one["attributes"].get("phone") == stack.hana.number]
        assert [one["conversation"] for one in calls] == [self.call]

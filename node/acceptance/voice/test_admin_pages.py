"""The settings pages against a real phone system. The steps are in `node/web/e2e/phone-setup.spec.ts`."""

from urllib.parse import parse_qs, urlsplit

import pytest

from voice.fixtures.audio import TONES
from voice.fixtures.browser import run_browser_test
from voice.fixtures.stack import Stack, agent


class Administered(Stack):
    staff = Stack.staff + agent("ada", [], more='role = "administrator"')
    # Ken does not call, so his tone can only come from the uploaded recording.
    menu_tone = TONES["ken"]

    def create_administrator(self):
        """Gives Ada an account, and returns what she needs to sign in."""
        email, password = "ada@shop.example", "quiet harbor 81 lantern"
        invitation = {"agent": self.agent_id("ada"), "email": email, "send_email": False}
        link = urlsplit(
            self.cluster.up[0].ask("POST", f"/v1/admin/tenants/{self.cluster.tenant}/invitations", invitation)["url"]
        )
        self.cluster.ask(
            "POST",
            "/v1/invitations/accept",
            {"token": parse_qs(link.fragment)["invitation"][0], "password": password},
            self.token("ada"),
        )
        return {
            "origin": f"http://{link.netloc}",
            "workspace": self.cluster.tenant,
            "email": email,
            "password": password,
        }

    def reaches_sales_with_key(self, key):
        self.hana.dials(100)
        self.hana.hears("ken")
        self.hana.press("sndcode", key)
        self.hana.hears("music")
        queues = {queue["queue"]: queue["name"] for queue in self.cluster.ask("GET", "/v1/directory")["queues"]}
        assert [queues[call["queue"]] for call in self.open()] == ["sales"], self.open()


@pytest.mark.stack(kind=Administered)
def test_setup_in_the_browser(stack):
    """The pages show the result of a test call and an outage, and a caller hears the IVR that the builder published."""
    run_browser_test(stack, "setup", spec="phone-setup")

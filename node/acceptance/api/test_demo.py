"""Tests that the numbers of `kaiwa demo` agree with each other, and that each main screen has an example."""

import re
from datetime import UTC, datetime, timedelta

from harness import Demo, request, until


class Shop:
    """A demo whose history is complete. Its live customers keep coming."""

    def __init__(self, sandbox):
        self.demo = demo = Demo(sandbox, "--nodes=1")
        outcome = until("the history", lambda: re.search("The sample history is (.*)", demo.process.output()), 900, 1)
        assert outcome[1] == "complete."
        self.tenant = "/v1/admin/tenants/" + re.search(r"ten_\w+", demo.process.output())[0]
        self.cookie = request("GET", f"{demo.url}/").headers["Set-Cookie"].split(";")[0]
        self.today = datetime.now(UTC).date()

    def call(self, method, path, body=None):
        """Calls the API as the owner."""
        headers = {"Cookie": self.cookie, "Origin": self.demo.url}
        if method != "GET":
            headers["X-CSRF-Token"] = self.get("/v1/session")["csrf_token"]
        response = request(method, self.demo.url + path, None, body, headers)
        assert response.status == 200, f"{path}: {response.text}"
        return response

    def get(self, path):
        return self.call("GET", path)

    def last(self, days):
        return f"from={self.today - timedelta(days - 1)}&to={self.today}"

    def report(self, name, period):
        """Returns a report's totals by metric, for the period and the one before."""
        summary = self.get(f"/v1/reports/summary?report={name}&{period}")
        keys = [metric["key"] for metric in summary["metrics"]]
        sides = (summary[side]["totals"] for side in ("current", "previous"))
        return [{key: total["value"] for key, total in zip(keys, totals, strict=True)} for totals in sides]


def check_reports(shop):
    current, previous = shop.report("overview", shop.last(30))
    assert previous["created"] > 400
    for metric in ("created", "resolved", "first_response_time", "resolution_time", "csat"):
        assert 0.75 < current[metric] / previous[metric] < 1.3, metric
    assert current["csat"] > 0.8 and current["first_contact_resolution"] > 0.75
    assert 0 < current["reopen_rate"] < 0.1
    companies = shop.get(f"/v1/reports/summary?by=company&{shop.last(30)}")
    assert len(companies["rows"]) > 2
    column = [metric["key"] for metric in companies["metrics"]].index("backlog")
    assert 1 < max(point["values"][column]["value"] for point in companies["previous"]["series"]) < 15
    for kind in ("canned_response", "macro"):
        assert any(shop.get(f"/v1/reports/usage?kind={kind}")["uses"].values()), kind
    assert all(0.75 < side["quality_score"] < 1 for side in shop.report("quality", shop.last(30)))
    topics = {topic["label"]: topic["trend"] for topic in shop.get(f"/v1/reports/topics?{shop.last(7)}")["topics"]}
    assert topics["Promo code"] == "rising" and len(topics) > 8


def check_plans(shop):
    forecasts = {item["name"]: item for item in shop.get("/v1/workforce/forecasts")["items"]}
    series = shop.get(f"/v1/workforce/forecasts/{forecasts['Coming weeks']['id']}")["series"]
    expected = sum(day["contacts"]["expected"] for one in series for day in one["days"])
    assert 0.7 < expected / shop.report("overview", shop.last(28))[0]["created"] < 1.3

    schedules = shop.get("/v1/workforce/schedules")["items"]
    assert [item["published"] for item in schedules] == [True] * 7
    coverage = shop.get(f"/v1/workforce/schedules/{schedules[0]['id']}")["coverage"]
    short, required = (sum(group[key] for group in coverage) for key in ("understaffed_hours", "required_hours"))
    assert short < 0.2 * required

    agents = shop.get(f"/v1/workforce/adherence?{shop.last(30)}")["agents"]
    adherence = [agent["totals"]["adherence"] for agent in agents]
    assert len(adherence) == 6 and min(adherence) > 0.8 and max(adherence) - min(adherence) > 0.03


def check_examples(shop):
    policy = shop.get(f"{shop.tenant}/policy")["policy"]
    assert all(rule["conditions"] and not rule.get("when") for rule in policy["rules"])
    assert shop.call("POST", f"{shop.tenant}/policy/lint", policy)["findings"] == []
    for path, key in [
        (f"{shop.tenant}/resources/flow", "resources"),
        (f"{shop.tenant}/resources/canned_response", "resources"),
        (f"{shop.tenant}/resources/report_schedule", "resources"),
        ("/v1/me/canned-responses", "responses"),
        ("/v1/quality/reviews?status=acknowledged", "reviews"),
        ("/v1/quality/reviews?status=disputed", "reviews"),
        ("/v1/quality/calibrations", "calibrations"),
        ("/v1/workforce/requests", "requests"),
        (f"/v1/reports/content-gaps?{shop.last(30)}", "gaps"),
        ("/v1/reports/churn-risk", "contacts"),
    ]:
        assert shop.get(path)[key], path
    until("a notification", lambda: shop.get("/v1/me/notifications")["notifications"])

    mine = shop.get("/v1/conversations?assignee=me&status=open")["conversations"]
    paths = [f"/v1/conversations/{one['conversation']}" for one in mine]
    assert any(shop.get(f"{path}/scheduled-replies")["replies"] for path in paths)
    kinds = [{entry["content"]["kind"] for entry in shop.get(f"{path}/entries")["entries"]} for path in paths]
    assert any("note" in some and "message" not in some for some in kinds), "a ticket without a message"


def test_demo_has_one_consistent_history(sandbox):
    shop = Shop(sandbox)
    check_reports(shop)
    check_plans(shop)
    check_examples(shop)
    shop.demo.process.terminate()
    assert shop.demo.process.wait() == 0
    assert "0 lost, 0 duplicated" in shop.demo.process.output()

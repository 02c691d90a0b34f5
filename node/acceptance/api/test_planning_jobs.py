"""Plans a week on three nodes, kills the leader during a job, restores a backup and deletes the tenant.

The parameters `agents` and `queues` set the size of the tenant.
"""

import datetime
import json
import os
import time
from contextlib import suppress
from pathlib import Path

import pytest

from harness import ContactCenter, Node, note, request, until

START = datetime.date.today() + datetime.timedelta(days=1)
SHORT_SAMPLE, LONG_SAMPLE = 1_000, 1_000_000


class Planner:
    def __init__(self, cluster):
        self.cluster, self.token = cluster, cluster.token("supervisor", "sue")

    def ask(self, method, path, body=None):
        return self.cluster.ask(method, f"/v1/workforce/{path}", body, self.token, seconds=120)

    def wait(self, job, condition):
        def current():
            found = self.ask("GET", f"jobs/{job['id']}")
            assert found["status"] != "failed", found
            return condition(found) and found

        return until(f"the {job['kind']} job", current, seconds=1800, interval_s=0.2)

    def finish(self, job):
        began = time.monotonic()
        job = self.wait(job, lambda job: job["status"] == "succeeded")
        note(f"the {job['kind']} job succeeded in attempt {job['attempts']}, after {time.monotonic() - began:.1f} s")
        return job

    def set_sample_size(self, size):
        current = self.ask("GET", "settings")
        current["settings"]["staffing"]["sample_size"] = size
        self.ask("PUT", "settings", current)

    def start_long_job(self, forecast):
        """Starts a job whose first attempt is long. A later one reads the settings again, and is short."""
        self.set_sample_size(LONG_SAMPLE)
        job = self.ask("POST", "staffing-plans", {"forecast": forecast["id"]})
        until("the job has a thread", lambda: job_priorities(self.cluster), seconds=120)
        self.set_sample_size(SHORT_SAMPLE)
        return job

    def start_job_in_progress(self, forecast):
        """Returns a job that has reported progress and has seconds of work left. A later attempt is short.

        The sample that takes that long depends on the build and the machine, so it grows until one does.
        """
        for growth in range(7):
            self.set_sample_size(SHORT_SAMPLE * 4**growth)
            began, job = time.monotonic(), self.ask("POST", "staffing-plans", {"forecast": forecast["id"]})
            job = self.wait(job, lambda job: job["percent"] > 0)
            if (time.monotonic() - began) * (100 - job["percent"]) / job["percent"] > 5:
                self.set_sample_size(SHORT_SAMPLE)
                return job
            self.finish(job)
        pytest.fail("no sample is large enough")

    def staffing_plans(self):
        return [plan["id"] for plan in self.ask("GET", "staffing-plans")["items"]]


def job_priorities(cluster):
    """Returns the nice value of each planning thread in the cluster, relative to its process."""
    found = []
    for process in (node.process for node in cluster.up):
        for thread in Path(f"/proc/{process.pid}/task").glob("*"):
            with suppress(OSError):
                if (thread / "comm").read_text() == "planning\n":
                    found.append(
                        os.getpriority(os.PRIO_PROCESS, int(thread.name)) - os.getpriority(os.PRIO_PROCESS, process.pid)
                    )
    return found


def set_up(cluster, agents, queues):
    """Adds full-time agents and four weeks of calls. The volume varies, because staffing reports progress per level."""
    tables = ['[[agent]]\nname = "sue"\nrole = "supervisor"\n']
    tables += [f'[[queue]]\nname = "line-{queue}"\n' for queue in range(queues)]
    tables += [f'[[agent]]\nname = "agent-{agent}"\nqueues = ["line-{agent % queues}"]\n' for agent in range(agents)]
    cluster.load("".join(tables))
    rows = [
        f"{START - datetime.timedelta(days=age)} {half // 2:02}:{half % 2 * 30:02},"
        f"line-{queue},{3 + half % 3 * 2},300\n"
        for age in range(3, 31)
        for half in range(18, 34)
        for queue in range(queues)
    ]
    planner = Planner(cluster)
    current = planner.ask("GET", "settings")
    current["settings"]["contracts"][0]["rules"] |= {
        "min_weekly_minutes": 2400,
        "earliest_start_minute": 480,
        "latest_start_minute": 540,
    }
    planner.ask("PUT", "settings", current)
    planner.ask("POST", "history/import", {"csv": "start,queue,contacts,handle_seconds\n" + "".join(rows)})
    return planner


def check_cancellation(cluster, planner, forecast):
    job = planner.start_long_job(forecast)
    with cluster.visitor("Hello"):
        cluster.accept()
    (priority,) = job_priorities(cluster)
    assert priority > 0, "the job runs at the priority of routing"
    assert planner.ask("POST", f"jobs/{job['id']}/cancel", {})["status"] == "canceled"
    until("the canceled job's thread ends", lambda: not job_priorities(cluster))
    note(f"a chat was routed beside a job at nice +{priority}, and canceling the job ended its thread")


def check_failover(cluster, planner, forecast):
    job = planner.start_job_in_progress(forecast)
    earlier = planner.staffing_plans()
    queued = planner.ask("POST", "forecasts", {"start": str(START), "days": 1})
    assert job["status"] == "running", job
    note(f"killed node {cluster.kill_leader()} at {job['percent']}%")
    assert planner.finish(job)["attempts"] > job["attempts"]
    planner.finish(queued)
    assert sorted(planner.staffing_plans()) == sorted([*earlier, job["id"]])
    return job


def publish_week(planner, plan):
    path = f"schedules/{planner.finish(planner.ask('POST', 'schedules', {'staffing_plan': plan['id']}))['id']}"
    week = planner.ask("GET", path)
    assert week["shifts"] and not week["violations"], week["violations"]
    began, first = time.monotonic(), {field: week["shifts"][0][field] for field in ("agent", "start_ms")}
    week = planner.ask("PATCH", path, {"version": week["version"], "remove": [first]})
    week = planner.ask("POST", f"{path}/publish", {"version": week["version"], "allow_violations": True})
    elapsed = time.monotonic() - began
    note(f"edited and published {len(week['shifts'])} shifts of {len(week['agents'])} agents in {elapsed:.1f} s")
    return path


def check_export(cluster):
    dump = cluster.folder / "tenant.ndjson"
    cluster.up[0].run("tenant", "dump", cluster.tenant, "--output", dump)
    found = {
        line["data"]["collection"]
        for line in map(json.loads, dump.read_text().splitlines())
        if line["type"] == "record"
    }
    expected = (
        "settings",
        "imported_history",
        "forecast_contents",
        "staffing_contents",
        "schedule_contents",
        "published",
    )
    assert found >= {f"workforce.{name}" for name in expected}, found
    note(f"the tenant's export has {len(found)} workforce collections")


def check_backup(cluster, planner, paths, job):
    backup, restored = cluster.folder / "backup", Node(cluster.sandbox, 4)
    cluster.up[0].run("backup", "create", backup)
    restored.run("restore", backup, "--config", restored.file, restored.peer)

    def get(path):
        return request("GET", f"{restored.api_url}/v1/workforce/{path}", planner.token, timeout_s=120).require().json

    restored.start().wait_ready(120)
    for path in paths:
        assert get(path) == planner.ask("GET", path), f"{path} differs after the restore"
    until("the restored job succeeds", lambda: get(f"jobs/{job['id']}")["status"] == "succeeded", 1800, interval_s=0.2)
    restored.kill()
    note("a restored backup has the same plans, and finished the job that was running")


def check_tenant_deletion(cluster):
    assert job_priorities(cluster), "no job is running"
    cluster.up[0].ask("DELETE", f"/v1/admin/tenants/{cluster.tenant}?confirm=Shop")
    until("the deleted tenant's job ends", lambda: not job_priorities(cluster))

    def is_idle(node):
        return "\nkaiwa_workforce_jobs_pending 0\n" in request("GET", f"{node.admin_url}/metrics").text

    until("no job is pending", lambda: all(map(is_idle, cluster.up)))
    note("deleting the tenant stopped its job")


def test_tenant_moves_while_a_job_runs(sandbox):
    """The job starts again on the new shard, as it does after a failover."""
    cluster = ContactCenter(sandbox, 1).open("web_chat")
    (node,) = cluster.nodes
    planner = set_up(cluster, agents=2, queues=2)
    forecast = planner.finish(planner.ask("POST", "forecasts", {"start": str(START), "days": 126}))
    job = planner.start_long_job(forecast)
    node.run("tenant", "move", cluster.tenant, "--to", 2 if cluster.shard == 1 else 1)
    assert planner.finish(job)["attempts"] == 2
    assert planner.staffing_plans() == [job["id"]]


# With many agents, each job may take half an hour.
@pytest.mark.timeout(3 * 3600)
def test_jobs_survive_a_failover_and_a_restore(sandbox, parameter):
    sandbox.tolerate_overload()
    cluster = ContactCenter(sandbox).open("web_chat")
    planner = set_up(cluster, parameter("agents", 12), parameter("queues", 2))
    forecast = planner.finish(planner.ask("POST", "forecasts", {"start": str(START), "days": 126}))
    check_cancellation(cluster, planner, forecast)
    plan = check_failover(cluster, planner, forecast)
    schedule = publish_week(planner, plan)
    check_export(cluster)
    paths = ["settings", "history/import", f"forecasts/{forecast['id']}", f"staffing-plans/{plan['id']}", schedule]
    check_backup(cluster, planner, paths, planner.start_long_job(forecast))
    check_tenant_deletion(cluster)

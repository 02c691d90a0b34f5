"""Checks that the queries in docs/supervisors/analytics.md, run in DuckDB, agree with kaiwa's reports.

The traffic is partly imported and partly live, and both `kaiwa export parquet` and the continuous export write it.
"""

import json
import re
import time
from datetime import datetime
from zoneinfo import ZoneInfo

from harness import ROOT, ContactCenter, note, run, until
from history.sample_traffic import DAY_MS, IMPORTED, MORE, TAGS, history

ZONE = "Asia/Tokyo"
# The report that each query must equal, and the columns that identify a row.
REPORTS = {
    "By queue": ("by=queue", ["queue_id"]),
    "By local day and queue": (f"by=queue&interval=day&time_zone={ZONE}", ["local_day", "queue_id"]),
    "By agent": ("by=agent", ["agent_id"]),
    "By tag": ("by=tag", ["tag"]),
    "Handle time from segments": ("by=agent", ["agent_id"]),
}


def documented():
    """Returns the statements that define the views, and each query by its heading."""
    page = (ROOT / "docs/supervisors/analytics.md").read_text()
    sections = re.findall(r"^#+ ([^\n]+)\n(?:(?!^#).)*?^```sql\n(.*?)^```", page, re.MULTILINE | re.DOTALL)
    queries = dict(sections)
    views = queries.pop("Example queries")
    assert queries.keys() == REPORTS.keys() and len(sections) == page.count("```sql"), queries.keys()
    return views, queries


def duckdb(folder, sql):
    output = run("duckdb", "-json", "-c", documented()[0] + sql, name="duckdb", cwd=folder)
    # DuckDB 1.5 prints invalid JSON for a result without rows.
    return json.loads(output) if "}" in output else []


def chat(cluster, name, is_answered):
    """Runs a live conversation to its end, and returns its path."""
    customer = cluster.token("customer", name)
    started = cluster.ask("POST", "/v1/conversations", {"channel": "web_chat", "message": {"text": "Hello"}}, customer)
    conversation = started["receipt"]["conversation"]
    path = f"/v1/conversations/{conversation}"
    if is_answered:
        assert cluster.accept() == conversation
        cluster.say(conversation, "How can I help?")
    cluster.ask("POST", f"{path}/close", {}, None if is_answered else customer)
    until("the conversation is closed", lambda: cluster.ask("GET", path, token=customer)["phase"] == "closed", 60)
    return path


def differences(cluster, folder, period):
    """Returns how the results of the documented queries differ from the reports."""
    found = []
    for heading, sql in documented()[1].items():
        parameters, columns = REPORTS[heading]
        expected = {}
        for row in cluster.up[0].ask("GET", f"/v1/admin/tenants/{cluster.tenant}/reports?{period}&{parameters}")[
            "rows"
        ]:
            day = datetime.fromtimestamp((row.get("interval_ms") or 0) / 1000, ZoneInfo(ZONE)).date().isoformat()
            row |= {"queue_id": row.get("queue"), "agent_id": row.get("agent"), "local_day": day}
            expected[tuple(row[column] for column in columns)] = row
        actual = {tuple(row[column] for column in columns): row for row in duckdb(folder, sql)}
        if len(actual) < 2 or actual.keys() != expected.keys():
            found.append(f"{heading}: DuckDB has the rows {list(actual)}, and the report {list(expected)}")
            continue
        for key, row in actual.items():
            for name in row.keys() - {*columns, "name"}:
                ours, theirs = expected[key][name], row[name]
                # Reports round durations to milliseconds, and ratios to four decimals.
                tolerance = 1 if name.endswith("_ms") else 0.0001
                if (ours is None) != (theirs is None) or abs(float(ours or 0) - float(theirs or 0)) > tolerance:
                    found.append(f"{heading}, {key}, {name}: DuckDB has {theirs}, and the report {ours}")
    return found


def count(folder, table):
    return duckdb(folder, f"SELECT count(*) AS total FROM 'v1/{table}/*/*.parquet'")[0]["total"]


def test_exports_agree_with_the_reports(sandbox):
    folder = sandbox.folder
    sandbox.environment |= {"KAIWA_ANALYTICS__URL": f"{folder}/continuous", "KAIWA_ANALYTICS__INTERVAL_S": "3"}
    cluster = ContactCenter(sandbox).open("web_chat")
    node, now_ms, manual = cluster.nodes[0], int(time.time() * 1000), folder / "manual"
    period = f"from_ms={now_ms - 7 * DAY_MS}&until_ms={now_ms + DAY_MS}"
    cluster.load(MORE)
    for tag in TAGS:
        node.ask("PUT", f"/v1/admin/tenants/{cluster.tenant}/resources/tag/{tag}", {"description": tag})
    lines = folder / "history.ndjson"
    lines.write_text("".join(json.dumps(conversation) + "\n" for conversation in history(now_ms)))
    node.run("import", "--tenant", cluster.tenant, lines)
    live = [chat(cluster, f"visitor-{number}", number % 3 > 0) for number in range(6)]
    node.run("archive", "seal")

    def export():
        return node.run("export", "parquet", "--tenant", cluster.tenant, manual)

    export()
    assert not (found := differences(cluster, manual, period)), "\n".join(found)
    assert count(manual, "conversations") == IMPORTED + len(live)
    assert count(manual, "messages") >= IMPORTED * 9 // 5 and count(manual, "presence") > 0
    note("the documented queries agree with the reports")

    supervisor = cluster.token("supervisor", "sue")
    (old,) = duckdb(manual, "SELECT conversation_id FROM conversations WHERE tags = [] ORDER BY started_at LIMIT 1")
    for path in (f"/v1/conversations/{old['conversation_id']}", live[1]):
        cluster.ask("PATCH", f"{path}/tags", {"add": TAGS}, supervisor)
    before = {path: path.stat().st_mtime_ns for path in manual.glob("v1/conversations/*/*.parquet")}
    export()
    rewritten = [path for path, at in before.items() if path.stat().st_mtime_ns != at]
    assert len(rewritten) == 2 < len(before), rewritten
    assert not (found := differences(cluster, manual, period)), "\n".join(found)
    note("a change of tags rewrites only its day")

    cluster.kill_leader()
    chat(cluster, "visitor-last", True)
    continuous = folder / "continuous" / cluster.tenant
    until("the new leader exports", lambda: count(continuous, "conversations") == IMPORTED + len(live) + 1, 60)
    until("the continuous export agrees with the reports", lambda: not differences(cluster, continuous, period), 60)
    note("the continuous export survives a failover")

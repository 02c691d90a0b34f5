"""The prepared cluster, and the summary of the matrix."""

from collections import Counter

import pytest

from drills.repair.prepared import PreparedCluster


@pytest.fixture(scope="module")
def prepared(module_sandbox):
    return PreparedCluster(module_sandbox, 3)


@pytest.fixture
def cluster(prepared):
    """The stopped `PreparedCluster` of three nodes."""
    yield prepared
    prepared.kill()


def pytest_terminal_summary(terminalreporter):
    reports = [report for outcome in ("passed", "failed") for report in terminalreporter.stats.get(outcome, [])]
    ran = [(report.passed, dict(report.user_properties)) for report in reports]
    ran = [(passed, properties) for passed, properties in ran if "combinations" in properties]
    if ran:
        count = Counter(name for _, properties in ran for name, value in properties.items() if value)
        total, passes = ran[0][1]["combinations"], sum(passed for passed, _ in ran)
        terminalreporter.write_line(
            f"{len(ran)} of {total} combinations ran, and {passes} passed. {count['repaired']} counted a repair. "
            f"In {count['unavailable']}, some requests were not served during the second fault."
        )

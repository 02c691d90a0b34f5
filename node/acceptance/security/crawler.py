"""Reads every GET operation of the API description, and reports the markers in the responses."""

import itertools
import re
from collections import defaultdict
from urllib.parse import quote, urlencode

from security.description import is_text


class Crawler:
    """Reads a `marked_data.Person`'s tenant as its owner and as the operator.

    It remembers the IDs and names that it has seen, so that a later crawl also asks for the items that are gone.
    `statuses` has the HTTP statuses of each operation. `failures` has the responses that could have hidden a marker.
    """

    def __init__(self, person):
        self.person, self.description, self.markers = person, person.description, person.markers
        self.statuses, self.listed, self.period = defaultdict(set), defaultdict(set), person.period()
        self.answered, self.failures = set(), []
        kinds = re.findall(r"GET @/resources/(\w+) ", " ".join(self.description.operations) + " ")
        self.values = {name: [value] for name, value in person.path.items()} | {
            "conversation": person.tenant.conversations(),
            "customer": person.contacts,
            "file": person.files,
            "token": person.surveys,
            "seq": sorted(map(str, person.revised)),
            "campaign": ["calls"],
            "kind": kinds,
            "shard": [],
            # The receipts of erasures. None has this number.
            "number": ["1"],
        }
        self.glimpsed = set()
        for path, response in person.glimpses:
            self.glimpsed |= self.markers.in_bytes(response.content)
            self.remember(path, response)

    def remember(self, path, response):
        self.listed[path].update(re.findall(r'"(?:name|id)":"([^"\\]+)"', response.text))

    def crawl(self):
        """Returns the markers in all responses, by operation."""
        found = defaultdict(set)
        # A list comes before its items.
        for name, operation in sorted(self.description.operations.items()):
            if operation.method == "GET":
                for path, query in itertools.product(self.paths(operation), self.queries(operation)):
                    for call in self.callers(operation):
                        found[name] |= self.read(operation, call, path, query)
        return found

    def search(self, markers):
        """Returns the markers in the results of searching for each of `markers`, by operation."""
        found = defaultdict(set)
        for name in ("GET /v1/search", "GET /v1/contacts"):
            operation = self.description.operations[name]
            for marker in markers:
                found[f"{name}?text"] |= self.read(operation, self.as_owner, operation.path, {"text": marker.text})
        return found

    def as_owner(self, target):
        return self.person.server.call("GET", target, self.person.staff)

    def as_operator(self, target):
        return self.person.server.node.call_admin("GET", target)

    def callers(self, operation):
        if operation.permission == "operator" or operation.path == "/metrics":
            return [self.as_operator]
        return [self.as_owner, self.as_operator] if " @" in operation.name else [self.as_owner]

    def paths(self, operation):
        """Returns the operation's path with each combination of the known values of its parameters."""
        paths = [operation.path]
        schemas = {one["name"]: self.description.resolve(one["schema"])[1] for one in operation.parameters}
        for name in re.findall(r"\{(\w+)\}", operation.path):
            paths = [
                path.replace(f"{{{name}}}", quote(value, safe=""))
                for path in paths
                for value in schemas.get(name, {}).get("enum")
                or self.values.get(name, sorted(self.listed[path.partition(f"/{{{name}}}")[0]]))
            ]
        return paths

    def queries(self, operation):
        """Returns the required query parameters alone, and with each value of each enumeration."""
        known = {name[1:]: value for name, value in self.period.items()}
        known |= {"ids": ",".join(self.values["conversation"]), "metric": "created", "agent": self.values["agent"][0]}
        required, variants = {}, [{}]
        for parameter in (one for one in operation.parameters if one["in"] == "query"):
            name, schema = parameter["name"], self.description.resolve(parameter["schema"])[1]
            variants += [{name: value} for value in schema.get("enum", []) if value]
            if name == "metric" and "agent-intervals" in operation.path:
                required[name] = "online_time"
            elif parameter.get("required"):
                required[name] = known.get(name, schema.get("enum", ["none" if is_text(schema) else 1])[0])
            elif name == "day":
                variants += [{name: day} for day in self.person.days]
        return [required | variant for variant in variants]

    def read(self, operation, call, path, query):
        """Returns the markers on all pages of a response."""
        found, cursors = set(), set()
        names = [one["name"] for one in operation.parameters if one["name"] in ("cursor", "after")]
        while True:
            target = f"{path}?{urlencode(query)}"
            response = call(target)
            self.statuses[operation.name].add(response.status)
            if response.ok:
                self.answered.add((call, target))
            elif response.status in (429, 500) or (response.status != 404 and (call, target) in self.answered):
                self.failures.append(f"{target}: {response}")
            markers = self.markers.in_bytes(response.content + str(response.headers).encode())
            # A refusal can quote the request.
            found |= markers if response.ok else markers - self.markers.in_text(target.encode())
            self.remember(path, response)
            page = response.json if isinstance(response.json, dict) else {}
            cursor = page.get("next_cursor") or page.get("next")
            if not (names and cursor) or cursor in cursors or page.get("has_more") is False:
                return found
            cursors.add(cursor)
            query = query | {names[0]: cursor}

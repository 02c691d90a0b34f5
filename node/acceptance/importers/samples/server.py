"""A loopback HTTP server with the authentication, rate limit and occasional failure of a help desk's API."""

import itertools
from urllib.parse import quote

from harness import FakeServer, Reply


class StandIn(FakeServer):
    """Serves `routes`, which maps a path to JSON, to bytes, to a redirect's URL, or to a function of the query."""

    def __init__(self, sandbox):
        self.routes, self.required_headers, self.credentials = {}, {}, []
        self.numbers = itertools.count(1)
        super().__init__(sandbox)

    def add(self, prefix, routes):
        self.routes |= {prefix + path: response for path, response in routes.items()}

    def publish(self, name, response):
        """Adds a route that ends in a file name, and returns its URL."""
        path = f"/attachments/{len(self.routes)}/{quote(name)}"
        self.routes[path] = response
        return self.url + path

    def respond(self, request):
        headers = request.headers
        self.credentials += [name for name in ("Authorization", "api_access_token") if name in headers]
        if any(headers[name] != value for name, value in self.required_headers.items()):
            return Reply(401, {"error": "Invalid token"})
        if self.required_headers and (failure := {2: 429, 4: 503}.get(next(self.numbers))):
            return Reply(failure, b"Retry later", {"Retry-After": 1})
        match self.routes.get(request.path):
            case None:
                return Reply(404, {"error": "Not found"})
            case str(location):
                return Reply(302, headers={"Location": location})
            case response:
                return Reply(200, response(request.query) if callable(response) else response)


def numbered_page(items, query, size):
    start = (int(query.get("page", 1)) - 1) * size
    return items[start : start + size]

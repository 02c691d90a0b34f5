"""A Prometheus server on a loopback port."""

from urllib.parse import urlencode

from harness import request, wait_for


class Prometheus:
    """A running server with the YAML in `config`. Relative paths in it refer to the sandbox's directory."""

    def __init__(self, sandbox, config):
        file, (port,) = sandbox.folder / "prometheus.yml", sandbox.free_ports(1)
        file.write_text(config)
        self.url = f"http://127.0.0.1:{port}"
        options = [f"--storage.tsdb.path={sandbox.folder}/tsdb", f"--web.listen-address=127.0.0.1:{port}"]
        process = sandbox.spawn("prometheus", "prometheus", f"--config.file={file}", *options)
        wait_for(f"{self.url}/-/ready", process=process)

    def query(self, expression):
        """Returns the series that match `expression`. Raises `HttpError` if it is invalid."""
        return request("GET", f"{self.url}/api/v1/query?{urlencode({'query': expression})}")["data"]["result"]

    def fires(self, cause):
        alerts = request("GET", f"{self.url}/api/v1/alerts")["data"]["alerts"]
        return any(one["labels"]["cause"] == cause and one["state"] == "firing" for one in alerts)

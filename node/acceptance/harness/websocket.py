"""A client of kaiwa's WebSocket protocol."""

import json
import secrets
import socket
import threading
from contextlib import ExitStack, suppress

from websockets.exceptions import ConnectionClosed, WebSocketException
from websockets.sync.client import connect

from harness.waiting import require, until


class WebSocket:
    """A connection to the API at `url` that has sent `hello`. It collects the server's `frames` until it is `closed`.

    The token is sent in `hello` or, with `in_protocol`, as a subprotocol. Raises `OSError` if the upgrade fails, and
    `RuntimeError` if the server refuses `hello`.
    """

    def __init__(self, url, token, in_protocol=False, **hello):
        self.frames, self.closed, self.stack = [], False, ExitStack()
        protocols = ["kaiwa.v1", f"token.{token}"] if in_protocol else ["kaiwa.v1"]
        # The client sends no pings, because tests pause servers for longer than a ping may take.
        options = {"proxy": None, "compression": None, "ping_interval": None, "max_size": None}
        try:
            self.connection = self.stack.enter_context(
                connect(
                    f"ws{url.removeprefix('http')}/v1/ws",
                    subprotocols=protocols,
                    open_timeout=30,
                    close_timeout=1,
                    **options,
                )
            )
        except WebSocketException as error:
            raise ConnectionError(f"the WebSocket upgrade failed: {error}") from error
        threading.Thread(target=self._read, daemon=True).start()
        self.send(
            {"type": "hello", "instance": secrets.randbits(50), **({} if in_protocol else {"token": token}), **hello}
        )
        until("the server answers `hello`", lambda: self.frames or self.closed, interval_s=0.02)
        require(self.frames and self.frames[0]["type"] != "error", f"`hello` was refused: {self.frames}")

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.close()

    def close(self):
        """Drops the connection without a closing handshake, like a client that loses its network."""
        with suppress(OSError):
            self.connection.socket.shutdown(socket.SHUT_RDWR)
        self.stack.close()

    def send(self, frame):
        """Sends a frame. Raises `OSError` if the connection is closed."""
        try:
            self.connection.send(json.dumps({"v": 1, **frame}))
        except ConnectionClosed as error:
            raise ConnectionError(f"the WebSocket is closed: {error}") from error

    def ask(self, frame):
        """Sends a command frame and returns the reply."""
        number = secrets.randbits(30)
        self.send({"id": number, "number": number, **frame})
        return until("the server answers the frame", lambda: [one for one in self.frames if one.get("id") == number])[0]

    def _read(self):
        with suppress(ConnectionClosed):
            for message in self.connection:
                self.frames.append(json.loads(message))
        self.closed = True

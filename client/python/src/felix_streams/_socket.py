"""One WebSocket, which matches responses to requests. It neither retries nor reconnects.

It drives the sans-I/O layer of `websockets` from asyncio callbacks. A connection therefore needs no task, and the
publishes of one turn of the event loop leave in one write.
"""

import asyncio
import json
import ssl
from collections.abc import Callable, Sequence
from typing import Any, Protocol, cast

from websockets.client import ClientProtocol
from websockets.extensions import Extension
from websockets.extensions.permessage_deflate import ClientPerMessageDeflateFactory, PerMessageDeflate
from websockets.frames import Frame, Opcode
from websockets.http11 import Response
from websockets.protocol import State
from websockets.typing import ExtensionParameter, Subprotocol
from websockets.uri import parse_uri

from ._encoding import parse_json
from ._wait import Signal, log
from .errors import CertificateError, FelixError, broker_error, client_error

MAX_LINE = 96 * 1024
"""The broker closes the connection after a longer JSON line."""

_DATA = 1
_END = 2
_SUCCESS = b'{"status":200}'
_MAX_MESSAGE_BYTES = 1 << 20
# The broker allows 128 requests with 8 MiB. Publishes leave some slots to the lookups that they depend on.
_MAX_REQUESTS = 120
_MAX_PUBLISHES = 100
_MAX_BYTES = 3 << 20  # the last message can add 4 MiB
PING_INTERVAL = 15.0
"""A quiet connection gets a ping after one interval, and is closed after another."""
SUSPECT_AFTER = 5.0
"""The seconds for a response to a ping, after which a table is no longer synced."""
_SPREAD_INTERVALS = 4
"""A connection that is never quiet asks for the redial spread after this many intervals."""
_USE_HTTP_PORT = "the URL must name the broker's HTTP port (felix serve --http)"


class Handler(Protocol):
    """Receives the response to a request."""

    def on_data(self, chunk: bytes) -> None: ...

    def on_end(self, end: dict[str, Any] | FelixError) -> None: ...


class _Reply:
    """Collects a whole response."""

    def __init__(self) -> None:
        self.chunks: list[bytes] = []
        self.ended: asyncio.Future[dict[str, Any] | FelixError] = asyncio.get_running_loop().create_future()

    def on_data(self, chunk: bytes) -> None:
        self.chunks.append(chunk)

    def on_end(self, end: dict[str, Any] | FelixError) -> None:
        if not self.ended.done():
            self.ended.set_result(end)


class _Inflate(Extension):
    """Decompresses the broker's messages, and leaves the client's uncompressed to save CPU time."""

    name = PerMessageDeflate.name

    def __init__(self, deflate: Extension) -> None:
        self._deflate = deflate

    def decode(self, frame: Frame, *, max_size: int | None = None) -> Frame:
        return self._deflate.decode(frame, max_size=max_size)

    def encode(self, frame: Frame) -> Frame:
        return frame


class _InflateFactory(ClientPerMessageDeflateFactory):
    def process_response_params(
        self, params: Sequence[ExtensionParameter], accepted_extensions: Sequence[Extension]
    ) -> Any:
        return _Inflate(super().process_response_params(params, accepted_extensions))


def request_line(fields: dict[str, Any]) -> str:
    """Returns a request's JSON fields without the braces, as Socket.start takes them."""
    line = json.dumps(fields, separators=(",", ":"))[1:-1]
    check_line(len(line))
    return line


def check_line(length: int) -> None:
    if length > MAX_LINE - 512:  # allows for the ID and the other short fields
        raise client_error(
            "invalid_request", "fatal", "the request's keys, headers or token exceed 95 KiB when encoded"
        )


class Socket(asyncio.Protocol):
    def __init__(self, url: str) -> None:
        self.url = url
        self.error: FelixError | None = None
        """The reason for which the socket has closed."""
        self.features: list[str] = []
        self.spread = 0.0
        """The seconds over which subscribers should reconnect if the broker stops."""
        self.draining = False
        self.watchers: set[Callable[[bool], None]] = set()
        """Callbacks that learn when the socket may be dead, and when it has responded after all."""
        self.on_close: Callable[[Socket, FelixError], None] = lambda *_: None
        self.on_capacity: Callable[[], None] = lambda: None
        self.changed = Signal()
        self._loop = asyncio.get_running_loop()
        self._uri = parse_uri(url)
        self._ws = ClientProtocol(
            self._uri,
            subprotocols=[Subprotocol("felix.v1")],
            extensions=[_InflateFactory()],
            max_size=_MAX_MESSAGE_BYTES,
        )
        self._ws.debug = False  # the log of frames would contain the token
        self._transport: asyncio.Transport | None = None
        self._fragments = bytearray()
        self._handlers: dict[int, Handler] = {}
        self._in_flight: dict[int, int] = {}
        """The size of each request that has no response yet."""
        self._bytes_in_flight = 0
        self._last_id = 0
        self._pinger: asyncio.TimerHandle | None = None
        self._suspect_timer: asyncio.TimerHandle | None = None
        self._quiet_intervals = 0
        self._spread_age = 0

    async def open(self, tls: ssl.SSLContext | None, server_name: str | None) -> None:
        """Connects and completes the handshake. The caller closes the socket after a failure."""
        uri = self._uri
        try:
            await self._loop.create_connection(
                lambda: self, uri.host, uri.port, ssl=tls, server_hostname=server_name if tls else None
            )
        except OSError as error:
            raise _explain(self.url, error) from error
        await self.changed.until(lambda: self.error or self._ws.state is State.OPEN)
        if self.error:
            raise self.error
        self._pinger = self._loop.call_later(PING_INTERVAL, self._check_liveness)

    @property
    def busy(self) -> bool:
        """Whether a request still awaits its first response."""
        return bool(self._in_flight)

    @property
    def can_publish(self) -> bool:
        return len(self._in_flight) < _MAX_PUBLISHES and self._bytes_in_flight < _MAX_BYTES

    @property
    def can_pipeline(self) -> bool:
        """Whether a write may wait at the broker for another. Half the slots stay free for other shards."""
        return len(self._in_flight) < _MAX_PUBLISHES // 2 and "after" in self.features

    async def wait_for_slot(self) -> None:
        """Returns when a request may start, and raises if the socket has closed."""
        while not self.error and len(self._in_flight) >= _MAX_REQUESTS:
            await self.changed.wait()
        if self.error:
            raise client_error("disconnected", "retry", str(self.error))

    def start(self, line: str, handler: Handler, body: bytes = b"") -> int:
        """Queues a request on an open socket for the next `flush`, and returns its ID."""
        request_id = self._new_id()
        message = f'{{"id":{request_id},{line}}}\n'.encode() + body
        self._handlers[request_id] = handler
        self._in_flight[request_id] = len(message)
        self._bytes_in_flight += len(message)
        self._queue(message)
        return request_id

    async def call(self, line: str) -> tuple[dict[str, Any], bytes]:
        """Returns the END message and the body of a successful request."""
        await self.wait_for_slot()
        reply = _Reply()
        request_id = self.start(line, reply)
        self.flush()
        try:
            end = await reply.ended
        finally:
            self.forget(request_id)
        if isinstance(end, FelixError):
            raise end
        return end, b"".join(reply.chunks)

    def add_credit(self, request_id: int, credit: int) -> None:
        if request_id in self._handlers:
            self._send(b'{"id":%d,"op":"credit","credit":%d}' % (request_id, credit))

    def cancel(self, request_id: int) -> None:
        """Ends a subscription, and ignores the rest of its response."""
        if request_id in self._handlers:
            self._send(b'{"id":%d,"op":"cancel"}' % request_id)
            self.forget(request_id)

    def forget(self, request_id: int) -> None:
        self._handlers.pop(request_id, None)

    def ping(self) -> None:
        """Sends a ping, which needs no slot, so that slow requests do not look like a dead broker."""
        self._send(b'{"id":%d,"op":"ping"}' % self._new_id())

    def flush(self) -> None:
        data = b"".join(self._ws.data_to_send())
        if data and self._transport and not self._transport.is_closing():
            self._transport.write(data)

    def close(self, cause: str) -> None:
        if self.error:
            return
        self.error = client_error("disconnected", "retry", cause)
        for timer in (self._pinger, self._suspect_timer):
            if timer:
                timer.cancel()
        if self._transport:
            if self._ws.state is State.OPEN and not self._transport.is_closing():
                self._ws.send_close(1000)
                self.flush()
            self._transport.abort()  # a dead peer would delay an orderly close
            self._transport = None
        self._in_flight.clear()
        self.on_close(self, self.error)
        for request_id in list(self._handlers):
            handler = self._handlers.pop(request_id, None)
            if handler:
                handler.on_end(client_error("disconnected", "outcome_unknown", cause))
        self.changed.notify()

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        self._transport = cast(asyncio.Transport, transport)
        self._ws.send_request(self._ws.connect())
        self.flush()

    def connection_lost(self, exc: Exception | None) -> None:
        detail = f": {exc}" if exc else ""
        if self._ws.state is not State.CONNECTING:
            self.close(f"lost the connection to {self.url}{detail}")
            return
        hint = "the broker may require cert_file and key_file" if self._uri.secure else "it may require https://"
        self.close(f"{self.url} closed the connection during the handshake{detail}; {_USE_HTTP_PORT}, and {hint}")

    def data_received(self, data: bytes) -> None:
        self._quiet_intervals = 0
        if self._suspect_timer:
            self._suspect_timer.cancel()
            self._suspect_timer = None
            self._tell_watchers(suspect=False)
        self._ws.receive_data(data)
        try:
            for event in self._ws.events_received():
                if self.error:
                    return
                if isinstance(event, Frame):
                    self._on_frame(event)
                elif isinstance(event, Response) and self._ws.handshake_exc:
                    self.close(_explain_rejection(self.url, event))
        except (ValueError, LookupError, TypeError, AttributeError) as error:
            log.debug("invalid message", exc_info=True)
            self.close(f"invalid message from {self.url}: {error!r}")
        problem = self._ws.handshake_exc or self._ws.parser_exc
        if problem:
            hint = "" if self._uri.secure else ", and begin with https:// if it has TLS"
            self.close(f"invalid response from {self.url}: {problem}; {_USE_HTTP_PORT}{hint}")
        elif self._ws.close_rcvd:
            self.close(f"{self.url} closed the connection: {self._ws.close_rcvd}")
        self.changed.notify()
        self.on_capacity()

    def _on_frame(self, frame: Frame) -> None:
        if frame.opcode is Opcode.BINARY and frame.fin:
            self._on_message(bytes(frame.data))
        elif frame.opcode is Opcode.PING:
            self.flush()  # sends the pong
        elif frame.opcode in (Opcode.BINARY, Opcode.CONT):
            self._fragments += frame.data
            if frame.fin:
                message = bytes(self._fragments)
                self._fragments.clear()
                self._on_message(message)

    def _on_message(self, message: bytes) -> None:
        request_id = int.from_bytes(message[1:5])
        self._bytes_in_flight -= self._in_flight.pop(request_id, 0)
        handler = self._handlers.get(request_id)
        if message[0] == _DATA:
            if handler:
                handler.on_data(message[5:])
        elif message[0] == _END:
            body = message[5:]
            end = {} if body == _SUCCESS else parse_json(body.decode())
            error = broker_error(end["error"], end["status"]) if "error" in end else None
            if "redial_spread_ms" in end:
                self.spread = end["redial_spread_ms"] / 1000
            if request_id == 0:
                self.draining |= error is not None and error.code == "draining"
                self.close(f"the broker closed the connection: {error}")
            elif handler:
                del self._handlers[request_id]
                handler.on_end(error or end)

    def _new_id(self) -> int:
        while True:
            self._last_id = self._last_id % 0xFFFFFFFF + 1
            if self._last_id not in self._handlers:
                return self._last_id

    def _queue(self, message: bytes) -> None:
        if self._ws.state is State.OPEN:  # otherwise the socket is about to close, which fails the request
            self._ws.send_binary(message)

    def _send(self, message: bytes) -> None:
        self._queue(message)
        self.flush()

    def _tell_watchers(self, suspect: bool) -> None:
        for watcher in list(self.watchers):
            watcher(suspect)

    def _check_liveness(self) -> None:
        self._quiet_intervals += 1
        self._spread_age += 1
        if self._quiet_intervals > 2:
            self.close(f"{self.url} does not respond")
            return
        self._pinger = self._loop.call_later(PING_INTERVAL, self._check_liveness)
        if self.watchers and not self._suspect_timer:
            self._suspect_timer = self._loop.call_later(SUSPECT_AFTER, self._tell_watchers, True)
        if self.watchers or self._quiet_intervals == 2 or self._spread_age >= _SPREAD_INTERVALS:
            self._spread_age = 0
            self.ping()


def _explain(url: str, error: OSError) -> FelixError:
    if isinstance(error, ssl.SSLCertVerificationError):
        return certificate_error(url, error)
    hint = f"the broker must be running, and {_USE_HTTP_PORT}"
    if isinstance(error, ssl.SSLError):
        hint = "use http:// if the port has no TLS"
    return client_error("disconnected", "retry", f"cannot connect to {url}: {str(error) or repr(error)}; {hint}")


def certificate_error(url: str, error: ssl.SSLCertVerificationError) -> CertificateError:
    message = (
        f"cannot verify the certificate of {url}: {error.verify_message.rstrip('.')}; set ca_file or FELIX_CA_FILE to "
        "the CA that issued it, and use a host name that it lists"
    )
    return CertificateError(message, code="disconnected", retry="retry")


def _explain_rejection(url: str, response: Response) -> str:
    return f"{url} answered the WebSocket handshake with status {response.status_code}; {_USE_HTTP_PORT}"

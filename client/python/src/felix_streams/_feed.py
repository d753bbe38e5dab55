"""Follows a stream's events across requests and connections, for a subscription or a table."""

import asyncio
from collections.abc import Callable
from typing import Any, Protocol

from ._connection import Connection
from ._encoding import decode_record, parse_json
from ._events import EventParser
from ._query import Query
from ._socket import Socket, request_line
from ._wait import backoff, log
from .errors import FelixError, broker_error, client_error, is_transient

_ROUTINE_ENDS = {"disconnected", "draining", "unauthenticated", "lagged", "recreated", "reset"}
"""Codes and reasons that end a started subscription without a fault of its shards."""
_KNOWN_EVENTS = {"start", "gap", "synced", "reset", "oldest", "end"}

Parsed = tuple[str, Any, str | None]
"""An event's type, its Record or its JSON data, and the position after it. An event to skip has the type ""."""


class Sink(Protocol):
    def on_events(self, events: list[Parsed], size: int, return_credit: Callable[[int], None]) -> None:
        """Receives the events that a chunk of the given size has completed."""

    def on_interrupted(self, handed_over: bool) -> None:
        """Follows the last event of each request."""

    def on_suspect(self, suspect: bool) -> None:
        """Tells a table whether the connection may be dead."""

    def on_end(self, error: FelixError) -> None:
        """Receives the error that no retry can fix."""

    async def drained(self) -> None:
        """Returns when the sink has capacity for another request."""


class Feed:
    def __init__(self, connection: Connection, query: Query, sink: Sink, *, is_table: bool) -> None:
        self.query = query
        self.sink = sink
        self.position = query.after
        """The position after the last complete event."""
        self.starts = 0
        self.last_error: FelixError | None = None
        """The latest failure since the last start. That of a table's shard remains until the table is synced."""
        self._connection = connection
        self._is_table = is_table
        self._task: asyncio.Task[None] | None = None

    @property
    def awaits_shard(self) -> bool:
        """Whether a table's load lacks a shard, as far as the broker has reported."""
        error = self.last_error
        lacks_shard = error is not None and error.code == "shard_unavailable" and error.reason not in _ROUTINE_ENDS
        return self._is_table and lacks_shard

    def start(self) -> None:
        self._task = self._connection.start(self._follow, self.sink.on_end, outlasts_rejections=self._is_table)

    def stop(self) -> None:
        if self._task:
            self._task.cancel()

    async def stopped(self) -> None:
        if self._task:
            await asyncio.wait([self._task])

    async def _follow(self) -> None:
        connection = self._connection
        failures = 0
        renewed = False
        while True:
            await self.sink.drained()
            socket = await connection.socket(paced=self.starts > 0)
            starts = self.starts
            renewals = connection.renewals
            error = await self._receive(socket)
            started = self.starts > starts
            # A request that had started was rejected under the latest token, so no earlier renewal helps it.
            if error and connection.can_renew(error) and (started or not renewed):
                if renewed:
                    await asyncio.sleep(backoff(failures))  # the previous request was forbidden too
                await connection.renew_after(connection.renewals if started else renewals)
                renewed = True
                failures += 1
                continue
            renewed = False
            if error:
                self._handle(socket, error, started)
            if started:
                failures = 0
            if not socket.error:  # a new connection has its own backoff
                await asyncio.sleep(backoff(failures, error.retry_after if error else 0))
            failures += 1

    def _handle(self, socket: Socket, error: FelixError, started: bool) -> None:
        """Raises the error, unless a retry can succeed."""
        if str(error).startswith("unknown query parameter"):
            raise client_error("unsupported", "fatal", f"the broker is too old for this request; upgrade it: {error}")
        retries = is_transient(error)
        if error.code == "not_found":
            # A missing stream is probably a mistake at first. Later, it may be in the middle of a recreation.
            retries = self.starts > 0 and (self._is_table or retries)
        if not retries:
            raise error
        self.last_error = error
        self._connection.observe(socket, error)
        routine = {error.code, error.reason} & _ROUTINE_ENDS if started else error.status is None
        if not routine:
            log.warning("retrying GET %s: %s", self.query.path.partition("?")[0], error)

    async def _receive(self, socket: Socket) -> FelixError | None:
        """Passes the events of one request to the sink, and returns the error that ended it."""
        headers = {} if self.position is None else {"Last-Event-ID": self.position}
        line = request_line(
            {"op": "GET", "path": self.query.path, "credit": self.query.buffer_bytes, "headers": headers}
        )
        try:
            await socket.wait_for_slot()
        except FelixError as error:
            return error
        request = _Request(self, socket)
        request.id = socket.start(line, request)
        socket.flush()
        if self._is_table:
            socket.watchers.add(self.sink.on_suspect)
        try:
            failure = await request.ended
        finally:
            socket.watchers.discard(self.sink.on_suspect)
            socket.cancel(request.id)
        self.sink.on_interrupted(handed_over=failure is not None and failure.reason == "handed_over")
        return failure


class _Request:
    """Handles the response to one request."""

    def __init__(self, feed: Feed, socket: Socket) -> None:
        self.id = 0
        self.ended: asyncio.Future[FelixError | None] = asyncio.get_running_loop().create_future()
        self._feed = feed
        self._socket = socket
        self._parser = EventParser()
        self._failure: FelixError | None = None
        self._consumed = 0

    def on_data(self, chunk: bytes) -> None:
        if self.ended.done():
            return
        feed = self._feed
        events: list[Parsed] = []
        try:
            for kind, data, position in self._parser.push(chunk):
                if kind == "message" and data:
                    events.append((kind, decode_record(parse_json(data)), position))
                elif kind in _KNOWN_EVENTS and data:
                    events.append((kind, self._inspect(kind, parse_json(data)), position))
                else:
                    events.append(("", None, position))
                if position is not None:
                    feed.position = position
        except FelixError as error:
            self.ended.set_result(error)
        finally:
            # The events before an invalid one are delivered, because the position has passed them.
            feed.sink.on_events(events, len(chunk), self._return_credit)

    def on_end(self, end: dict[str, Any] | FelixError) -> None:
        if not self.ended.done():
            self.ended.set_result(end if isinstance(end, FelixError) else self._failure)

    def _inspect(self, kind: str, data: dict[str, Any]) -> dict[str, Any]:
        latest_per_key = self._feed.query.latest_per_key
        if kind == "start":
            if latest_per_key and not data.get("latest_per_key"):
                message = "the broker does not support latest_per_key or tables; upgrade it"
                raise client_error("unsupported", "fatal", message)
            self._feed.starts += 1
            if "unavailable" in data:
                message = f"waiting for unavailable shards: {', '.join(map(str, data['unavailable']))}"
                self._feed.last_error = client_error("shard_unavailable", "retry", message)
            elif not self._feed.awaits_shard:  # brokers before 0.6.0 do not list unavailable shards
                self._feed.last_error = None
        elif kind == "synced":
            self._feed.last_error = None
        elif kind == "gap" and latest_per_key:
            message = "the broker sent a gap instead of a reset, so deletions may have been missed"
            raise client_error("internal", "fatal", message)
        elif kind == "end":
            self._failure = broker_error(data)
        return data

    def _return_credit(self, size: int) -> None:
        self._consumed += size
        if self._consumed >= self._feed.query.buffer_bytes / 2:
            self._socket.add_credit(self.id, self._consumed)
            self._consumed = 0

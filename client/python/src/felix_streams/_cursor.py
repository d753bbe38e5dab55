"""The buffer between a feed and the application's loop over a subscription."""

from collections import deque
from collections.abc import Callable
from dataclasses import dataclass
from typing import Any

from ._connection import Connection
from ._feed import Feed, Parsed
from ._query import Query
from ._wait import Signal
from .errors import FelixError, copy_of
from .records import Event, Gap, Reset, Synced


@dataclass(slots=True)
class _Batch:
    events: list[tuple[Event, str | None]]
    """Each event with the position after it and after any skipped events that follow it."""
    position: str | None
    """The position after the whole batch."""
    size: int
    return_credit: Callable[[int], None]


class Cursor:
    """Hands events to the application in batches, so that a blocking client changes threads once for each batch.

    `take` runs in the application's thread, and everything else in the event loop. `position` follows `take`, so a
    checkpoint never covers an event that is still in the buffer. Credit limits the buffer.
    """

    def __init__(self, connection: Connection, query: Query, *, synced: bool) -> None:
        self.position = query.after
        self._connection = connection
        self._user = connection.user
        self._feed = Feed(connection, query, self, is_table=False)
        self._wants_synced = synced or query.latest_per_key
        self._received = query.after
        self._batches: deque[_Batch] = deque()
        self._current: deque[tuple[Event, str | None]] = deque()
        self._changed = Signal()
        self._opened = False
        self._error: FelixError | None = None
        self._closed = False

    async def open(self) -> None:
        """Returns when the broker has fixed the start position."""
        connection = self._connection
        feed = self._feed
        if not self._opened and not self._closed:
            self._user = connection.user
            feed.start()
            self._opened = True
        try:
            ended = await self._changed.until(
                lambda: feed.starts or self._error or self._closed, connection.settings.timeout
            )
            if not ended:
                raise connection.timeout_error("subscribing", feed.last_error)
            if self._error and not feed.starts:
                raise copy_of(self._error)
        except BaseException:
            await self.close()
            raise

    async def close(self) -> None:
        self._closed = True
        self._discard()
        self._feed.stop()
        await self._feed.stopped()

    def take(self) -> Event | None:
        """Returns the next event of the current batch, or None if the caller must use `fill`."""
        if self._user.error or self._connection.closed:
            return None
        try:
            event, self.position = self._current.popleft()
        except IndexError:
            return None
        return event

    async def fill(self) -> bool:
        """Waits until `take` has an event. Returns False if the subscription is closed."""
        if not self._opened:
            await self.open()
        while True:
            if self._closed or self._connection.closed:
                return False
            if self._user.error:  # the buffered events belong to the previous user
                self._discard()
                raise copy_of(self._user.error)
            if self._current:
                return True
            if self._batches:
                self._advance(self._batches.popleft())
                self._changed.notify()
            elif self._error:
                raise copy_of(self._error)
            else:
                await self._changed.wait()

    def on_events(self, events: list[Parsed], size: int, return_credit: Callable[[int], None]) -> None:
        if self._closed:
            return
        batch = self._batch_for(size, return_credit)
        queued = batch.events
        caught_up = len(self._batches) == 1 and not self._current
        received = self._received
        for kind, data, position in events:
            if position is not None:
                received = position
            event = data if kind == "message" else self._convert(kind, data)
            if event is not None:
                queued.append((event, received))
            elif queued:
                queued[-1] = (queued[-1][0], received)
            elif caught_up:
                self.position = received
        batch.position = self._received = received
        if caught_up and not queued:
            self._advance(self._batches.pop())
        self._changed.notify()

    def on_interrupted(self, handed_over: bool) -> None:
        pass

    def on_suspect(self, suspect: bool) -> None:
        pass

    def on_end(self, error: FelixError) -> None:
        self._error = error
        self._changed.notify()

    async def drained(self) -> None:
        await self._changed.until(lambda: not self._batches)

    def _discard(self) -> None:
        self._batches.clear()
        self._current.clear()
        self._changed.notify()

    def _batch_for(self, size: int, return_credit: Callable[[int], None]) -> _Batch:
        """Returns the batch for a chunk. A batch is a part of the buffer, so that the broker sends meanwhile."""
        last = self._batches[-1] if self._batches else None
        if last is None or last.size >= self._feed.query.buffer_bytes // 4:
            last = _Batch([], self._received, 0, return_credit)
            self._batches.append(last)
        last.size += size
        return last

    def _advance(self, batch: _Batch) -> None:
        batch.return_credit(batch.size)
        if batch.events:
            self._current.extend(batch.events)
        else:
            self.position = batch.position

    def _convert(self, kind: str, data: Any) -> Event | None:
        if kind == "gap":
            return Gap(data["shard"], data["from"], data["to"], data.get("reason"))
        if kind == "synced" and self._wants_synced:
            return Synced()
        if kind == "reset" and self._feed.query.latest_per_key:
            return Reset()
        return None

"""Applies a feed's events to a table's rows, and decides when they become visible."""

import asyncio
from collections.abc import Callable, ItemsView, Iterator, KeysView, Mapping, ValuesView
from types import MappingProxyType
from typing import Any, Literal
from weakref import WeakSet

from ._connection import Connection
from ._encoding import key_text
from ._feed import Feed, Parsed
from ._query import Query
from ._rows import Rows
from ._wait import Signal, log
from .errors import FelixError, client_error, copy_of
from .records import Change, Record

HAND_OVER_GRACE = 2.0
"""A table stays synced for this many seconds while it moves to an emptier broker."""
PARTIAL_AFTER = 2.0
"""How long a table that resumes waits for all shards, before it shows the changes of those that are available."""


class Listener:
    """The changes that one loop over `changes` has yet to receive. It has at most one for each key."""

    def __init__(self) -> None:
        self.changes: dict[str, Change] = {}
        self.synced: bool | None = None
        """The table's state at the previous batch, or None before the first."""

    def add(self, changes: list[Change]) -> None:
        for change in changes:
            earlier = self.changes.pop(change.key, None)
            merged = change if earlier is None else Change(change.key, change.record, earlier.previous)
            if merged.record != merged.previous:
                self.changes[change.key] = merged


class LiveTable:
    def __init__(self, connection: Connection, query: Query, max_bytes: int) -> None:
        self.rows = Rows()
        self.synced = False
        self.loaded = False
        self.error: FelixError | None = None
        self._connection = connection
        self._user = connection.user
        self._feed = Feed(connection, query, self, is_table=True)
        self._max_bytes = max_bytes
        self._phase: Literal["new", "loading", "partial", "synced", "ended"] = "new"
        """Changes are hidden while the phase is loading."""
        self._shards: int | None = None
        self._synced_shards: int | None = None
        """The shard count at the latest `synced`. None during the first load and a rebuild."""
        self._suspect = False
        self._chunks = 0
        self._grace_timer: asyncio.TimerHandle | None = None
        self._partial_timer: asyncio.TimerHandle | None = None
        self._listeners: WeakSet[Listener] = WeakSet()
        self._changed = Signal()

    @property
    def last_error(self) -> FelixError | None:
        if self.synced or self._phase == "ended":
            return None
        return self._connection.last_error or self._feed.last_error

    async def open(self) -> None:
        """Returns when the table is first synced. The timeout applies to each pause of the load."""
        if self._phase == "new":
            self._feed.start()
            self._phase = "loading"
            self._user = self._connection.user
            self._user.on_end.add(self._on_user_end)
        try:
            while not self.loaded:
                if self._phase == "ended":
                    raise copy_of(self.error or client_error("closed", "fatal", "the table is closed"))
                await self._await_progress()
        except BaseException:
            await self.close()
            raise

    async def close(self) -> None:
        self._user.on_end.discard(self._on_user_end)
        self._end(self.error)
        await self._feed.stopped()

    async def next_changes(self, listener: Listener) -> list[Change] | None:
        """Waits for changes of the rows or of `synced`. Returns None if the table is closed."""
        if listener.synced is None:
            await self.open()
            listener.add([Change(key, record, None) for key, record in self.rows.snapshot().items()])
            self._listeners.add(listener)
        else:
            await self._changed.until(
                lambda: listener.changes or listener.synced != self.synced or self._phase == "ended"
            )
        if self._phase == "ended" and not listener.changes:
            if self.error:
                raise copy_of(self.error)
            return None
        changes, listener.changes = listener.changes, {}
        listener.synced = self.synced
        return list(changes.values())

    def on_events(self, events: list[Parsed], size: int, return_credit: Callable[[int], None]) -> None:
        for kind, data, _ in events:
            if self._phase == "ended":
                return
            self._apply(kind, data)
        # While a shard is unavailable, the changes of the others bring the load no closer to its end.
        if not self._feed.awaits_shard and any(kind == "message" for kind, _, _ in events):
            self._chunks += 1
        return_credit(size)
        self._publish()

    def on_interrupted(self, handed_over: bool) -> None:
        was_synced = self._phase == "synced"
        if was_synced:
            self._begin_load()
        self._suspect = False
        if not handed_over:
            self._end_grace()
        elif was_synced:
            self._grace_timer = asyncio.get_running_loop().call_later(HAND_OVER_GRACE, self._on_grace_timeout)
        self._publish()

    def on_suspect(self, suspect: bool) -> None:
        self._suspect = suspect
        self._publish()

    def on_end(self, error: FelixError) -> None:
        if self._phase == "ended":
            return
        if error.code == "closed":
            self._end(None)
            return
        if self.loaded:
            log.error("a table has ended, and its values no longer change: %s", error)
        self._end(error)

    async def drained(self) -> None:
        pass

    async def _await_progress(self) -> None:
        chunks = self._chunks
        progressed = await self._changed.until(
            lambda: self.loaded or self._phase == "ended" or self._chunks > chunks, self._connection.settings.timeout
        )
        if not progressed:
            raise self._connection.timeout_error("loading the table", self._feed.last_error)

    def _apply(self, kind: str, data: Any) -> None:
        if kind == "message":
            self.rows.stage(data)
            if self.rows.bytes > self._max_bytes:
                self.rows.abandon()
                message = f"the table exceeds {self._max_bytes} bytes; select fewer keys or raise max_bytes"
                self.on_end(client_error("table_full", "fatal", message))
        elif kind == "start":
            self._shards = data.get("shards")
            self._expect_load()
        elif kind == "reset":
            self._synced_shards = None
            self._expect_load()
            self._end_grace()
            self.rows.stage_clear()
        elif kind == "oldest":
            self.rows.stage_removal(data["shard"], data["offset"])
        elif kind == "synced":
            self._end_grace()
            self._stop_partial_timer()
            self._synced_shards = self._shards
            self._phase = "synced"

    def _expect_load(self) -> None:
        """Prepares for a load, whose records stay hidden until `synced`.

        Among them can be a key's value from before shards were added, which a later record replaces or deletes.

        An unavailable shard delays `synced` for as long as its outage lasts, and must not freeze the keys of the other
        shards. If the table was synced with the same shards, no key has changed its shard, so a load that takes too
        long becomes visible.
        """
        resumes_same_shards = self._synced_shards is not None and self._synced_shards == self._shards
        if not resumes_same_shards:
            self._stop_partial_timer()
            self._begin_load()
        elif self._phase == "loading" and not self._partial_timer:
            self._partial_timer = asyncio.get_running_loop().call_later(PARTIAL_AFTER, self._on_partial_timeout)

    def _begin_load(self) -> None:
        """Hides further changes. It first publishes the earlier ones, so that they do not wait for the load."""
        if self._phase != "loading":
            self._publish()
            self._phase = "loading"

    def _on_partial_timeout(self) -> None:
        self._phase = "partial"
        self._publish()

    def _on_grace_timeout(self) -> None:
        self._end_grace()
        self._publish()

    def _end_grace(self) -> None:
        if self._grace_timer:
            self._grace_timer.cancel()
            self._grace_timer = None

    def _stop_partial_timer(self) -> None:
        if self._partial_timer:
            self._partial_timer.cancel()
            self._partial_timer = None

    def _on_user_end(self, error: FelixError) -> None:
        """Also applies to a table that has failed, because it still has the previous user's values."""
        self._end(error)
        self.rows.stage_clear()
        self._publish()

    def _end(self, error: FelixError | None) -> None:
        if self._phase == "loading":
            self.rows.abandon()
        self._end_grace()
        self._stop_partial_timer()
        self._phase = "ended"
        self.error = error
        self._feed.stop()
        self._publish()

    def _publish(self) -> None:
        changes = [] if self._phase == "loading" else self.rows.commit()
        is_live = self._phase == "synced" and not self._suspect
        self.synced = is_live or self._grace_timer is not None
        self.loaded |= self.synced
        for listener in self._listeners:
            listener.add(changes)
        self._changed.notify()


class TableView(Mapping[str, Record]):
    """The part of a table that never waits. Each iteration sees the table at one moment."""

    def __init__(self, table: LiveTable) -> None:
        self._table = table

    @property
    def synced(self) -> bool:
        """Whether the table has the current values. It is False while loading, disconnected, rebuilding or ended."""
        return self._table.synced

    @property
    def error(self) -> FelixError | None:
        """The permanent error that ended the table. Its last values remain, unless the user has changed or left."""
        return self._table.error

    @property
    def last_error(self) -> FelixError | None:
        """The latest failure that the table is retrying."""
        return self._table.last_error

    def snapshot(self) -> Mapping[str, Record]:
        """Returns the table at this moment. Later changes do not affect the result."""
        return MappingProxyType(self._rows().snapshot())

    def keys(self) -> KeysView[str]:
        return self.snapshot().keys()

    def values(self) -> ValuesView[Record]:
        return self.snapshot().values()

    def items(self) -> ItemsView[str, Record]:
        return self.snapshot().items()

    def __getitem__(self, key: str | bytes) -> Record:
        record = self._rows().get(key_text(key) if isinstance(key, bytes) else key)
        if record is None:
            raise KeyError(key)
        return record

    def __iter__(self) -> Iterator[str]:
        return iter(self.snapshot())

    def __len__(self) -> int:
        return self._rows().count()

    def __repr__(self) -> str:
        return f"<{type(self).__name__} with {self._table.rows.count()} keys, synced={self.synced}>"

    def _rows(self) -> Rows:
        if not self._table.loaded:  # it would look empty
            raise RuntimeError("the table has not loaded; use 'async with stream.table() as table' or await it")
        return self._table.rows

"""The content of a table. Changes are staged, and become visible together."""

import threading

from .records import Change, Record

_ROW_BYTES = 512
"""The approximate memory of a row without its key, headers and payload."""


def _size_of(record: Record | None) -> int:
    if record is None:
        return 0
    headers = sum(len(name) + len(value) for name, value in record.headers) if record.headers else 0
    return _ROW_BYTES + len(record.key or "") + headers + len(record.payload)


class Rows:
    """The event loop changes the rows. Any thread may call `get`, `count` and `snapshot`."""

    def __init__(self) -> None:
        self.bytes = 0
        """The size that the rows will have after the next commit."""
        self._visible: dict[str, Record] = {}
        self._shared = False
        """Whether a snapshot refers to _visible, so that a commit must copy it."""
        self._lock = threading.Lock()
        self._staged: dict[str, Record | None] = {}
        """None deletes a visible key."""

    def get(self, key: str) -> Record | None:
        with self._lock:
            return self._visible.get(key)

    def count(self) -> int:
        with self._lock:
            return len(self._visible)

    def snapshot(self) -> dict[str, Record]:
        """Returns the visible rows, which never change afterwards."""
        with self._lock:
            self._shared = True
            return self._visible

    def stage(self, record: Record) -> None:
        """Stages a record or a tombstone. A record without a key is not a row."""
        if record.key is not None:
            self._stage(record.key, None if record.tombstone else record)

    def stage_clear(self) -> None:
        self._staged = dict.fromkeys(self._visible)
        self.bytes = 0

    def stage_removal(self, shard: int, oldest: int) -> None:
        """Stages the deletion of the keys whose record is below a shard's oldest offset."""
        for key, record in (self._visible | self._staged).items():
            if record and record.shard == shard and record.offset < oldest:
                self._stage(key, None)

    def abandon(self) -> None:
        """Drops the staged changes of a table that has ended."""
        self._staged = {}

    def commit(self) -> list[Change]:
        """Makes the staged changes visible, and returns those that differ from the visible rows."""
        staged, self._staged = self._staged, {}
        previous = self._visible.get
        changes = [Change(key, record, previous(key)) for key, record in staged.items() if record != previous(key)]
        if not changes:
            return changes
        with self._lock:
            if self._shared:
                self._visible = self._visible.copy()
                self._shared = False
            for change in changes:
                if change.record is None:
                    del self._visible[change.key]
                else:
                    self._visible[change.key] = change.record
        return changes

    def _stage(self, key: str, row: Record | None) -> None:
        self.bytes += _size_of(row) - _size_of(self._staged.get(key, self._visible.get(key)))
        if row or key in self._visible:
            self._staged[key] = row
        else:
            self._staged.pop(key, None)

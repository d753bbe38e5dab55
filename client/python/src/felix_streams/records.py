"""The values that streams deliver and return."""

import json
from dataclasses import dataclass
from datetime import datetime
from typing import Any, TypeAlias

Data: TypeAlias = str | bytes | bytearray | memoryview
"""Text, which is sent as UTF-8, or binary data."""


@dataclass(frozen=True, slots=True)
class Record:
    """A record of a stream."""

    key: str | None
    """The key as text. Bytes that are not UTF-8 appear as surrogate escapes, as they do in file names."""
    payload: bytes
    headers: tuple[tuple[str, bytes], ...]
    tombstone: bool
    """Whether the record deletes its key. The payload is then empty."""
    shard: int
    offset: int
    time: datetime | None
    """When the broker appended the record."""

    @property
    def key_bytes(self) -> bytes | None:
        """The exact bytes of the key."""
        return None if self.key is None else self.key.encode(errors="surrogateescape")

    def text(self) -> str:
        """Decodes the payload as UTF-8."""
        return self.payload.decode()

    def json(self) -> Any:
        """Parses the payload as JSON."""
        return json.loads(self.payload)


@dataclass(frozen=True, slots=True)
class Gap:
    """The shard's records from `from_offset` up to but excluding `to_offset` are lost.

    With a key filter, none of them may have matched.
    """

    shard: int
    from_offset: int
    to_offset: int
    reason: str | None
    """recreated, restored or truncated if the log itself changed. purged if tombstones may have expired."""


@dataclass(frozen=True, slots=True)
class Synced:
    """The history of all shards has been delivered. It follows the start and each reconnection."""


@dataclass(frozen=True, slots=True)
class Reset:
    """Discard all keys, because deletions may have been missed. The current values follow, and then Synced."""


Event: TypeAlias = Record | Gap | Synced | Reset


@dataclass(frozen=True, slots=True)
class Receipt:
    """The position of a committed record."""

    shard: int
    offset: int
    duplicate: bool
    """Whether an earlier attempt or publish had stored this message ID. `offset` is then the original's."""


@dataclass(frozen=True, slots=True)
class Change:
    """A difference in a table."""

    key: str
    record: Record | None
    """None if the key was deleted."""
    previous: Record | None
    """None if the key is new."""

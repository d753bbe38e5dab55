"""A record on its way to a stream, and the requests that carry it."""

import asyncio
import itertools
import os
import secrets
import time
from collections.abc import Generator, Iterable, Mapping
from dataclasses import dataclass
from typing import TYPE_CHECKING, Any, TypeAlias

from ._encoding import json_string, parse_json, percent_encode, to_bytes
from ._socket import check_line
from .errors import FelixError, client_error, copy_of
from .records import Data, Receipt

if TYPE_CHECKING:
    from ._keyqueue import KeyQueue

Headers: TypeAlias = Mapping[str, Data] | Iterable[tuple[str, Data]]

_ENTRY_BYTES = 512
"""The approximate memory of a pending publish without its record."""
_MAX_MESSAGE_BYTES = 4 << 20
_MAX_ID_BYTES = 255


class _MessageIds:
    """Generates unique IDs in any thread. A forked process needs its own, or its records would count as duplicates."""

    def __init__(self) -> None:
        self._restart()
        if hasattr(os, "register_at_fork"):
            os.register_at_fork(after_in_child=self._restart)

    def _restart(self) -> None:
        self._prefix = secrets.token_urlsafe(12)
        self._numbers = itertools.count()

    def next(self) -> str:
        return f"{self._prefix}{next(self._numbers):x}"


new_message_id = _MessageIds().next


@dataclass(slots=True)
class Failures:
    """Counts the publishes that have failed in one way, for flush."""

    first: FelixError
    failed: int = 0
    observed: int = 0
    """The number of them whose error the application has received."""


class Entry:
    """A publish. Its constructor validates and encodes the arguments, and may run in any thread."""

    __slots__ = (
        "awaited",
        "created",
        "failures",
        "headers",
        "id",
        "in_flight",
        "keyed",
        "path",
        "payload",
        "pinned",
        "possibly_applied",
        "queue",
        "renewals",
        "result",
        "size",
        "stream",
        "tombstone",
        "waiters",
    )

    def __init__(
        self,
        stream: str,
        payload: Data,
        key: Data | None,
        headers: Headers | None,
        message_id: str | None,
    ) -> None:
        self.stream = stream
        self.keyed = key is not None
        self.path = f"{stream}/records?" if key is None else f"{stream}/records?key={percent_encode(key, 'key')}"
        self.tombstone = False
        self.payload = to_bytes(payload, "payload")
        self.headers = "" if headers is None else _encode_headers(headers)
        self.id = message_id
        attributes = len(self.path) + len(self.headers)
        check_line(attributes)
        self.size = _ENTRY_BYTES + attributes + len(self.payload)
        if self.size > _MAX_MESSAGE_BYTES:
            error = client_error("invalid_request", "fatal", "the record exceeds the 4 MiB of a WebSocket message")
            error.reason = "too_large"
            raise error
        self.created = time.monotonic()
        self.queue: KeyQueue | None = None
        self.renewals: int | None = None
        """Connection.renewals at the start, or None once the publish has used its retry after `forbidden`."""
        self.in_flight = False
        self.possibly_applied = False
        self.pinned: int | None = None
        """The shard count of an attempt that may be stored. Retries repeat it, so that the same shard sees them."""
        self.result: Receipt | FelixError | None = None
        self.waiters: list[asyncio.Future[None]] | None = None
        self.awaited = False
        """Whether a call of publish receives the result, so that flush need not report it."""
        self.failures: Failures | None = None

    async def wait(self) -> Receipt:
        await self.finished()
        return self.outcome()

    async def finished(self) -> None:
        while self.result is None:
            waiter = asyncio.get_running_loop().create_future()
            self.waiters = [*(other for other in self.waiters or () if not other.done()), waiter]
            await waiter

    def outcome(self) -> Receipt:
        """Returns the receipt of a finished publish, or raises its error."""
        assert self.result is not None
        if isinstance(self.result, FelixError):
            if self.failures:
                self.failures.observed += 1
                self.failures = None
            raise copy_of(self.result)
        return self.result


class AsyncPendingPublish:
    """A record that `send` has queued. Await it for its Receipt. Cancelling that wait does not withdraw the record."""

    __slots__ = ("_entry",)

    def __init__(self, entry: Entry) -> None:
        self._entry = entry

    def __await__(self) -> Generator[Any, None, Receipt]:
        return self._entry.wait().__await__()

    def done(self) -> bool:
        """Reports whether the publish has succeeded or failed."""
        return self._entry.result is not None


def check_message_id(message_id: str) -> None:
    if not isinstance(message_id, str):
        raise TypeError(f"id must be a str, not {type(message_id).__name__}")
    if not 0 < len(message_id.encode()) <= _MAX_ID_BYTES:
        raise ValueError(f"id must have 1 to {_MAX_ID_BYTES} bytes")


def _encode_headers(headers: Headers) -> str:
    encoded = []
    for pair in headers.items() if isinstance(headers, Mapping) else headers:
        if not isinstance(pair, tuple | list) or len(pair) != 2:
            raise TypeError("headers must be a mapping or a list of (name, value) pairs")
        encoded.append(f"{percent_encode(pair[0], 'a header name')}={percent_encode(pair[1], 'a header value')}")
    return ",".join(encoded)


def can_share_batch(first: Entry, entry: Entry) -> bool:
    if first.tombstone or entry.tombstone:
        return False
    return first.pinned == entry.pinned and (first.id is None) == (entry.id is None)


def encode_request(entries: list[Entry], shards: int | None, after: int | None) -> tuple[str, bytes]:
    """Returns the JSON fields and the body of a publish. Paths and headers are percent-encoded, so need no escapes."""
    first = entries[0]
    line = '"op":"POST"' if after is None else f'"op":"POST","after":{after}'
    path = first.path if shards is None else f"{first.path}&shards={shards}"
    if len(entries) > 1:
        parts = []
        for entry in entries:
            message_id = "null" if entry.id is None else json_string(entry.id)
            parts.append(f'{{"size":{len(entry.payload)},"id":{message_id},"headers":"{entry.headers}"}}\n'.encode())
            parts.append(entry.payload)
        return f'{line},"path":"{path}&format=batch"', b"".join(parts)

    # Every broker accepts the form for a single record.
    headers = []
    if first.id is not None:
        quoted = f'"{first.id}"'  # the broker removes one pair of quotes, so these preserve any that the ID has
        headers.append(f'"Idempotency-Key":{json_string(quoted)}')
    if first.headers:
        headers.append(f'"Felix-Headers":"{first.headers}"')
    if first.tombstone:
        path += "&tombstone=true"
    return f'{line},"path":"{path}","headers":{{{",".join(headers)}}}', first.payload


def decode_receipts(body: bytes, count: int) -> list[Receipt]:
    whole = parse_json(body.decode())
    records = whole.get("records", (whole,))
    if len(records) != count:
        raise ValueError(f"{len(records)} receipts for {count} records")
    return [Receipt(record["shard"], record["offset"], record.get("duplicate", False)) for record in records]

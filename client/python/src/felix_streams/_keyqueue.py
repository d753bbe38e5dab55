"""Publishes the records of one key in order.

Each batch names the previous one in `after`, so the broker starts it only when that one is committed. After a failure,
the queue starts again at its oldest record, and message IDs remove the duplicates.
"""

import asyncio
import time
from collections import deque
from collections.abc import Coroutine
from typing import TYPE_CHECKING, Any

from ._publish import Entry, can_share_batch, decode_receipts, encode_request
from ._socket import Socket
from ._wait import backoff, log
from .errors import FelixError, client_error, is_retryable

if TYPE_CHECKING:
    from ._publisher import Publisher

_MAX_BATCH_RECORDS = 1024
_MAX_BATCH_BYTES = 512 << 10
"""Counts each record's memory, which is more than its encoding. A larger record is sent alone."""
_MAX_BATCHES_IN_FLIGHT = 8


class _Batch:
    __slots__ = ("body", "entries", "error", "queue", "request_id", "sent_at", "shards", "socket")

    def __init__(self, queue: "KeyQueue", socket: Socket, entries: list[Entry], shards: int | None) -> None:
        self.queue = queue
        self.socket = socket
        self.entries = entries
        self.shards = shards
        self.sent_at = time.monotonic()
        self.request_id = 0
        self.body = b""
        self.error: FelixError | None = None

    def on_data(self, chunk: bytes) -> None:
        self.body += chunk

    def on_end(self, end: dict[str, Any] | FelixError) -> None:
        self.queue.on_end(self, end if isinstance(end, FelixError) else None)


class KeyQueue:
    """Exists only while its key has pending publishes. The publisher calls `send` when the socket has capacity."""

    __slots__ = (
        "_batches",
        "_failures",
        "_max_records",
        "_pause",
        "_publisher",
        "_unsent",
        "last_error",
        "path",
        "pending",
    )

    def __init__(self, publisher: "Publisher", path: str) -> None:
        self.path = path
        self.pending = 0
        self.last_error: FelixError | None = None
        self._publisher = publisher
        self._unsent: deque[Entry] = deque()
        """Oldest first. Entries that have been withdrawn are removed when they reach the front, or by `expire`."""
        self._batches: list[_Batch] = []
        """The unacknowledged batches, oldest first. All use one socket."""
        self._max_records = _MAX_BATCH_RECORDS
        """Halves after a rejected batch, which isolates a bad record, and doubles after a success."""
        self._failures = 0
        self._pause: asyncio.Task[None] | None = None

    def add(self, entry: Entry) -> None:
        entry.queue = self
        self.pending += 1
        self._unsent.append(entry)

    def entries(self) -> list[Entry]:
        """Returns the pending publishes, oldest first."""
        sent = [entry for batch in self._batches for entry in batch.entries]
        return [entry for entry in (*sent, *self._unsent) if entry.result is None]

    def discard(self) -> None:
        """Ends a queue that has no pending publishes."""
        if self._pause:
            self._pause.cancel()
        for batch in self._batches:
            batch.socket.forget(batch.request_id)
        self._batches.clear()
        self._unsent.clear()

    def next_entry(self, socket: Socket) -> Entry | None:
        """Returns the first record of the next batch, or None if the queue cannot send now."""
        unsent = self._unsent
        while unsent and unsent[0].result is not None:
            unsent.popleft()
        if not unsent or self._pause:
            return None
        batches = self._batches
        if batches:
            healthy = self._failures == 0 and not any(batch.error for batch in batches)
            # `after` cannot refer to another connection.
            can_follow = batches[0].socket is socket and socket.can_pipeline
            if not healthy or not can_follow or len(batches) >= _MAX_BATCHES_IN_FLIGHT:
                return None
        return unsent[0]

    def send(self, socket: Socket, shards: int | None) -> bool:
        """Sends the batch that starts with `next_entry`, and reports whether records remain."""
        unsent = self._unsent
        first = unsent.popleft()
        first.in_flight = True
        entries = [first]
        size = first.size
        max_records = self._max_records if "batch" in socket.features else 1
        while unsent and len(entries) < max_records:
            entry = unsent[0]
            if entry.result is None:
                size += entry.size
                if size > _MAX_BATCH_BYTES or not can_share_batch(first, entry):
                    break
                entry.in_flight = True
                entries.append(entry)
            unsent.popleft()

        line, body = encode_request(entries, shards, self._batches[-1].request_id if self._batches else None)
        batch = _Batch(self, socket, entries, shards)
        self._batches.append(batch)
        batch.request_id = socket.start(line, batch, body)
        return bool(unsent)

    def on_end(self, batch: _Batch, error: FelixError | None) -> None:
        batch.error = error or self._acknowledge(batch)
        if self._batches and self._batches[0].error:
            self._recover(self._batches[0], self._batches[0].error)
        if self._unsent:
            self._publisher.wake(self)

    def expire(self, cutoff: float) -> None:
        """Fails the publishes that began before the cutoff, and retries a batch that has had no response since."""
        for entry in self.entries():
            if entry.created <= cutoff:
                operation = f"publishing to {entry.stream.removeprefix('/v1/streams/')}"
                self._publisher.settle(entry, self._publisher.connection.timeout_error(operation, self.last_error))
        # Without a connection, nothing else removes them.
        self._unsent = deque(entry for entry in self._unsent if entry.result is None)
        if self._batches and self._batches[0].sent_at <= cutoff:
            self.on_end(self._batches[0], client_error("timeout", "outcome_unknown", "no response"))

    def _acknowledge(self, batch: _Batch) -> FelixError | None:
        try:
            receipts = decode_receipts(batch.body, len(batch.entries))
        except (ValueError, LookupError, TypeError, AttributeError) as error:
            return client_error("internal", "outcome_unknown", f"invalid response to a publish: {error!r}")
        self._batches.remove(batch)
        self._max_records = min(2 * self._max_records, _MAX_BATCH_RECORDS)
        self._failures = 0
        settle = self._publisher.settle
        for entry, receipt in zip(batch.entries, receipts, strict=True):
            settle(entry, receipt)
        return None

    def _recall(self, cause: FelixError) -> None:
        """Returns the records in flight to the queue, except those that may be stored and have no ID."""
        batches, self._batches = self._batches, []
        recalled = []
        unrepeatable = []
        started = True
        for batch in batches:
            error = batch.error or cause
            unknown: bool = started and error.outcome_unknown
            # The broker does not start the successor of a batch that it has failed or never received.
            started = unknown and error.status is None
            batch.socket.forget(batch.request_id)
            for entry in batch.entries:
                entry.in_flight = False
                recalled.append(entry)
                if unknown:
                    entry.possibly_applied = True
                    entry.pinned = batch.shards
                    if entry.id is None:
                        unrepeatable.append((entry, error))
        self._unsent.extendleft(reversed(recalled))
        for entry, error in unrepeatable:
            self._publisher.settle(entry, error)

    def _recover(self, batch: _Batch, error: FelixError) -> None:
        """Handles the failure of the oldest batch."""
        connection = self._publisher.connection
        self.last_error = error
        self._recall(error)
        connection.observe(batch.socket, error)
        split = len(batch.entries) > 1 and _is_partial(error)
        if split:
            self._max_records = len(batch.entries) // 2
        if is_retryable(error):
            log.debug("retrying %s: %s", self.path, error)
            self._failures += 1
            if not batch.socket.error:  # a new connection has its own backoff
                self._pause_for(asyncio.sleep(backoff(self._failures - 1, error.retry_after)))
            return

        self._failures = 1  # stops pipelining without lengthening the backoff
        renewals = None
        for entry in [] if split else batch.entries:
            if entry.renewals is not None and connection.can_renew(error):
                renewals, entry.renewals = entry.renewals, None
            else:
                self._publisher.settle(entry, error)
        if renewals is not None:
            self._pause_for(connection.renew_after(renewals))

    def _pause_for(self, wait: Coroutine[Any, Any, None]) -> None:
        def resume(_: object) -> None:
            self._pause = None
            if self.pending:
                self._publisher.wake(self)

        if not self.pending:
            wait.close()
            return
        self._pause = self._publisher.connection.tasks.spawn(wait)
        self._pause.add_done_callback(resume)


def _is_partial(error: FelixError) -> bool:
    """Reports whether an error can be due to one record or to the batch's size, so that a part may succeed."""
    return error.code in ("invalid_request", "limit_exceeded", "overloaded") and error.reason != "message_id"

"""Passes each publish to the queue of its stream and key, and limits the memory and the time of all publishes.

Queues take turns at the socket's free slots. A batch is formed only when it can be sent, so it grows while it waits,
and its shard count is fresh. Neither a record nor a queue needs a task or a timer.
"""

import asyncio
import time
from collections import OrderedDict

from ._connection import Connection
from ._encoding import parse_json
from ._keyqueue import KeyQueue
from ._publish import Entry, Failures
from ._shards import ShardCounts
from ._wait import Signal, log
from .errors import FelixError, client_error, copy_of
from .records import Receipt

_SWEEPS_PER_TIMEOUT = 30
_YIELD_INTERVAL = 0.01


class Publisher:
    def __init__(self, connection: Connection, max_pending_bytes: int) -> None:
        self.connection = connection
        self.pending_bytes = 0
        self._max_pending_bytes = max_pending_bytes
        self._queues: dict[str, KeyQueue] = {}
        self._ready: OrderedDict[KeyQueue, None] = OrderedDict()
        self._shard_counts = ShardCounts()
        self._awaiting_count: dict[str, dict[KeyQueue, None]] = {}
        self._pump_scheduled = False
        self._connecting: asyncio.Task[None] | None = None
        self._sweeper: asyncio.TimerHandle | None = None
        self._admission = asyncio.Lock()
        self._awaiting_admission = 0
        self._yielded_at = 0.0
        self._aborts = 0
        self._abort_error: FelixError | None = None
        self._freed = Signal()
        self._failures: dict[tuple[str, bool], Failures] = {}
        """The failures since the last flush, by code and by whether their outcome is unknown."""
        connection.on_abort = self._abort
        connection.on_capacity = self._schedule

    def must_wait(self, size: int) -> bool:
        """Reports whether a record must use `admit` instead of `add`."""
        return self._awaiting_admission > 0 or not self._fits(size)

    async def admit(self, entry: Entry) -> None:
        """Adds a record when it fits. Callers proceed in order, and pending publishes end within the timeout."""
        aborts = self._aborts
        self._awaiting_admission += 1
        try:
            async with self._admission:
                while not self._fits(entry.size):
                    await self._freed.wait()
        finally:
            self._awaiting_admission -= 1
        if self._abort_error and self._aborts != aborts:
            raise copy_of(self._abort_error)
        if time.monotonic() - entry.created >= self.connection.settings.timeout:
            raise self.connection.timeout_error("waiting for earlier publishes (max_pending_bytes)", None)
        self.add(entry)

    def add(self, entry: Entry) -> None:
        loop = self.connection.check_usable()
        queue = self._queues.get(entry.path)
        if queue is None:
            queue = self._queues[entry.path] = KeyQueue(self, entry.path)
        entry.renewals = self.connection.renewals
        self.pending_bytes += entry.size
        queue.add(entry)
        if queue not in self._ready:
            self.wake(queue)
        if self._sweeper is None:
            self._sweeper = loop.call_later(self.connection.settings.timeout / _SWEEPS_PER_TIMEOUT, self._sweep)

    async def send(self, entry: Entry) -> None:
        """Adds a record. It yields now and then, because a caller that awaits nothing else would stop all I/O."""
        if self.must_wait(entry.size):
            await self.admit(entry)
        else:
            self.add(entry)
        if entry.created - self._yielded_at > _YIELD_INTERVAL:
            self._yielded_at = entry.created
            await asyncio.sleep(0)

    def add_or_fail(self, entry: Entry) -> None:
        """Adds a record from another thread, which may be racing with the client's close."""
        if self.connection.closed:
            log.warning("a record was sent while the client was closing, and is not published")
            entry.result = self.connection.closed
        else:
            self.add(entry)

    def wake(self, queue: KeyQueue) -> None:
        """Gives a queue a turn to send."""
        self._ready[queue] = None
        self._schedule()

    def settle(self, entry: Entry, result: Receipt | FelixError) -> None:
        """Ends a publish. Only the first call counts."""
        queue = entry.queue
        if queue is None:
            return
        entry.queue = None
        entry.payload = b""
        entry.result = self._note_failure(entry, result) if isinstance(result, FelixError) else result
        for waiter in entry.waiters or ():
            if not waiter.done():
                waiter.set_result(None)
        self.pending_bytes -= entry.size
        if self._awaiting_admission:
            self._freed.notify()
        queue.pending -= 1
        if queue.pending == 0:
            queue.discard()
            del self._queues[queue.path]
            self._ready.pop(queue, None)

    async def publish(self, entry: Entry) -> Receipt:
        """Adds a record and waits for its commit. A cancelled publish is not sent or retried any more."""
        entry.awaited = True
        if self.must_wait(entry.size):
            await self.admit(entry)
        else:
            self.add(entry)
        try:
            return await entry.wait()
        except asyncio.CancelledError:
            self.settle(entry, client_error("aborted", "fatal", "the publish was cancelled"))
            raise

    async def flush(self) -> None:
        """Waits for the publishes that are pending now, and raises a failure that no caller has received."""
        pending = [entry for queue in self._queues.values() for entry in queue.entries()]
        for entry in reversed(pending):  # the last usually ends last, so that one wait suffices
            await entry.finished()
        unreported = [kind for kind in self._failures.values() if kind.failed > kind.observed]
        self._failures = {}
        if unreported:
            count = sum(kind.failed - kind.observed for kind in unreported)
            # The error's class must not claim that nothing was stored if one record may be.
            error = next((kind.first for kind in unreported if kind.first.outcome_unknown), unreported[0].first)
            raise copy_of(error, f" (one of {count} failed publishes)" if count > 1 else "")

    def _fits(self, size: int) -> bool:
        return self.pending_bytes == 0 or self.pending_bytes + size <= self._max_pending_bytes

    def _note_failure(self, entry: Entry, error: FelixError) -> FelixError:
        """Returns the error to report, which accounts for earlier attempts."""
        if (entry.in_flight or entry.possibly_applied) and not error.outcome_unknown:
            error = copy_of(error, "; the record may be stored")
            error.retry = "outcome_unknown"
        if entry.awaited:
            return error
        kind = (error.code, error.outcome_unknown)
        if kind not in self._failures:
            log.warning("a record that was queued with send has failed: %s", error)
            self._failures[kind] = Failures(error)
        entry.failures = self._failures[kind]
        entry.failures.failed += 1
        return error

    def _abort(self, error: FelixError) -> None:
        self._aborts += 1
        self._abort_error = error
        for queue in list(self._queues.values()):
            for entry in queue.entries():
                self.settle(entry, error)
        self._stop_if_idle()

    def _stop_if_idle(self) -> None:
        if self._queues:
            return
        if self._sweeper:
            self._sweeper.cancel()
            self._sweeper = None
        if self._connecting:
            self._connecting.cancel()

    def _sweep(self) -> None:
        timeout = self.connection.settings.timeout
        self._sweeper = asyncio.get_running_loop().call_later(timeout / _SWEEPS_PER_TIMEOUT, self._sweep)
        cutoff = time.monotonic() - timeout
        for queue in list(self._queues.values()):
            queue.expire(cutoff)
        self._stop_if_idle()

    def _schedule(self) -> None:
        if self._ready and not self._pump_scheduled:
            self._pump_scheduled = True
            asyncio.get_running_loop().call_soon(self._pump)

    def _pump(self) -> None:
        self._pump_scheduled = False
        socket = self.connection.current
        if socket is None:
            self._connect()
            return
        now = time.monotonic()
        ready = self._ready
        while ready and socket.can_publish:
            queue, _ = ready.popitem(last=False)
            first = queue.next_entry(socket)
            if first is None:
                continue  # the end of a batch or a pause wakes the queue
            shards = first.pinned
            if shards is None and first.keyed and first.id is not None:
                shards = self._shard_counts.get(first.stream, now)
                if shards is None:
                    self._await_count(first.stream, queue)
                    continue
            remaining = queue.send(socket, shards)
            if remaining:
                ready[queue] = None
        socket.flush()

    def _connect(self) -> None:
        async def connect() -> None:
            await self.connection.socket()

        def resume(_: object) -> None:
            self._connecting = None
            self._schedule()

        if self._ready and not self._connecting:
            self._connecting = self.connection.tasks.spawn(connect())
            self._connecting.add_done_callback(resume)

    def _await_count(self, stream: str, queue: KeyQueue) -> None:
        if stream not in self._awaiting_count:
            self._awaiting_count[stream] = {}
            self.connection.tasks.spawn(self._look_up_count(stream))
        self._awaiting_count[stream][queue] = None

    async def _look_up_count(self, stream: str) -> None:
        began = time.monotonic()
        failure = None
        try:
            count = parse_json((await self.connection.get(f"{stream}/shards")).decode())
            self._shard_counts.report(stream, int(count["shards"]), count.get("incarnation"), time.monotonic())
        except FelixError as error:
            failure = error
        except (ValueError, LookupError, TypeError) as error:
            failure = client_error("internal", "fatal", f"invalid response to GET {stream}/shards: {error!r}")
        # The queues keep their turns, ahead of those that have become ready since.
        for queue in reversed(self._awaiting_count.pop(stream)):
            if failure:
                self._fail_unsent(queue, failure, began)
            if queue.pending:
                self.wake(queue)
                self._ready.move_to_end(queue, last=False)
        self._pump()  # in a busy event loop, the count could be too old by the next turn

    def _fail_unsent(self, queue: KeyQueue, error: FelixError, before: float) -> None:
        """Fails the records that a failed lookup was for. The lookup is shared, so its time can end before theirs."""
        queue.last_error = error
        for entry in [] if error.code == "timeout" else queue.entries():
            if not entry.in_flight and entry.created <= before:
                self.settle(entry, error)

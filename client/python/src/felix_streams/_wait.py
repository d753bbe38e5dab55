"""Waiting, backoff and the ownership of tasks."""

import asyncio
import logging
import random
from collections.abc import Callable, Coroutine
from typing import Any, TypeVar

T = TypeVar("T")

log = logging.getLogger("felix_streams")


def backoff(failures: int, at_least: float = 0) -> float:
    """Returns the seconds to wait after consecutive failures. Jitter spreads the clients of a failed broker."""
    return at_least + min(10, 0.25 * 2.0 ** min(failures, 6)) * random.uniform(0.25, 1)


class Signal:
    """A condition variable without a lock. A cancelled waiter leaves nothing behind."""

    __slots__ = ("_waiters",)

    def __init__(self) -> None:
        self._waiters: list[asyncio.Future[None]] = []

    def notify(self) -> None:
        for waiter in self._waiters:
            if not waiter.done():
                waiter.set_result(None)

    async def wait(self) -> None:
        waiter = asyncio.get_running_loop().create_future()
        self._waiters.append(waiter)
        try:
            await waiter
        finally:
            self._waiters.remove(waiter)

    async def until(self, condition: Callable[[], object], seconds: float | None = None) -> bool:
        """Waits for the condition, and reports whether it became true in time."""
        try:
            async with asyncio.timeout(seconds):
                while not condition():
                    await self.wait()
        except TimeoutError:
            return bool(condition())
        return True


class Tasks:
    """Owns the background tasks of a client."""

    def __init__(self) -> None:
        self._running: set[asyncio.Task[Any]] = set()

    def spawn(self, coroutine: Coroutine[Any, Any, T]) -> asyncio.Task[T]:
        task = asyncio.create_task(coroutine, name="felix_streams")
        self._running.add(task)
        task.add_done_callback(self._running.discard)
        return task

    async def close(self) -> None:
        """Cancels the tasks and waits for them."""
        while self._running:
            for task in self._running:
                task.cancel()
            await asyncio.wait(self._running)

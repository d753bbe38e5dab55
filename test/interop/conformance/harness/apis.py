"""One blocking interface to the client's synchronous and asyncio APIs, which records the operations that succeed."""

import asyncio
import inspect
from collections.abc import Callable
from typing import Any

import felix


class SyncAPI:
    """Calls felix.Client."""

    client_type: type = felix.Client

    def __init__(self) -> None:
        self.succeeded: set[str] = set()

    def operations(self) -> set[str]:
        """Every public method of the installed client, its constructor and its context manager."""
        return {name for name in dir(self.client_type) if not name.startswith("_")} | {"connect", "with"}

    def run(self, function: Callable[..., Any], *args: Any, **options: Any) -> Any:
        return function(*args, **options)

    def connect(self, addrs: list[str], **options: Any) -> "Handle":
        client = self.run(getattr(self.client_type, "connect", self.client_type), addrs, **options)
        self.succeeded.add("connect")
        return Handle(self, client)

    def close(self) -> None:
        """Releases the event loop, if there is one."""


class AsyncAPI(SyncAPI):
    """Calls felix.AsyncClient on a private event loop."""

    client_type = felix.AsyncClient

    def __init__(self) -> None:
        super().__init__()
        self._loop = asyncio.new_event_loop()

    def run(self, function: Callable[..., Any], *args: Any, **options: Any) -> Any:
        async def call() -> Any:
            result = function(*args, **options)
            return await result if inspect.isawaitable(result) else result

        return self._loop.run_until_complete(call())

    def close(self) -> None:
        self._loop.close()


class Handle:
    """A client, subscription or watch of either API."""

    def __init__(self, api: SyncAPI, target: Any) -> None:
        self._api, self._target = api, target
        self._prefix = "__a" if hasattr(target, "__aenter__") else "__"

    def _call(self, operation: str, method: str, *args: Any, **options: Any) -> Any:
        result = self._api.run(getattr(self._target, method), *args, **options)
        if isinstance(self._target, self._api.client_type):
            self._api.succeeded.add(operation)
        return Handle(self._api, result) if hasattr(result, f"{self._prefix}enter__") else result

    def __getattr__(self, name: str) -> Any:
        value = self._api.run(getattr, self._target, name)
        return (lambda *args, **options: self._call(name, name, *args, **options)) if callable(value) else value

    def __enter__(self) -> "Handle":
        return self._call("with", f"{self._prefix}enter__")

    def __exit__(self, *error: Any) -> None:
        self._call("with", f"{self._prefix}exit__", *error)

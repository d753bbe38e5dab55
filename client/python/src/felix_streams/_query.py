"""Validates the options of subscriptions and tables, and encodes them."""

from collections.abc import Iterable
from dataclasses import dataclass
from datetime import UTC, datetime
from typing import Literal, TypeAlias, TypedDict

from ._encoding import percent_encode
from ._socket import check_line
from .records import Data

Keys: TypeAlias = Data | Iterable[Data]

_MAX_INTERVAL = 3600
_BUFFER_BYTES = 1 << 20
_LATEST_BUFFER_BYTES = 16_384
"""The broker cannot replace a record that it has sent, so a slow loop's values are as old as its buffer is long."""
_TABLE_BUFFER_BYTES = 262_144


class _FilterOptions(TypedDict, total=False):
    key: Keys
    """Selects the records that have this key, or one of these keys."""
    key_prefix: Keys
    """Also selects the records whose key begins with this prefix, or one of these."""
    interval: float
    """For a table or latest_per_key, the minimum seconds between two rounds of changes."""
    buffer_bytes: int
    """The bytes that the broker may send ahead of the application."""


class SubscribeOptions(_FilterOptions, total=False):
    start: Literal["earliest", "latest"] | int
    """Defaults to latest, or to earliest with latest_per_key. An offset requires `shard`."""
    since: datetime
    """Starts at the first record that was appended at or after this time."""
    last: int
    """Starts at the last records of a single key, or else at each shard's last matching records."""
    after: str | None
    """A saved `position` of an equal subscription. It overrides the other start options, unless it is None."""
    shard: int
    """Defaults to all shards, including those added later."""


class TableOptions(_FilterOptions, total=False):
    max_bytes: int
    """The size at which the table fails. Each key counts as its record's bytes plus 512. Defaults to 64 MiB."""
    follow_retention: bool
    """Drops the keys whose last record retention has removed."""


@dataclass(frozen=True)
class Query:
    path: str
    buffer_bytes: int
    after: str | None = None
    latest_per_key: bool = False


def subscription_query(stream: str, options: SubscribeOptions, latest_per_key: bool) -> Query:
    _check_names(options, [*SubscribeOptions.__annotations__, "synced", "latest_per_key"])
    after = options.get("after")
    if after is not None and not isinstance(after, str):
        raise TypeError("after must be a subscription's position or None")
    if after == "":
        # Treating a truncated checkpoint as none would skip or repeat records without notice.
        raise ValueError("after is empty; pass a subscription's position, or None if there is no checkpoint")
    if "interval" in options and not latest_per_key:
        raise ValueError("interval requires latest_per_key")
    parameters = _filter(options, latest_per_key) + _start(options)
    if "shard" in options:
        parameters.append(f"shard={check_integer('shard', options['shard'], 0)}")
    buffer_bytes = _buffer_bytes(options, _LATEST_BUFFER_BYTES if latest_per_key else _BUFFER_BYTES)
    return Query(_path(stream, parameters), buffer_bytes, after, latest_per_key)


def table_query(stream: str, options: TableOptions) -> Query:
    _check_names(options, TableOptions.__annotations__)
    parameters = _filter(options, latest_per_key=True)
    if options.get("follow_retention"):
        parameters.append("follow_retention=true")
    return Query(_path(stream, parameters), _buffer_bytes(options, _TABLE_BUFFER_BYTES), latest_per_key=True)


def check_integer(name: str, value: object, least: int) -> int:
    if not isinstance(value, int) or isinstance(value, bool):
        raise TypeError(f"{name} must be an int, not {type(value).__name__}")
    if value < least:
        raise ValueError(f"{name} must be at least {least}")
    return value


def _check_names(options: Iterable[str], names: Iterable[str]) -> None:
    """A misspelled filter would otherwise select everything."""
    for name in options:
        if name not in names:
            raise TypeError(f"unknown option {name}; use one of: {', '.join(names)}")


def _path(stream: str, parameters: list[str]) -> str:
    path = f"{stream}/events?{'&'.join(['format=json', *parameters])}"
    check_line(len(path))
    return path


def _buffer_bytes(options: _FilterOptions, default: int) -> int:
    size = check_integer("buffer_bytes", options.get("buffer_bytes", default), 1)
    if size > 1 << 30:
        raise ValueError("buffer_bytes must be at most 1 GiB")
    return size


def _keys(name: str, keys: Keys) -> list[str]:
    several = [keys] if isinstance(keys, Data) or not isinstance(keys, Iterable) else keys
    return [f"{name}={percent_encode(key, name)}" for key in several]


def _filter(options: _FilterOptions, latest_per_key: bool) -> list[str]:
    parameters = _keys("key", options.get("key", ())) + _keys("key_prefix", options.get("key_prefix", ()))
    if not parameters and ("key" in options or "key_prefix" in options):
        raise ValueError("the key filter is empty; omit key and key_prefix to receive all records")
    if latest_per_key:
        parameters.append("latest_per_key=true")
    interval = options.get("interval", 0)
    if not isinstance(interval, int | float) or not 0 <= interval <= _MAX_INTERVAL:
        raise ValueError(f"interval must be from 0 to {_MAX_INTERVAL} seconds")
    if interval:
        parameters.append(f"interval={max(1, round(interval * 1000))}ms")
    return parameters


def _start(options: SubscribeOptions) -> list[str]:
    if len(options.keys() & {"start", "since", "last"}) > 1:
        raise ValueError("start, since and last are mutually exclusive")
    if "last" in options:
        return [f"last={check_integer('last', options['last'], 1)}"]
    if "since" in options:
        since = options["since"]
        if not isinstance(since, datetime) or since.utcoffset() is None:
            raise TypeError("since must be a datetime with a time zone, such as datetime.now(UTC)")
        return [f"since={percent_encode(since.astimezone(UTC).isoformat().replace('+00:00', 'Z'), 'since')}"]
    if "start" not in options:
        return []
    start = options["start"]
    if start in ("earliest", "latest"):
        return [f"from={start}"]
    if not isinstance(start, int):
        raise ValueError('start must be "earliest", "latest" or an offset; pass a saved position as after')
    if "shard" not in options:
        raise ValueError("an offset in start requires shard, because each shard has its own offsets")
    return [f"from={check_integer('start', start, 0)}"]

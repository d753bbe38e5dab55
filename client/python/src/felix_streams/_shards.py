"""The shard counts that keyed publishes name, so that a retry reaches the shard of the first attempt."""

from dataclasses import dataclass

_MAX_AGE = 1.0
"""The seconds for which new publishes use a count."""
_MAX_LAG = 60.0
"""The seconds for which brokers must report a lower count before it is used. A forced recovery can lose shards."""
_MAX_KNOWN = 10_000


@dataclass(slots=True)
class _Count:
    shards: int
    incarnation: str | None
    reported_at: float
    contradicted_at: float | None = None


class ShardCounts:
    def __init__(self) -> None:
        self._known: dict[str, _Count] = {}

    def get(self, stream: str, now: float) -> int | None:
        """Returns the stream's count, or None if it must be looked up."""
        known = self._known.get(stream)
        return known.shards if known and now - known.reported_at < _MAX_AGE else None

    def report(self, stream: str, shards: int, incarnation: str | None, now: float) -> None:
        """Records a lookup. A lower count from a lagging broker would send a key's newer records to its old shard."""
        known = self._known.pop(stream, None)
        adopted = _Count(shards, incarnation, now)
        same_stream = incarnation is not None and known is not None and known.incarnation == incarnation
        if known and same_stream and known.shards > shards:
            since = now if known.contradicted_at is None else known.contradicted_at
            if now - since < _MAX_LAG:
                adopted = _Count(known.shards, incarnation, now, since)
        self._known[stream] = adopted
        if len(self._known) > _MAX_KNOWN:
            del self._known[next(iter(self._known))]

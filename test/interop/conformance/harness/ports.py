"""Loopback ports that stay reserved until this process exits, also while their broker is down.

The locking scheme is that of internal/transport/freeport, so Go tests can run at the same time: a UDP socket bound to
port + COUNT locks the port. The range lies below the kernel's ephemeral ports.
"""

import contextlib
import errno
import socket

HOST = "127.0.0.1"
FIRST = 10_000
COUNT = 11_000

_locks = contextlib.ExitStack()


def reserve(count: int = 1) -> int:
    """Reserves consecutive ports for UDP and TCP, and returns the first."""
    for first in range(FIRST, FIRST + COUNT - count, count):
        with contextlib.ExitStack() as held:
            try:
                for port in range(first, first + count):
                    held.enter_context(socket.socket(type=socket.SOCK_DGRAM)).bind((HOST, port + COUNT))
                    for kind in (socket.SOCK_DGRAM, socket.SOCK_STREAM):
                        with socket.socket(type=kind) as probe:
                            probe.bind((HOST, port))
            except OSError as e:
                if e.errno != errno.EADDRINUSE:
                    raise
            else:
                _locks.push(held.pop_all())
                return first
    raise OSError(f"no {count} consecutive loopback ports are free")


def free_address() -> str:
    """Reserves one port and returns it as host:port."""
    return f"{HOST}:{reserve()}"

"""Publishes to a stream and checks that many subscribers receive each record once and in order. test/release/compat runs it.

Usage: crowd.py ADDR CA_FILE TOKEN_FILE STREAM SUBSCRIBERS
"""

import sys
from pathlib import Path

import felix

addr, ca_file, token_file, name, subscribers = sys.argv[1:]
stream = ("dev", "default", name)
client = felix.Client(addr, tenant_id="dev", token=Path(token_file).read_text(encoding="utf-8"), ca_file=ca_file)
subscriptions = [client.subscribe(*stream) for _ in range(int(subscribers))]
for n in range(10):
    payload = f"record {n}".encode()
    want = (client.publish(*stream, payload), payload)
    for i, subscription in enumerate(subscriptions):
        event = subscription.next_event(timeout=60)
        got = None if event is None else (event.offset, bytes(event.payload))
        if got != want:
            sys.exit(f"next record of subscriber {i}: got {got}, want {want}")
for subscription in subscriptions:
    subscription.close()

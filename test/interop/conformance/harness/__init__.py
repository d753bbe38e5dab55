"""What the conformance cases share: a broker to talk to, and ways to say what is expected."""

from .broker import Broker, BrokerError
from .case import BrokerCase, NAMESPACE, UNKNOWN, numbered
from .cluster import Cluster
from .ports import free_address
from .wait import time_limit, wait_until

__all__ = ["Broker", "BrokerCase", "BrokerError", "Cluster", "NAMESPACE", "UNKNOWN", "free_address", "numbered", "time_limit", "wait_until"]

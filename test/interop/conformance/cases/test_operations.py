"""Every operation of the synchronous and asyncio clients works, and its state survives kill -9."""

from harness import BrokerCase
from harness.operations import use_every_operation


class Operations(BrokerCase):
    def test_every_operation(self):
        use_every_operation(self)


class KilledLeader(BrokerCase):
    own_broker = True

    def test_every_operation(self):
        self.broker.gather_leaders()
        use_every_operation(self, self.broker.kill_leaders)

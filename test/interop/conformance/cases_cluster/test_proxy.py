"""With cluster.always_proxy, the client needs only one broker's address."""

from pathlib import Path

from harness import NAMESPACE, BrokerCase, numbered
from harness.cluster import Cluster
from harness.operations import use_every_operation
from harness.ports import free_address


class HiddenCluster(Cluster):
    """Brokers that advertise closed ports."""

    def _prepare(self):
        super()._prepare()
        for member in self.members:
            member.configure("cluster", "always_proxy", "true")
            path = Path(member.dir, "broker.yaml")
            before, found, after = path.read_text(encoding="utf-8").partition(f"advertise: {member.addr}")
            assert found, f"{path} does not advertise {member.addr}"
            path.write_text(f"{before}advertise: {free_address()}{after}", encoding="utf-8")


class Proxy(BrokerCase):
    own_broker = True

    def setUp(self):
        self.kind = HiddenCluster
        super().setUp()

    def test_one_address_across_leader_changes(self):
        use_every_operation(self)
        stream = self.stream()
        entry = self.broker.entry
        client = self.client(addrs=[entry.addr])
        subscriptions = [self.subscribe(client, stream, "earliest")]
        for payload in numbered(20):
            self.publish(client, stream, payload)
        self.expect(subscriptions[0], 0, numbered(20))
        group = self.broker.describe(NAMESPACE, stream)["shards"][0]["group"]

        def deliver(payload):
            offset = self.publish(client, stream, payload, at_least_once=True)
            for subscription in subscriptions:
                event = self.take_to(subscription, offset, timeout=40)[-1]
                self.assertEqual((event.offset, bytes(event.payload)), (offset, payload))

        # The second subscription starts at the leader and must move to the proxy.
        self.broker.transfer(group, entry.name)
        deliver(b"local")
        subscriptions.append(self.subscribe(client, stream, "earliest"))
        other = self.broker.members[1]
        self.broker.transfer(group, other.name)
        deliver(b"moved")
        other.kill()
        deliver(b"killed")

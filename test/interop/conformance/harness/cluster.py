"""A cluster of three broker processes, which cases use like a single broker."""

import os
import signal
import subprocess
import urllib.request
from concurrent.futures import ThreadPoolExecutor

from .broker import Broker, BrokerError, clean_environment, launch, read_context
from .ports import reserve
from .wait import time_limit, wait_until

BROKERS = 3
# No broker of a shared cluster is killed, and a brief stall on a busy host must not cause an election, which would lose
# unacked records and skip offsets. The first elections take four times this timeout.
PATIENCE = "5s"
UNPINNED_ATTEMPTS = 30


class Cluster(Broker):
    """The cluster of `felix dev-cluster`, with one process per broker so that each can be killed.

    Clients connect to one broker, `entry`. Streams are Quorum by default, and a stream with one shard is led by another
    broker. kill, terminate and start apply to all brokers; `members` lists them individually.
    """

    durability = "Quorum"
    holes = 20  # one for each election that was followed by a publish

    def __init__(self):
        super().__init__()
        self.data = self.dir
        self.context_file = os.path.join(self.dir, "context.yaml")
        self.signing_key = os.path.join(self.dir, "key.pem")
        self.members = []

    def start(self):
        if not self.members:
            self._prepare()
        for member in self.members:
            member.launch()
        try:
            self.wait_ready()
            self._spread()
        except BaseException:
            self.kill()
            raise
        return self

    def _prepare(self):
        port = reserve(10 * BROKERS - 7)  # dev-cluster uses three ports per broker, ten apart
        command = [self.binary, "dev-cluster", "--prepare", "--brokers", str(BROKERS), "--data", self.dir, "--port", str(port)]
        done = subprocess.run(
            command, stdin=subprocess.DEVNULL, capture_output=True, text=True, timeout=60, env=clean_environment(), check=False
        )
        if done.returncode:
            raise BrokerError(f"{' '.join(command)}: status {done.returncode}: {done.stderr}")
        found = read_context(self.context_file)
        self.addrs, self.admins = found["addr"].split(","), found["admin"].split(",")
        self.context = {**found, "addr": self.addrs[0], "admin": self.admins[0]}
        self.members = [Member(f"n{i + 1}", self.dir, self.addrs[i], self.admins[i]) for i in range(BROKERS)]
        self.entry = self.members[0]
        if self.shared:
            for member in self.members:
                member.configure("cluster", "heartbeat", PATIENCE)

    def wait_ready(self, timeout=120):
        """Waits until every broker is ready and every group has its replicas."""
        wait_until(
            lambda: all(m.ready() for m in self.members), lambda: f"the brokers are ready; their logs end:\n{self.log_tail()}", timeout
        )
        wait_until(self._settled, lambda: f"the groups have their replicas: {self._status()}", timeout)

    def _status(self):
        try:
            return self.admin("GET", "/v1/cluster")
        except (OSError, BrokerError) as e:
            return {"problem": str(e)}

    def _settled(self):
        status = self._status()
        groups = status.get("groups") or []
        return (
            not status.get("problem")
            and len(groups) > 1
            and all(g.get("leader") and sum(bool(m.get("voter") and m.get("caught_up")) for m in g["members"]) == BROKERS for g in groups)
        )

    def transfer(self, group: int, to: str) -> None:
        """Transfers a group's leadership.

        A new leader responds with `retry_after` until it has heard from the destination.
        """
        refusals = []

        def accepted() -> bool:
            try:
                self.admin("POST", f"/v1/cluster/groups/{group}/transfer", {"to": to})
            except BrokerError as e:
                if '"retry":"retry_after"' not in str(e):
                    raise
                refusals.append(e)
                return False
            return True

        wait_until(accepted, lambda: f"group {group} is transferred to {to}: {refusals[-1]}", every=0.1)

    def _spread(self, to: str = "") -> None:
        """Transfers each group to its preferred leader. One broker initially leads all, and automatic balancing is
        slow.

        A transfer is temporarily rejected during balancing or an election.
        """
        refusals = []

        def spread():
            groups = self._status().get("groups") or []
            astray = [g for g in groups if g["group"] != 0 and not g.get("pin") and g.get("leader") != (to or g["target"][0])]
            for group in astray:
                try:
                    self.admin("POST", f"/v1/cluster/groups/{group['group']}/transfer", {"to": to or group["target"][0]})
                except (OSError, BrokerError) as e:
                    refusals.append(e)
            return groups and not astray

        wait_until(spread, lambda: f"every group is led by the broker that should: {refusals[-1:]} {self._status()}", timeout=60, every=0.1)

    def _pin_away(self, group: int) -> None:
        """Cases avoid the groups of `entry`, so placement by load can prefer those groups indefinitely."""
        self.admin("POST", f"/v1/cluster/groups/{group}/pin", {"to": self.members[-1].name})

    def gather_leaders(self) -> None:
        self._spread(self.members[-1].name)

    def kill_leaders(self) -> None:
        self.gather_leaders()
        self.members[-1].kill()

    def kill(self):
        for member in self.members:
            member.kill()

    def terminate(self, timeout=20):
        """Sends SIGTERM to all brokers and returns the worst exit status."""
        with ThreadPoolExecutor(BROKERS) as pool:
            return max(pool.map(lambda m: m.terminate(timeout), self.members), key=abs)

    def log_tail(self, lines=30):
        return "".join(f"{m.name}:\n{m.log_tail(lines)}" for m in self.members)

    # Admin API: requests go to whichever broker has the information

    def leader(self, namespace, stream, shard=0):
        """Returns the broker that leads or owns a shard."""

        def found():
            place = self._describe(self.entry, namespace, stream)["shards"][shard]
            name = place.get("leader") or place.get("owner")
            return next((m for m in self.members if m.name == name), None)

        return wait_until(found, f"somebody leads {stream}")

    def _describe(self, member, namespace, stream):
        return self.admin("GET", f"/v1/streams/{self.tenant}/{namespace}/{stream}", at=member.admin)

    def create(self, namespace, stream, **settings):
        settings.setdefault("durability", self.durability)
        return super().create(namespace, stream, **settings)

    def place(self, namespace, stream, **settings):
        """Creates a stream and returns its name, chosen so that a Quorum stream of one shard is not led by `entry`."""
        for i in range(2 * UNPINNED_ATTEMPTS):
            name = f"{stream}-{i}"
            self.create(namespace, name, **settings)
            anywhere = settings.get("durability", self.durability) != "Quorum" or settings.get("shards", 1) > 1
            if anywhere or self.leader(namespace, name) is not self.entry:
                return name
            # The stream is not deleted, because the next one would go to the same least loaded group.
            if i >= UNPINNED_ATTEMPTS:
                self._pin_away(self._describe(self.entry, namespace, name)["shards"][0]["group"])
            elif i % 5 == 4:  # elections may have made one broker lead every group
                self._spread()
        raise BrokerError(f"broker {self.entry.name} leads every group")

    def describe(self, namespace, stream):
        """Describes each shard as its leader or owner sees it, because a follower may lag behind the last commit."""
        whole = self._describe(self.entry, namespace, stream)
        for i, shard in enumerate(whole["shards"]):
            name = shard.get("leader") or shard.get("owner")
            member = next((m for m in self.members if m.name == name), self.entry)
            whole["shards"][i] = self._describe(member, namespace, stream)["shards"][i]
        return whole

    def subscriptions(self, namespace, stream):
        found = []
        for m in self.members:
            answer = self.admin("GET", f"/v1/subscriptions?stream={self.tenant}/{namespace}/{stream}", at=m.admin)
            found += [{**s, "id": (m.name, s["id"])} for s in answer.get("subscriptions") or []]
        return found

    def metric(self, name):
        return [sample for m in self.members for sample in super(Cluster, self).metric(name, at=m.admin)]


class Member:
    """One broker of a cluster, running or stopped."""

    def __init__(self, name, cluster_dir, addr, admin):
        self.name, self.addr, self.admin = name, addr, admin
        self.dir = os.path.join(cluster_dir, name)
        self.log = os.path.join(self.dir, "broker.log")
        self.process = None

    def launch(self):
        assert self.process is None
        command = [Broker.binary, "serve", "--config", os.path.join(self.dir, "broker.yaml")]
        self.process = launch(command, self.log)

    def configure(self, section, name, value):
        """Adds a new setting to a section of the broker's configuration file."""
        path = os.path.join(self.dir, "broker.yaml")
        with open(path, encoding="utf-8") as f:
            before, head, after = f.read().partition(f"\n{section}:\n")
        assert head, f"{path} has no section {section}"
        with open(path, "w", encoding="utf-8") as f:
            f.write(f"{before}{head}  {name}: {value}\n{after}")

    def ready(self):
        if self.process.poll() is not None:
            raise BrokerError(f"broker {self.name} ended with status {self.process.returncode}; its log ends:\n{self.log_tail()}")
        try:
            with urllib.request.urlopen(f"http://{self.admin}/readyz", timeout=2) as answer:
                return answer.status == 200
        except OSError:
            return False

    def kill(self):
        """Sends SIGKILL."""
        if self.process is not None:
            self.process.kill()
            self._reap()

    def terminate(self, timeout=20):
        """Sends SIGTERM and returns the exit status."""
        self.process.send_signal(signal.SIGTERM)
        self.process.wait(time_limit(timeout))
        return self._reap()

    _reap = Broker._reap
    log_tail = Broker.log_tail

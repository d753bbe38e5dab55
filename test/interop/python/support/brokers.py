"""Broker processes on free loopback ports."""

import asyncio
import atexit
import json
import os
import secrets
import socket
import subprocess
import time
from contextlib import ExitStack
from pathlib import Path
from urllib.request import ProxyHandler, Request, build_opener

import jwt
import yaml
from cryptography.hazmat.primitives.asymmetric.ed25519 import Ed25519PrivateKey
from cryptography.hazmat.primitives.serialization import load_pem_private_key
from jwt.algorithms import OKPAlgorithm

ROOT = Path(__file__).resolve().parents[4]
FELIX = ROOT / "bin/felix"
PATIENCE = 60
LEEWAY = 60
"""The seconds for which brokers accept a token after its expiry."""

# Other suites run at the same time, so ports are reserved as in internal/transport/freeport: a UDP socket bound to
# port + _PORT_COUNT locks the port until the process exits.
_FIRST_PORT = 10_000
_PORT_COUNT = 11_000
_locks = ExitStack()
atexit.register(_locks.close)


def free_address():
    start = secrets.randbelow(_PORT_COUNT)
    for n in range(_PORT_COUNT):
        port = _FIRST_PORT + (start + n) % _PORT_COUNT
        with ExitStack() as attempt, socket.socket() as tcp, socket.socket(type=socket.SOCK_DGRAM) as udp:
            lock = attempt.enter_context(socket.socket(type=socket.SOCK_DGRAM))
            try:
                lock.bind(("127.0.0.1", port + _PORT_COUNT))
                udp.bind(("127.0.0.1", port))
                tcp.bind(("127.0.0.1", port))
            except OSError:
                continue
            _locks.enter_context(attempt.pop_all())
        return f"127.0.0.1:{port}"
    raise AssertionError


def clean_environment():
    """A developer's settings must not point the commands at another broker."""
    return {name: value for name, value in os.environ.items() if not name.startswith(("FELIX_", "PYTHONPATH"))}


def retry(check):
    deadline = time.monotonic() + PATIENCE
    while True:
        try:
            return check()
        except (AssertionError, OSError):
            if time.monotonic() > deadline:
                raise
        time.sleep(0.05)


async def eventually(condition, describe=lambda: "the condition"):
    deadline = time.monotonic() + PATIENCE
    while not condition():
        assert time.monotonic() < deadline, f"timed out waiting for {describe()}"
        await asyncio.sleep(0.02)


def fetch(url, token="", method="GET"):
    request = Request(url, method=method, headers={"Authorization": f"Bearer {token}"})
    try:
        with build_opener(ProxyHandler({})).open(request, timeout=PATIENCE) as response:
            return response.read()
    except OSError as error:
        getattr(error, "close", lambda: None)()
        raise


def sign(claims, pem=None):
    """Signs with the given key, or with one that no broker trusts."""
    key = load_pem_private_key(pem.encode(), None) if pem else Ed25519PrivateKey.generate()
    return jwt.encode(claims, jwt.PyJWK(OKPAlgorithm.to_jwk(key, as_dict=True)), "EdDSA")


class Process:
    def __init__(self, directory, *command, env=None):
        self.directory = directory
        self.command = command
        self.env = clean_environment() | (env or {})
        self.start()

    def start(self):
        with open(self.directory / "processes.log", "ab") as log:
            self.child = subprocess.Popen(self.command, cwd=self.directory, env=self.env, stdout=log, stderr=log)

    def kill(self):
        self.child.kill()
        self.child.wait()


class Deployment:
    """Brokers in one directory, with the context file and the signing key of the tenant dev."""

    def __init__(self, directory, credentials):
        self.directory = directory
        self.context = directory / credentials / "context.yaml"
        self.key = directory / credentials / "key.pem"
        self.processes = []
        self.urls = []

    def serve(self, *arguments):
        self.processes.append(Process(self.directory, FELIX, "serve", *arguments))

    def run(self, *arguments, program=FELIX):
        env = clean_environment() | {"FELIX_CONTEXT": str(self.context)}
        done = subprocess.run([program, *arguments], cwd=self.directory, env=env, capture_output=True, timeout=PATIENCE)
        assert done.returncode == 0, f"{arguments}: {done.stderr.decode()}"
        return done.stdout.decode()

    def setting(self, name):
        return yaml.safe_load(self.context.read_text())[name]

    def short_token(self, seconds, subject="test"):
        """Returns a token that brokers accept for the given seconds. Its expiry is earlier by their leeway."""
        permissions = [f"stream.{action}:stream:dev/*/*" for action in ("read", "publish")]
        claims = {"iss": "felix-auth", "aud": "felix-broker", "tid": "dev", "sub": subject, "perms": permissions}
        return sign(claims | {"exp": int(time.time()) + seconds - LEEWAY}, self.key.read_text())

    def __enter__(self):
        try:
            self.start()
        except BaseException:
            self.__exit__()
            raise
        return self

    def __exit__(self, *_):
        for process in self.processes:
            process.kill()


class DevBroker(Deployment):
    def __init__(self, directory):
        super().__init__(directory, "data/dev")

    def start(self):
        self.url = f"http://{free_address()}"
        self.address = free_address()
        addresses = ["--listen", self.address, "--admin", free_address(), "--http", self.url.removeprefix("http://")]
        self.serve("--dev", "--defaults", "0.6", *addresses)
        retry(lambda: fetch(f"{self.url}/readyz"))
        retry(lambda: self.run("stream", "list"))


class Cluster(Deployment):
    """Three brokers, which serve HTTPS, and a relay."""

    def __init__(self, directory):
        super().__init__(directory, "cluster")

    def start(self):
        for command in self.run("dev-cluster", "--prepare", "--free-ports", "--data", "cluster").splitlines():
            address = free_address()
            self.urls.append(f"https://{address}")
            self.serve("--config", command.split(" --config ")[1], "--http", address)
        self.context.write_text(self.context.read_text() + "server_name: localhost\n")  # the certificate's only name
        retry(self.check_healthy)

        address = free_address()
        self.relay_url = f"http://{address}"
        self.serve(
            *("--data", "", "--listen", free_address(), "--admin", "none", "--http", address, "--http-plaintext"),
            *("--keys", "dev=cluster/keys.jwks", "--tls-cert", "cluster/tls/node.crt"),
            *("--tls-key", "cluster/tls/node.key", "--upstream", self.setting("addr")),
            *("--upstream-ca", "cluster/tls/ca.crt", "--upstream-token", "dev=cluster/token"),
        )
        retry(lambda: fetch(f"{self.relay_url}/readyz"))

    def check_healthy(self):
        for admin in self.setting("admin").split(","):
            groups = json.loads(fetch(f"http://{admin}/v1/cluster", self.setting("token")))["groups"]
            assert len(groups) > 1
            for group in groups:
                assert sum(bool(m.get("voter") and m.get("caught_up")) for m in group["members"]) == 3, group

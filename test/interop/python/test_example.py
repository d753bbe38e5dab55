"""The fleet tracker's FastAPI backend, with the Python client in place of the page."""

import http.client
import json
import sys
from contextlib import closing

import felix_streams as felix
import pytest

from support.brokers import PATIENCE, ROOT, Process, free_address, retry


@pytest.fixture
def backend(broker, tmp_path):
    address = free_address()
    host, port = address.split(":")
    env = {
        "SIGNING_KEY_FILE": str(broker.key),
        "FELIX_CONTEXT": str(broker.context),
        "PYTHONPATH": f"{ROOT}/client/python/src:{ROOT}/examples/fleet-tracker/python",
    }
    process = Process(tmp_path, sys.executable, "-m", "uvicorn", "backend:app", "--host", host, "--port", port, env=env)
    try:
        retry(lambda: Browser(address).request("GET", "session"))
        yield address
    finally:
        process.kill()


class Browser:
    def __init__(self, address):
        self.address = address
        self.cookie = ""

    def request(self, method, route, headers=None):
        with closing(http.client.HTTPConnection(self.address, timeout=PATIENCE)) as connection:
            connection.request(method, f"/api/{route}", headers={"Cookie": self.cookie} | (headers or {}))
            response = connection.getresponse()
            self.cookie = response.getheader("Set-Cookie", self.cookie).partition(";")[0]
            self.headers = response.headers
            return response.status, response.read().decode()

    def token(self):
        status, text = self.request("GET", "token")
        return None if status == 401 else text


def test_sign_in_and_sign_out(broker, backend):
    broker.run("stream", "create", "vehicles", "--compaction")
    for key in ("acme/1", "borealis/1"):
        broker.run("pub", "vehicles", "--key", key, "{}")
    phone, laptop = Browser(backend), Browser(backend)
    assert phone.token() is None
    assert phone.request("POST", "session?user=eve")[0] == 403
    assert phone.request("POST", "session?user=ann", {"Sec-Fetch-Site": "cross-site"})[0] == 403
    for browser in (phone, laptop):
        browser.request("POST", "session?user=ann")
    account = json.loads(phone.request("GET", "session")[1])
    assert account == {"user": "ann", "customer": "acme", "company": "Acme Freight"}
    assert phone.token()
    assert phone.headers["Cache-Control"] == "no-store"

    with felix.Client(token=phone.token) as first, felix.Client(token=laptop.token) as second:
        tables = [client.stream("vehicles").table(key_prefix="acme/") for client in (first, second)]
        assert list(tables[0]) == ["acme/1"]
        with pytest.raises(felix.ForbiddenError):
            first.stream("vehicles").value("borealis/1")

        assert phone.request("DELETE", "session")[0] == 204
        with pytest.raises(felix.SignedOutError):
            list(tables[0].changes())
        assert (len(tables[0]), len(tables[1]), tables[1].synced) == (0, 1, True)

        laptop.request("POST", "session?user=bob")
        with pytest.raises(felix.UserChangedError):
            list(tables[1].changes())
        assert len(tables[1]) == 0

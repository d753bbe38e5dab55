"""Runs coroutine tests, and fails any test that leaves a task or a thread behind."""

import asyncio
import gc
import inspect
import os
import random
import threading
import time

import pytest

from support.brokers import DevBroker
from support.simulation import SimulatedLoop


@pytest.fixture(autouse=True)
def isolated(monkeypatch, tmp_path):
    for name in [name for name in os.environ if name.startswith("FELIX_")]:
        monkeypatch.delenv(name)
    monkeypatch.setattr("felix_streams._settings._user_config", lambda: tmp_path)
    monkeypatch.chdir(tmp_path)
    random.seed(os.environ.get("SEED", "1"))
    before = set(threading.enumerate())
    yield
    assert set(threading.enumerate()) <= before


@pytest.fixture(scope="session")
def dev_broker(tmp_path_factory):
    with DevBroker(tmp_path_factory.mktemp("broker")) as broker:
        yield broker


@pytest.fixture
def broker(dev_broker, isolated, monkeypatch):
    """A broker that the environment names."""
    monkeypatch.setenv("FELIX_HTTP_URL", dev_broker.url)
    monkeypatch.setenv("FELIX_CONTEXT", str(dev_broker.context))
    return dev_broker


@pytest.fixture
def loop(monkeypatch):
    simulated = SimulatedLoop()
    for module in ("_publish", "_publisher", "_keyqueue", "_connection"):
        monkeypatch.setattr(f"felix_streams.{module}.time", Clock(simulated))
    return simulated


@pytest.fixture
def server(loop):
    """A scripted server. A test that uses it runs in simulated time."""
    return loop.server


class Clock:
    def __init__(self, loop):
        self.monotonic = loop.time
        self.time = time.time


def pytest_pyfunc_call(pyfuncitem):
    test = pyfuncitem.obj
    if not inspect.iscoroutinefunction(test):
        return None
    arguments = {name: pyfuncitem.funcargs[name] for name in inspect.signature(test).parameters}
    simulated = pyfuncitem.funcargs.get("loop")
    unhandled = []

    async def run():
        asyncio.get_running_loop().set_exception_handler(lambda _, context: unhandled.append(context))
        await test(**arguments)
        assert asyncio.all_tasks() == {asyncio.current_task()}
        if simulated:
            await asyncio.sleep(1)  # lets the server see that its connections have closed

    with asyncio.Runner(loop_factory=simulated and (lambda: simulated)) as runner:
        runner.run(run())
        gc.collect(1)
    assert unhandled == []
    return True

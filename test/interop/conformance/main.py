"""Runs the conformance cases with unittest and ends with the line 'N passed, N failed'.

    main.py [--on broker|cluster|both] [-k PATTERN] [--jobs N] [--seconds N]

The cases run against one broker and against a cluster of three (see harness/cluster.py), which gets the cases of
cases_cluster/ besides, but not those that look at single frames.

Exit status 0 if all passed, 1 if not or if none ran. run.sh calls it with the environment that it has prepared:
FELIX_BIN is the broker under test, FELIX_FRAMELOG the frame logger.
"""

import argparse
import faulthandler
import os
import signal
import sys
import threading
import time
import unittest
from concurrent.futures import ThreadPoolExecutor

HERE = os.path.dirname(os.path.abspath(__file__))
sys.path.insert(0, HERE)

import felix  # noqa: E402

from harness import Cluster, broker  # noqa: E402

# Cases by the broker that they run against.
FOLDERS = {"broker": ["cases"], "cluster": ["cases", "cases_cluster"]}
# A cluster client may use any broker, but framelog proxies only one. Also, once felix-client 0.6.2 has learned a
# stream's leader, a record rejected for its size can hang it, even after all brokers have stopped. That happened in two
# of three runs of the whole suite, and never in isolation.
NOT_ON_A_CLUSTER = ("test_seen", "test_too_large")
# These cases spend seconds in the client's timeouts and retries. They use the shared broker in the background.
IDLE = ("Connect.test_a_process_that_dies", "Connect.test_second_address", "Unknown.test_subscribe")


def run(on: str, tests: list[unittest.TestCase]) -> list[unittest.TestResult]:
    """Runs cases in sequence and prints the outcome of each."""
    results = []
    for test in tests:
        test.kind = {"broker": broker.Broker, "cluster": Cluster}[on]
        result, start = unittest.TestResult(), time.monotonic()
        test.run(result)
        report = f"{'ok' if result.wasSuccessful() else 'FAIL':4} {time.monotonic() - start:5.1f} s  {on:7} {test.id()}\n"
        report += "".join(f"{failed}\n{trace}" for failed, trace in result.errors + result.failures)
        if not result.wasSuccessful() and hasattr(test, "broker"):
            report += f"--- end of the broker's log\n{test.broker.log_tail(15)}---\n"
        print(report, end="", flush=True)
        results.append(result)
    return results


def abort(status: int) -> None:
    """Stops all brokers and exits without waiting for running cases."""
    broker.clean_up()
    os._exit(status)


def watch(seconds):
    """Ends a hung run, printing the stacks of all threads and stopping every broker."""

    def over():
        print(f"\nconformance: not finished after {seconds} s; what each thread does:", file=sys.stderr, flush=True)
        faulthandler.dump_traceback(all_threads=True)
        abort(1)

    timer = threading.Timer(seconds, over)
    timer.daemon = True
    timer.start()


def main():
    parser = argparse.ArgumentParser(description=__doc__.splitlines()[0])
    parser.add_argument("-k", metavar="PATTERN", action="append", help="only cases whose name has this in it")
    parser.add_argument("--on", choices=[*FOLDERS, "both"], default="both", help="what to run against (default both)")
    parser.add_argument("--seconds", type=int, default=900, help="end the run after so long (default 900)")
    parser.add_argument("--jobs", type=int, default=5, help="brokers or clusters to test at a time (default 5)")
    options = parser.parse_args()

    if not os.access(broker.Broker.binary, os.X_OK):
        parser.error("FELIX_BIN must be the broker to test; run.sh sets it")
    for number in (signal.SIGINT, signal.SIGTERM):
        signal.signal(number, lambda received, _: abort(128 + received))
    watch(options.seconds)
    print(f"felix-client {felix.__version__} on Python {sys.version.split()[0]}, against {broker.Broker.binary}", flush=True)

    # Cases that share a broker run in sequence. The others mostly wait for elections and timeouts, so they overlap.
    shared, separate, waiting = [], [], []
    for on in reversed(FOLDERS) if options.on == "both" else [options.on]:
        tests = list(each(suite(on, options.k)))
        own = [test for test in tests if getattr(test, "own_broker", False)]
        idle = [test for test in tests if test.id().endswith(IDLE)]
        shared.append((on, [test for test in tests if test not in own + idle]))
        waiting += [(on, [test]) for test in idle]
        separate += [(on, [test]) for test in own]
    with ThreadPoolExecutor(options.jobs) as pool, ThreadPoolExecutor(len(IDLE) * len(FOLDERS)) as background:
        jobs = [pool.submit(run, *job) for job in shared + separate] + [background.submit(run, *job) for job in waiting]
    results = [result for job in jobs for result in job.result()]

    skipped = [entry for result in results for entry in result.skipped]
    failed = sum(not result.wasSuccessful() for result in results)
    passed = sum(result.wasSuccessful() and not result.skipped for result in results)
    for test, reason in skipped:
        print(f"skipped: {test.id()}: {reason}")
    sys.stdout.flush()
    print(f"{passed} passed, {failed} failed", flush=True)
    return 0 if passed > 0 and failed == 0 and not skipped else 1


def suite(on, patterns):
    loader = unittest.TestLoader()
    if patterns:
        loader.testNamePatterns = [k if "*" in k else f"*{k}*" for k in patterns]
    whole = unittest.TestSuite(loader.discover(os.path.join(HERE, folder), top_level_dir=HERE) for folder in FOLDERS[on])
    if on == "broker":
        return whole
    return unittest.TestSuite(test for test in each(whole) if not any(name in test.id() for name in NOT_ON_A_CLUSTER))


def each(tests):
    """Yields the cases of nested suites."""
    for test in tests:
        if isinstance(test, unittest.TestSuite):
            yield from each(test)
        else:
            yield test


if __name__ == "__main__":
    sys.exit(main())

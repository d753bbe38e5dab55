"""Installs the package outside the checkout, and runs the manual's examples with it."""

import os
import re
import subprocess
import sys
from pathlib import Path

import pytest

from support.brokers import FELIX, ROOT, DevBroker, clean_environment

PAGE = (ROOT / "docs/start/python-client.md").read_text()


def run(*command, cwd):
    done = subprocess.run(command, cwd=cwd, env=clean_environment(), capture_output=True, text=True, timeout=200)
    assert done.returncode == 0, f"{command}: {done.stdout}{done.stderr}"
    return done


def wheel(directory):
    run(ROOT / "client/python/pack.sh", directory, cwd=directory)
    version = (ROOT / "internal/base/buildinfo/VERSION").read_text().strip()
    return directory / f"felix_streams-{version}-py3-none-any.whl"


def git_url(_):
    commit = run("git", "rev-parse", "HEAD", cwd=ROOT).stdout.strip()
    return f"git+{ROOT.as_uri()}@{commit}#subdirectory=client/python"


@pytest.mark.parametrize("source", [wheel, git_url])
def test_the_manual_runs(tmp_path, source):
    run(sys.executable, "-m", "venv", "--without-pip", ".venv", cwd=tmp_path)
    pip = [sys.executable, "-m", "pip", "--python", ".venv/bin/python", "install", "--no-compile", "--no-index"]
    run(*pip, "--find-links", Path(sys.prefix) / "wheels", source(tmp_path), cwd=tmp_path)
    assert len(list(tmp_path.glob(".venv/lib/*/site-packages/felix_streams/py.typed"))) == 1
    assert not list(tmp_path.glob(".venv/lib/*/site-packages/felix"))

    for directory in ("bin", "_try"):
        (tmp_path / directory).mkdir()
    os.symlink(FELIX, tmp_path / "bin/felix")
    programs = re.findall(r"<!-- test: laptop, file (\S+) -->\n```python\n(.*?)```", PAGE, re.DOTALL)
    runs = re.findall(r"```sh\n([^`]*)```\n\n```text\n([^`]*)```", PAGE)
    assert len(runs) == len(programs) == PAGE.count("```python")
    with DevBroker(tmp_path) as broker:
        for name, program in programs:
            (tmp_path / name).write_text(program.replace("http://127.0.0.1:5080", broker.url))
        for commands, output in runs:
            done = run("bash", "-ec", commands, cwd=tmp_path)
            assert done.stdout == output
            assert "Warning" not in done.stderr


def test_a_pre_release_has_a_valid_version(tmp_path):
    run(ROOT / "client/python/pack.sh", tmp_path, "1.2.3-dev-4f-a", cwd=tmp_path)
    assert [path.name for path in tmp_path.glob("*.whl")] == ["felix_streams-1.2.3.dev0+dev.4f.a-py3-none-any.whl"]

# The end-to-end suite needs root on Debian with cgroup v1, which GitHub's own runners do not provide. Pull requests do not
# start this workflow, because it would run their code as root.
name: CI

on:
  push:
    branches: ["**"]
  workflow_call:

permissions:
  contents: read

jobs:
  test:
    runs-on: [self-hosted, linux]
    timeout-minutes: 180
    steps:
      - uses: actions/checkout@v5
        with:
          fetch-depth: 0 # the compatibility suite builds every release
          persist-credentials: false
      - uses: actions/setup-go@v6
        with:
          go-version-file: go.mod
          cache: false # the runner keeps its own
      - run: .ci/run

# The end-to-end suite needs root on Debian with cgroup v1, which GitHub's own runners do not provide. Pull requests do not
# start this workflow, because it would run their code as root.
name: CI

on:
  push:
    branches-ignore: ["dependabot/**"] # a new version of a dependency must be reviewed before it runs as root
  workflow_dispatch:
  workflow_call:

permissions:
  contents: read

jobs:
  test:
    runs-on: [self-hosted, linux]
    timeout-minutes: 90
    steps:
      - uses: actions/checkout@v5
        with:
          fetch-depth: 0 # the compatibility suite builds every release
          persist-credentials: false
      - uses: ./.github/actions/setup-go
      - run: .ci/run

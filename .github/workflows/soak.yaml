# The second tier of checks; docs/internals/testing.md describes both. It needs the same runner as the CI workflow.
name: Soak

on:
  schedule:
    - cron: "17 1 * * 1-5" # the wide forms of CI's suites
    - cron: "17 1 * * 6" # every step
  workflow_dispatch:
    inputs:
      steps:
        description: Steps to run, separated by spaces. Leave it empty to run all.
        type: string
  workflow_call:
    inputs:
      steps:
        type: string
        required: true

permissions:
  contents: read

jobs:
  soak:
    runs-on: [self-hosted, linux]
    timeout-minutes: 2880
    steps:
      - uses: actions/checkout@v5
        with:
          fetch-depth: 0 # the compatibility suite builds every release
          persist-credentials: false
      - uses: ./.github/actions/setup-go
      - run: make soak
        env:
          STEPS: ${{ github.event.schedule == '17 1 * * 1-5' && 'ci newest' || inputs.steps }}
          GOTOOLCHAIN: auto # the newest dependencies can require a newer Go

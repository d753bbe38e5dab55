# The go line of go.mod names the oldest version that can build Felix, which lacks later security fixes.
name: Set up Go
description: Installs the newest patch release of the Go version in go.mod

runs:
  using: composite
  steps:
    - id: minor
      shell: bash
      run: sed -n -E 's/^go ([0-9]+\.[0-9]+).*/version=\1.x/p' go.mod >>"$GITHUB_OUTPUT"
    - uses: actions/setup-go@v6
      with:
        go-version: ${{ steps.minor.outputs.version }}
        check-latest: true
        cache: ${{ runner.environment == 'github-hosted' }} # a self-hosted runner keeps its own

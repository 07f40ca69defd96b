# The checks that need only Go. CONTRIBUTING.md describes the others, which need root, Java and more.
name: CI

on:
  push:
    branches: [main]
  pull_request:

permissions:
  contents: read

jobs:
  test:
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    steps:
      - uses: actions/checkout@v5
        with:
          fetch-depth: 0 # the tests build the last release, and .ci/run compares with the base of the change
          persist-credentials: false
      - uses: actions/setup-go@v6
        with:
          go-version-file: go.mod
      - run: sudo apt-get update -q && sudo apt-get install -q -y --no-install-recommends kcat
      - run: go test ./...
      - run: go test -tags e2e -timeout 30m ./...
        env:
          REQUIRED_TOOLS: curl|jq|kcat|openssl # of the manual's examples
      - name: .ci/run quick
        env:
          BASE: ${{ github.event.pull_request.base.sha || github.event.before }}
        # After a first or a forced push the base is not in the history, so everything since the first commit counts.
        run: |
          git merge-base HEAD "$BASE" || BASE=$(git rev-list --max-parents=0 HEAD | tail -n 1)
          CI_BASE=$BASE .ci/run quick

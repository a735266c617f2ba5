# Looks for known vulnerabilities in the code we call. This isn't part of .ci/run because it queries an online database,
# so its result can change without a commit.
name: Vulnerabilities

on:
  pull_request:
    paths: [go.mod, examples/go.mod]
  schedule:
    - cron: "43 2 * * 1" # each Monday
  workflow_dispatch:

permissions:
  contents: read

jobs:
  govulncheck:
    runs-on: ubuntu-latest
    timeout-minutes: 20
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - uses: actions/setup-go@v6
        with:
          go-version: stable
      - run: go install golang.org/x/vuln/cmd/govulncheck@latest
      - run: govulncheck ./...
      - run: govulncheck -C examples ./...

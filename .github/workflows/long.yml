# Checks that take too long to run on every change. They are in .ci/long, so that they run the same way locally.
name: Long checks

on:
  schedule:
    - cron: "17 3 * * 1" # each Monday
  workflow_dispatch:
    inputs:
      parts:
        description: "Parts of .ci/long, such as: mutants variants. Empty: all"

permissions:
  contents: read

jobs:
  long:
    runs-on: ubuntu-latest
    timeout-minutes: 360
    container:
      image: golang:1.26-bookworm # Debian 12 has Redis 7.0, with which the Redis example is compared
      # Tests kill processes, leaving orphans that must be reaped. They also create namespaces and mount file systems.
      options: --init --privileged
    env:
      GOCACHE: /go/cache
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
          fetch-depth: 0 # the check of a release needs the last tag
      - id: go
        run: echo "version=$(go env GOVERSION)" >>"$GITHUB_OUTPUT"
      - uses: actions/cache@v4
        with:
          path: |
            /go/cache
            /go/pkg/mod
          key: long-${{ steps.go.outputs.version }}-${{ hashFiles('**/go.sum') }}
      - run: git config --global --add safe.directory "$GITHUB_WORKSPACE"
      - run: xargs .ci/long <<<"$PARTS"
        shell: bash
        env:
          PARTS: ${{ inputs.parts }}

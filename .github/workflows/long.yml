# The checks that are too long for every change. They are in .ci/long, so that they run in the same way on your machine.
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
      image: golang:1.26 # .ci/long installs Debian's packages
      options: --init # tests kill processes, whose orphans must be reaped
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - run: git config --global --add safe.directory "$GITHUB_WORKSPACE"
      - run: xargs .ci/long <<<"$PARTS"
        shell: bash
        env:
          PARTS: ${{ inputs.parts }}

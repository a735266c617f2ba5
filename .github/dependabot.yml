version: 2
updates:
  # These modules import the root module, so they are updated together. kv/tests/interop and kv/tests/tidb are excluded
  # because they pin the TiKV client and TiDB releases whose protocol we implement.
  - package-ecosystem: gomod
    directories: [/, /examples, /internal/zstd, /kv/tests/bench, /raft/bench]
    schedule:
      interval: monthly
    groups:
      go:
        patterns: ["*"]
    ignore:
      - dependency-name: github.com/Connor1996/badger # stage 1a is written for one commit

  - package-ecosystem: github-actions
    directory: /
    schedule:
      interval: monthly
    groups:
      actions:
        patterns: ["*"]

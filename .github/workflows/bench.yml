# Writes the figures of the benchmarks, and fails on a regression against the previous release. It needs an otherwise idle runner.
name: Benchmark

on:
  schedule:
    - cron: "17 13 * * 6"
  workflow_dispatch:

permissions:
  contents: read

concurrency:
  group: bench

jobs:
  bench:
    runs-on: [self-hosted, linux]
    timeout-minutes: 480
    steps:
      - uses: actions/checkout@v5
        with:
          fetch-depth: 0 # The benchmark builds the previous release.
          persist-credentials: false
      - uses: ./.github/actions/toolchain
      - run: ./tools/test bench
      - if: always()
        uses: actions/upload-artifact@v6
        with:
          name: figures
          path: |
            build/bench
            build/test-logs

# Tries new seeds, fuzzes and draws faults. A failure may be older than the latest change, so this blocks no merge.
name: Search

on:
  schedule:
    - cron: "17 19 * * *"
  workflow_dispatch:

permissions:
  contents: read

concurrency:
  group: search

jobs:
  search:
    runs-on: [self-hosted, linux]
    timeout-minutes: 180
    steps:
      - uses: actions/checkout@v5
        with:
          fetch-depth: 0 # The drawn faults include upgrades from the previous release.
          persist-credentials: false
      - uses: ./.github/actions/toolchain
      - run: ./tools/test search --minutes 120
      - if: always()
        uses: actions/upload-artifact@v6
        with:
          name: search
          path: |
            build/test-logs/search
            build/chaos

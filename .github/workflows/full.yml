# Runs every test with fixed inputs at full length, in independent jobs. They enforce time limits, so each needs an otherwise idle
# runner. docs/internals/testing.md lists the requirements.
name: Full

on:
  schedule:
    - cron: "17 1 * * *"
  workflow_dispatch:

permissions:
  contents: read

concurrency:
  group: full

jobs:
  full:
    runs-on: [self-hosted, linux]
    timeout-minutes: 150 # A job takes at most two hours after its builds.
    strategy:
      fail-fast: false
      matrix:
        job: [bugs, analyze, code, sim, clients, messages, tenancy, operations, mirror, hosts, chaos-1, chaos-2, soak,
              debian-12, debian-13, install, deploy]
    steps:
      - uses: actions/checkout@v5
        with:
          fetch-depth: 0 # The upgrade tests build earlier releases.
          persist-credentials: false
      - uses: ./.github/actions/toolchain
      - run: ./tools/test full --job ${{ matrix.job }}
      - if: always()
        uses: actions/upload-artifact@v6
        with:
          name: full-${{ matrix.job }}
          path: |
            build/test-logs
            build/chaos
            build-coverage/report

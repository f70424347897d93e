# Runs all tests at full length. The run enforces time limits and takes longer than GitHub's own runners allow, so it needs
# a self-hosted runner. docs/internals/testing.md lists the requirements.
name: Nightly

on:
  schedule:
    - cron: "17 1 * * *"
  workflow_dispatch:

permissions:
  contents: read

concurrency:
  group: nightly

jobs:
  nightly:
    runs-on: [self-hosted, linux]
    timeout-minutes: 1400
    steps:
      - uses: actions/checkout@v5
        with:
          fetch-depth: 0 # The upgrade tests build the previous release.
          persist-credentials: false
      - uses: mamba-org/setup-micromamba@v2 # tools/setup takes the tests' S3 server from conda-forge.
        with:
          init-shell: none
      - run: ./tools/test nightly
      - if: always()
        run: ./tools/test nightly --report
      - if: always()
        uses: actions/upload-artifact@v6
        with:
          name: nightly-reports
          path: |
            build/test-logs
            build/chaos
            build-coverage/report

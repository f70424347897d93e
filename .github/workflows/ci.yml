# Runs the merge check for each change. docs/internals/testing.md says what it covers.
name: CI

on:
  pull_request:
  push:
    branches: [main]

permissions:
  contents: read

concurrency:
  group: ci-${{ github.ref }}
  cancel-in-progress: ${{ github.event_name == 'pull_request' }}

jobs:
  ci:
    runs-on: ubuntu-24.04
    timeout-minutes: 120 # The first run also fills the caches.
    container:
      image: debian:12
      # The tests create network namespaces and mount loop devices. --init reaps the nodes that they kill.
      options: --privileged --init --volume /dev:/dev
    env:
      CCACHE_DIR: /var/cache/tidemq/ccache
      CCACHE_MAXSIZE: 1G
      TIDE_ANALYZE_CACHE: /var/cache/tidemq/analyze
    steps:
      - name: Install git, without which the checkout has no history
        run: apt-get update && apt-get install -y --no-install-recommends git ca-certificates curl zstd
      - uses: actions/checkout@v5
        with:
          fetch-depth: 0
          persist-credentials: false
      - uses: actions/cache@v5
        with:
          path: /var/cache/tidemq
          key: ci-${{ github.sha }}
          restore-keys: ci-
      - run: git config --global --add safe.directory "$GITHUB_WORKSPACE"
      - uses: ./.github/actions/toolchain
      - run: .ci/run
      - if: failure()
        uses: actions/upload-artifact@v6
        with:
          name: test-logs
          path: build/test-logs

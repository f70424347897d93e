# Builds the archives, RPMs, Debian packages and the development image for a tag, and attaches them to a draft release.
# docs/internals/packaging.md describes them. Nothing is cached, so the libraries have Debian's newest security updates.
name: Release

on:
  push:
    tags: ["v*"]

permissions:
  contents: read

jobs:
  build:
    strategy:
      fail-fast: false
      matrix:
        include: # Each is built on its own processor, because a cross-build cannot be trained.
          - { arch: amd64, runner: ubuntu-24.04 }
          - { arch: arm64, runner: ubuntu-24.04-arm }
    runs-on: ${{ matrix.runner }}
    timeout-minutes: 90
    container:
      image: debian:12
      options: --privileged --init # The test creates namespaces and mounts.
    steps:
      - name: Install what the actions need
        run: apt-get update && apt-get install -y --no-install-recommends git ca-certificates curl
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - run: git config --global --add safe.directory "$GITHUB_WORKSPACE"
      - name: Check that the tag names this version
        run: grep -F "project(tidemq VERSION ${GITHUB_REF_NAME#v} " CMakeLists.txt
      - uses: ./.github/actions/toolchain
      - run: tools/setup build portable
      - run: tools/package
      - run: tools/package --portable --rpm
      - run: cluster-tests/deploy/portable --dist dist --no-bucket ${{ matrix.arch }}
      - name: Build the development image
        env:
          STORAGE_DRIVER: vfs # The job's own file system is already an overlay.
        shell: bash
        run: |
          apt-get install -y --no-install-recommends podman
          image=$(tools/deploy/containers --build build-package --only tidemq-dev)
          podman tag "$image" localhost/tidemq-dev:latest # The manual uses this name.
          # The OCI format would drop the health check.
          podman save --format docker-archive "$image" localhost/tidemq-dev:latest |
            gzip >"dist/tidemq-dev-${GITHUB_REF_NAME#v}-${{ matrix.arch }}.tar.gz"
      - uses: actions/upload-artifact@v6
        with:
          name: ${{ matrix.arch }}
          path: dist/tidemq-*
          if-no-files-found: error

  draft:
    needs: build
    runs-on: ubuntu-24.04
    permissions:
      contents: write
    steps:
      - uses: actions/download-artifact@v6
        with:
          merge-multiple: true
      - run: sha256sum tidemq-* >SHA256SUMS
      - run: gh release create "$GITHUB_REF_NAME" --draft --verify-tag --notes "See CHANGELOG.md." tidemq-* SHA256SUMS
        env:
          GH_TOKEN: ${{ github.token }}
          GH_REPO: ${{ github.repository }}

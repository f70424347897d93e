name: Toolchain
description: Installs the compilers and runtimes that tools/setup requires, but does not install.
runs:
  using: composite
  steps:
    - uses: mamba-org/setup-micromamba@v2 # tools/setup also takes the tests' servers from conda-forge.
      with:
        init-shell: none
    - uses: actions/setup-go@v6
      with:
        go-version-file: tools/terraform/go.mod
    - uses: actions/setup-java@v5
      with:
        distribution: temurin
        java-version: 25
    - uses: stCarolas/setup-maven@v5
      with:
        maven-version: 3.10.3
    - uses: actions/setup-node@v6
      with:
        node-version: 26
    - uses: dtolnay/rust-toolchain@stable
    - run: tools/toolchain "$RUNNER_TEMP/toolchain" >>"$GITHUB_PATH"
      shell: bash

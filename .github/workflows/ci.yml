name: CI

on:
  push:
    branches: [main]
  pull_request:
  workflow_call:

permissions:
  contents: read

jobs:
  test:
    runs-on: ubuntu-24.04
    # A cold run takes at most 50 minutes on an idle machine with two cores.
    timeout-minutes: 75
    container:
      image: swift:6.3.1-bookworm
      # The disk and network tests mount file systems and create network namespaces.
      options: --init --privileged
    steps:
      - name: Install make
        run: apt-get update -qq && apt-get install -y -qq --no-install-recommends make
      - uses: actions/checkout@v4
      - name: Install micromamba, with which make installs the S3 server and Helm
        uses: mamba-org/setup-micromamba@v2
        with:
          init-shell: none
      - name: Lint and test
        run: .ci/run
      - name: Upload the logs
        if: ${{ !cancelled() }}
        uses: actions/upload-artifact@v4
        with:
          name: logs
          path: |
            .build/*.log
            .build/logs
          include-hidden-files: true

  test-arm64:
    runs-on: ubuntu-24.04-arm
    timeout-minutes: 60
    container:
      image: swift:6.3.1-bookworm
      options: --init --privileged
    steps:
      - name: Install make
        run: apt-get update -qq && apt-get install -y -qq --no-install-recommends make
      - uses: actions/checkout@v4
      - name: Test the broker, the client and the tools
        run: make test RERUN=1

  # The README's first command compiles Martlet inside this stage, which no other job runs.
  dockerfile:
    strategy:
      fail-fast: false
      matrix:
        runner: [ubuntu-24.04, ubuntu-24.04-arm]
    runs-on: ${{ matrix.runner }}
    timeout-minutes: 45
    steps:
      - uses: actions/checkout@v4
      - name: Build the compile stage of the Dockerfile
        run: docker build --file docker/Dockerfile --target build --tag martlet-build .
      - name: Run the compiled binary
        run: docker run --rm martlet-build /src/martlet version

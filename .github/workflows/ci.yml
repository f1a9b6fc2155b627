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
    # .ci/run limits itself to 75 minutes. The rest is for pulling the image and uploading the logs.
    timeout-minutes: 90
    container:
      image: swift:6.3.1-bookworm
      # The disk and network tests mount file systems and create network namespaces.
      options: --init --privileged
    steps:
      - name: Install make
        run: apt-get update -qq && apt-get install -y -qq --no-install-recommends make
      - uses: actions/checkout@v4
        with:
          # The test runner compares with an earlier commit to find the components that changed.
          fetch-depth: 0
      - name: Install micromamba, with which make installs the S3 server and Helm
        uses: mamba-org/setup-micromamba@v2
        with:
          init-shell: none
      - name: Lint and test
        run: .ci/run
        env:
          MARTLET_TEST_BASE: ${{ github.event.pull_request.base.sha || github.event.before }}
      - name: Upload the logs
        if: ${{ !cancelled() }}
        uses: actions/upload-artifact@v4
        with:
          name: logs
          path: |
            .build/*.log
            .build/logs
          include-hidden-files: true

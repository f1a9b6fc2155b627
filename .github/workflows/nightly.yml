# Runs the tests of all tiers every night, including the extended tier, which CI omits.
name: Nightly

on:
  schedule:
    - cron: "17 2 * * *"
  workflow_dispatch:

permissions:
  contents: read

jobs:
  test:
    runs-on: ubuntu-24.04
    timeout-minutes: 240
    container:
      image: swift:6.3.1-bookworm
      # The disk and network tests mount file systems and create network namespaces.
      options: --init --privileged
    steps:
      - name: Install make
        run: apt-get update -qq && apt-get install -y -qq --no-install-recommends make
      - uses: actions/checkout@v4
      - name: Install micromamba, with which make installs the servers that Debian does not package
        uses: mamba-org/setup-micromamba@v2
        with:
          init-shell: none
      - name: Lint and test
        run: make test-all RERUN=1
      - name: Upload the logs
        if: ${{ !cancelled() }}
        uses: actions/upload-artifact@v4
        with:
          name: logs
          path: |
            .build/*.log
            .build/logs
          include-hidden-files: true

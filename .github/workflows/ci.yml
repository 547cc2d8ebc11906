name: CI

on:
  push:
    branches: [main]
  pull_request:
  schedule:
    - cron: "17 2 * * *"
  workflow_dispatch:

permissions:
  contents: read

jobs:
  test:
    name: Tests (${{ matrix.command }})
    if: github.event_name == 'push' || github.event_name == 'pull_request'
    runs-on: ubuntu-24.04
    container:
      image: swift:6.3-bookworm
      # The tests of mounts need FUSE.
      options: --privileged
    timeout-minutes: 90
    strategy:
      fail-fast: false
      matrix:
        command: [.ci/run, scripts/check quick]
    steps:
      - uses: actions/checkout@v4
      # The runner owns the clone, and the container runs as root.
      - run: git config --global --add safe.directory "$GITHUB_WORKSPACE"
      - run: ${{ matrix.command }}

  check:
    name: Slow checks (${{ matrix.checks }})
    if: github.event_name == 'schedule' || github.event_name == 'workflow_dispatch'
    runs-on: ubuntu-24.04
    container:
      image: swift:6.3-bookworm
      # Some checks make network and mount namespaces.
      options: --privileged
    timeout-minutes: 180
    strategy:
      fail-fast: false
      matrix:
        # The checks of one job share a build.
        checks:
          - test tls documents verbs models fuzz swift-syntax package
          - seeds measurements system samples upgrade monitoring page namespaces mirror deployment soaks
          - backup files mirror-store store verbs-store
          - slow storage streams everything
          - python retrieval allocations shop
    steps:
      - uses: actions/checkout@v4
      - run: git config --global --add safe.directory '*'
      # Valkey, Python and Kubernetes come from conda-forge.
      - uses: mamba-org/setup-micromamba@v2
        with:
          init-shell: none
      - run: scripts/check ${{ matrix.checks }}

name: Nightly

on:
  schedule:
    - cron: "17 2 * * *"
  workflow_dispatch:

permissions:
  contents: read

jobs:
  part:
    strategy:
      fail-fast: false
      matrix:
        part: [tests, simulations, chaos, fleet, upgrades, mutants, release]
        runner: [ubuntu-24.04]
        include:
          - { part: simulations, runner: ubuntu-24.04-arm }
          - { part: release, runner: ubuntu-24.04-arm }
    runs-on: ${{ matrix.runner }}
    steps:
      - uses: actions/checkout@v4
        with:
          # Upgrades build the released commits.
          fetch-depth: 0
          persist-credentials: false
      - run: .ci/in-debian .ci/nightly ${{ matrix.part }}

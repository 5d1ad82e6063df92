# The tests make namespaces of their own, so the runner needs `container.privileged: true`.
# Its `container.options` needs `--init`, because the tests leave orphans when they kill a daemon.
# A job is then root on the runner's machine: give this runner a VM of its own.
name: test

on:
  push:
    branches: [main]
  pull_request:

jobs:
  gate:
    runs-on: docker
    timeout-minutes: 60
    strategy:
      fail-fast: false
      matrix:
        options: [--fresh, --gate --part 1/4, --gate --part 2/4, --gate --part 3/4, --gate --part 4/4]
    container:
      image: node:26-bookworm  # Debian 12 with git, and with Node.js for the checkout
    steps:
      - uses: actions/checkout@v4
        with:
          persist-credentials: false
      - run: scripts/test ${{ matrix.options }}

name: test

on:
  push:
    branches: [main]
  pull_request:

permissions:
  contents: read

jobs:
  gate:
    runs-on: ubuntu-latest
    timeout-minutes: 60
    strategy:
      fail-fast: false
      matrix:
        options: [--fresh, --gate --part 1/4, --gate --part 2/4, --gate --part 3/4, --gate --part 4/4]
    container:
      image: debian:12
      # The tests make namespaces of their own, and leave orphans when they kill a daemon.
      options: --privileged --init
    steps:
      - name: Install git, so that the checkout is a repository
        run: apt-get update && apt-get install -y --no-install-recommends ca-certificates git
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - name: Give the checkout to root, because git refuses that of another user
        run: chown -R root:root .
      - run: scripts/test ${{ matrix.options }}

  image:
    runs-on: ubuntu-latest
    timeout-minutes: 20
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - run: docker build -t qlop .
      - run: docker run --rm --network none qlop --version

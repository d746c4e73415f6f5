# Each job only calls a script of this repository, so that a contributor can repeat it.
name: CI
on:
  push:
    branches: [main]
  pull_request:
permissions:
  contents: read
jobs:
  test:
    strategy:
      fail-fast: false
      matrix:
        debian: [12, 13]
        command: [.ci/run, tests/plain-build g++, tests/plain-build clang++-19, tests/debian/check]
    runs-on: ubuntu-24.04
    timeout-minutes: 90
    container:
      image: debian:${{ matrix.debian }}
      options: --init --privileged
    steps:
      - uses: actions/checkout@v4
      - run: ${{ matrix.command }}

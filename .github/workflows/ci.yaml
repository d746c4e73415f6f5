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
        debian: [bookworm, trixie]
        command: [.ci/run, tests/plain-build g++, tests/plain-build clang++-22, tests/debian/check]
    runs-on: ubuntu-24.04
    timeout-minutes: 90
    container:
      image: gcc:16-${{ matrix.debian }}
      options: --init --privileged
    steps:
      - uses: actions/checkout@v4
        with:
          fetch-depth: 0  # The linters must know which files are new.
      - uses: actions/setup-node@v4
        with:
          node-version: 26
      - run: git config --global --add safe.directory "$PWD"
      - name: Install CMake
        run: >
          curl --fail --location https://github.com/Kitware/CMake/releases/download/v4.4.4/cmake-4.4.4-linux-x86_64.tar.gz |
          tar --extract --gzip --strip-components=1 --directory=/usr/local --exclude=man
      - run: ${{ matrix.command }}

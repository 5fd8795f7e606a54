# Builds fleet, and runs the unit tests, lint, the sanitizers and clang-tidy. This workflow has not run on GitHub Actions yet.
# The lab needs privileges that these containers lack, so no host, container or story runs here: .ci/run is the complete check.
name: check

on: [push, pull_request]

permissions:
  contents: read

jobs:
  quick:
    name: Debian ${{ matrix.debian }}
    runs-on: ubuntu-latest
    timeout-minutes: 60
    strategy:
      fail-fast: false
      matrix:
        debian: [12, 13]
    container:
      image: debian:${{ matrix.debian }}
      options: --init # Reaps the orphans of tests.
    steps:
      # Without git, the checkout would be no repository.
      - run: apt-get update && apt-get install -y --no-install-recommends ca-certificates git
      - uses: actions/checkout@v4
        with:
          persist-credentials: false
          fetch-depth: 0 # clang-tidy checks what has changed since the last release.
      - uses: actions/setup-node@v4
        with:
          node-version: 26
      - run: ./tools/setup check
      - run: ./tools/setup-web
      - run: ./tools/check --ci --quick

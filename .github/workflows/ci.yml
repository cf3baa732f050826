name: CI

on:
  push:
    branches: [main]
  pull_request:
  workflow_call:

permissions:
  contents: read

jobs:
  check:
    runs-on: ubuntu-latest
    timeout-minutes: 60
    # `npm run check` installs programs from Debian, as root
    container:
      image: node:20-bookworm
      options: --init --shm-size=4g
    steps:
      - uses: actions/checkout@d23441a48e516b6c34aea4fa41551a30e30af803 # v6.1.0
        with:
          # the tests run earlier releases
          fetch-depth: 0
          persist-credentials: false
      - run: git config --system --add safe.directory "$GITHUB_WORKSPACE"
      - uses: mamba-org/setup-micromamba@d7c9bd84e824b79d2af72a2d4196c7f4300d3476 # v3.0.0
        with:
          init-shell: none
      - run: npm run check
      # the release's workflow accepts these receipts
      - uses: actions/upload-artifact@bbbca2ddaa5d8feaa63e36b76fdaad77386f024f # v7.0.0
        with:
          name: passed-ci
          path: .build/passed
          include-hidden-files: true

  containers:
    runs-on: ubuntu-latest
    timeout-minutes: 30
    steps:
      - uses: actions/checkout@d23441a48e516b6c34aea4fa41551a30e30af803 # v6.1.0
        with:
          persist-credentials: false
      - uses: actions/setup-node@249970729cb0ef3589644e2896645e5dc5ba9c38 # v6.5.0
        with:
          node-version: 24
      - run: npm ci
      - run: npm run test:slow -- test/project/deploy/containers
        env:
          MILLRACE_TEST_CONTAINERS: docker

  versions:
    name: Node ${{ matrix.node }}, Postgres ${{ matrix.postgres }}
    runs-on: ubuntu-latest
    timeout-minutes: 20
    strategy:
      fail-fast: false
      matrix:
        include:
          - { node: 20, postgres: 14 }
          - { node: 22, postgres: 15 }
          - { node: 24, postgres: 16 }
          - { node: 26, postgres: 17 }
          - { node: 24, postgres: 18 }
          - { node: 26, postgres: 19 }
    steps:
      - uses: actions/checkout@d23441a48e516b6c34aea4fa41551a30e30af803 # v6.1.0
        with:
          fetch-depth: 0
          persist-credentials: false
      - uses: actions/setup-node@249970729cb0ef3589644e2896645e5dc5ba9c38 # v6.5.0
        with:
          node-version: ${{ matrix.node }}
      # not a service, because it needs the settings and the locale of the tests' own server
      - name: Start Postgres
        run: >-
          docker run --detach --name postgres --shm-size=1g --publish 127.0.0.1:5432:5432
          --env POSTGRES_PASSWORD=postgres --env LANG=C.UTF-8 postgres:${{ matrix.postgres }}
          -c fsync=off -c max_connections=300 -c max_prepared_transactions=50
          -c shared_preload_libraries=pg_stat_statements -c pg_stat_statements.track=none -c pg_stat_statements.max=100000
      - run: npm ci
      - run: until docker exec postgres pg_isready --host=127.0.0.1; do sleep 1; done
        timeout-minutes: 1
      # every file that isn't slow, including those that `npm test` has no time for
      - run: npm run test:slow -- --project=main
        env:
          MILLRACE_TEST_DATABASE_URL: postgres://postgres:postgres@127.0.0.1:5432/postgres

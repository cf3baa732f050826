name: Audit

on:
  schedule:
    - cron: '43 4 * * 1'
  workflow_dispatch:

permissions:
  contents: read

jobs:
  audit:
    runs-on: ubuntu-latest
    timeout-minutes: 10
    strategy:
      fail-fast: false
      matrix:
        include:
          # what users install
          - { folder: ., flags: --omit=dev }
          # the tools, and what the build puts into the package, such as the console
          - { folder: ., flags: --audit-level=high }
          - { folder: docs, flags: --audit-level=high }
          - { folder: bench, flags: --audit-level=high }
          - { folder: .ci/provider-sdks, flags: --audit-level=high }
    steps:
      - uses: actions/checkout@d23441a48e516b6c34aea4fa41551a30e30af803 # v6.1.0
        with:
          persist-credentials: false
      - uses: actions/setup-node@249970729cb0ef3589644e2896645e5dc5ba9c38 # v6.5.0
        with:
          node-version: 24
      - run: npm audit --package-lock-only ${{ matrix.flags }}
        working-directory: ${{ matrix.folder }}

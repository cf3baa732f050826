name: Release

on:
  push:
    tags: ['v*']

permissions:
  contents: read

jobs:
  # first, so that a wrong tag fails in minutes
  tag:
    runs-on: ubuntu-latest
    timeout-minutes: 5
    steps:
      - uses: actions/checkout@d23441a48e516b6c34aea4fa41551a30e30af803 # v6.1.0
        with:
          # the tag has to be on main
          fetch-depth: 0
          persist-credentials: false
      - uses: actions/setup-node@249970729cb0ef3589644e2896645e5dc5ba9c38 # v6.5.0
        with:
          node-version: 24
          package-manager-cache: false
      - run: npm run release -- --tag-only
      - id: parts
        run: echo "names=$(node scripts/suites/main.mjs parts | jq -Rnc '[inputs] - ["checks", "ci"]')" >> "$GITHUB_OUTPUT"
    outputs:
      parts: ${{ steps.parts.outputs.names }}

  ci:
    needs: tag
    uses: ./.github/workflows/ci.yml

  tests:
    needs: tag
    runs-on: ubuntu-latest
    timeout-minutes: 120
    strategy:
      fail-fast: false
      matrix:
        part: ${{ fromJSON(needs.tag.outputs.parts) }}
    container:
      image: node:20-bookworm
      # the test of the containers needs mounts and network namespaces
      options: --init --shm-size=4g --privileged
    steps:
      - uses: actions/checkout@d23441a48e516b6c34aea4fa41551a30e30af803 # v6.1.0
        with:
          fetch-depth: 0
          persist-credentials: false
      - run: git config --system --add safe.directory "$GITHUB_WORKSPACE"
      - uses: mamba-org/setup-micromamba@d7c9bd84e824b79d2af72a2d4196c7f4300d3476 # v3.0.0
        with:
          init-shell: none
      - run: npm run check -- release ${{ matrix.part }}
      - uses: actions/upload-artifact@bbbca2ddaa5d8feaa63e36b76fdaad77386f024f # v7.0.0
        with:
          name: passed-${{ matrix.part }}
          path: .build/passed
          include-hidden-files: true
          if-no-files-found: error

  pack:
    needs: [ci, tests]
    runs-on: ubuntu-latest
    timeout-minutes: 20
    steps:
      - uses: actions/checkout@d23441a48e516b6c34aea4fa41551a30e30af803 # v6.1.0
        with:
          # the tag has to be on main
          fetch-depth: 0
          persist-credentials: false
      - uses: actions/setup-node@249970729cb0ef3589644e2896645e5dc5ba9c38 # v6.5.0
        with:
          node-version: 24
          package-manager-cache: false
      - uses: actions/download-artifact@3e5f45b2cfb9172054b4087a40e8e0b5a5461e7c # v8.0.1
        with:
          pattern: passed-*
          merge-multiple: true
          path: .build/passed
      - run: npm ci
      - run: npm run release
      - uses: actions/upload-artifact@bbbca2ddaa5d8feaa63e36b76fdaad77386f024f # v7.0.0
        id: upload
        with:
          name: package
          path: millrace-*.tgz
          if-no-files-found: error
    outputs:
      artifact: ${{ steps.upload.outputs.artifact-id }}

  # Only this job can publish, so it runs no code of the repository or its dependencies.
  publish:
    needs: pack
    runs-on: ubuntu-latest
    timeout-minutes: 10
    # npm only trusts this environment, and it waits for the owner's approval
    environment: npm
    permissions:
      # npm logs in with it, and signs the provenance
      id-token: write
    steps:
      - uses: actions/setup-node@249970729cb0ef3589644e2896645e5dc5ba9c38 # v6.5.0
        with:
          # trusted publishing needs npm 11.5.1 or newer
          node-version: 24
          package-manager-cache: false
      - uses: actions/download-artifact@3e5f45b2cfb9172054b4087a40e8e0b5a5461e7c # v8.0.1
        with:
          # by its id, because a later job could upload another file under the same name
          artifact-ids: ${{ needs.pack.outputs.artifact }}
      - run: npm publish "./millrace-${GITHUB_REF_NAME#v}.tgz" --access public --ignore-scripts
        env:
          NPM_CONFIG_PROVENANCE: true

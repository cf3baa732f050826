name: Hosted check

on: workflow_dispatch

permissions:
  contents: read

jobs:
  hosted:
    if: github.ref == 'refs/heads/main'
    # It has the secrets. Its own rule keeps other branches out, since a branch can change the line above.
    environment: hosted
    runs-on: ubuntu-latest
    timeout-minutes: 30
    steps:
      - uses: actions/checkout@d23441a48e516b6c34aea4fa41551a30e30af803 # v6.1.0
        with:
          persist-credentials: false
      - uses: actions/setup-node@249970729cb0ef3589644e2896645e5dc5ba9c38 # v6.5.0
        with:
          node-version: 24
          package-manager-cache: false
      - run: npm ci
      # A cancellation only signals the step's first process. It has to reach the script, which then drops its schema.
      - run: exec npm run -s --script-shell=bash test:hosted > "$GITHUB_STEP_SUMMARY"
        env:
          HOSTED_DATABASE_URL: ${{ secrets.HOSTED_DATABASE_URL }}
          HOSTED_POOLED_URL: ${{ secrets.HOSTED_POOLED_URL }}
          MILLRACE_DATABASE_CA: ${{ secrets.MILLRACE_DATABASE_CA }}
          HOSTED_APP_URL: ${{ secrets.HOSTED_APP_URL }}
          HOSTED_APP_SECRET: ${{ secrets.HOSTED_APP_SECRET }}

name: Hosted check

on: workflow_dispatch

permissions:
  contents: read

jobs:
  hosted:
    runs-on: ubuntu-latest
    timeout-minutes: 30
    steps:
      - uses: actions/checkout@v6
        with:
          persist-credentials: false
      - uses: actions/setup-node@v6
        with:
          node-version: 24
      - run: npm ci
      # A cancellation only signals the step's first process. It has to reach the script, which then drops its schema.
      - run: exec npm run -s --script-shell=bash test:hosted > "$GITHUB_STEP_SUMMARY"
        env:
          HOSTED_DATABASE_URL: ${{ secrets.HOSTED_DATABASE_URL }}
          HOSTED_POOLED_URL: ${{ secrets.HOSTED_POOLED_URL }}
          HOSTED_APP_URL: ${{ secrets.HOSTED_APP_URL }}
          HOSTED_APP_SECRET: ${{ secrets.HOSTED_APP_SECRET }}

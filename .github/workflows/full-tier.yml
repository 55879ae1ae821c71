name: Full tier
on:
  schedule:
    - cron: "17 2 * * *"
  workflow_dispatch:
permissions:
  contents: read
jobs:
  test:
    runs-on: ubuntu-24.04
    timeout-minutes: 360
    container:
      image: node:26-bookworm
      # The tests create network namespaces and mount file systems.
      options: --privileged --init --shm-size 8g
    steps:
      - uses: actions/checkout@v4
        with:
          # The upgrade tests build earlier releases.
          fetch-depth: 0
      - run: git config --global --add safe.directory "$GITHUB_WORKSPACE"
      - uses: mamba-org/setup-micromamba@v2
        with:
          init-shell: none
      - run: sh scripts/install-test-parts.sh --kubernetes --lifecycle --applications
      - run: npm ci --no-audit --no-fund
      - run: npm run test:full
      - if: failure()
        uses: actions/upload-artifact@v4
        with:
          name: test-evidence
          path: test-evidence

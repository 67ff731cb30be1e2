name: release

# A tag such as v0.9.0 publishes a release. Started by hand, this only rehearses one.
on:
  push:
    tags: ["v[0-9]+.[0-9]+.[0-9]+"]
  workflow_dispatch:

permissions:
  contents: read

jobs:
  files:
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    container: debian:12 # the package lists have Debian's names
    steps:
      - run: apt-get update && apt-get install -y --no-install-recommends ca-certificates git make python3
      - uses: actions/checkout@v6
        with:
          persist-credentials: false
      - run: git config --global --add safe.directory "$PWD"
      - run: make packages .venv/.lab
      - name: The tagged commit was prepared for this version
        if: github.event_name == 'push'
        run: |
          .venv/bin/python -m tests.tools.prepare_release "${GITHUB_REF_NAME#v}"
          git diff --exit-code
      - run: make dist
      - uses: actions/upload-artifact@v7
        with:
          name: dist
          path: dist
          if-no-files-found: error

  parts:
    needs: files
    uses: ./.github/workflows/parts.yml
    with:
      selection: release

  docker-hub:
    needs: files
    uses: ./.github/workflows/docker-hub.yml

  publish:
    if: github.event_name == 'push'
    needs: [parts, docker-hub]
    runs-on: ubuntu-24.04
    timeout-minutes: 10
    permissions:
      contents: write
    steps:
      - uses: actions/download-artifact@v8
        with:
          name: dist
          path: dist
      - run: |
          notes="Before you upgrade, read $GITHUB_SERVER_URL/$GH_REPO/blob/$GITHUB_REF_NAME/CHANGELOG.md"
          gh release create "$GITHUB_REF_NAME" dist/* --verify-tag --title "labkit ${GITHUB_REF_NAME#v}" --notes "$notes"
        env:
          GH_REPO: ${{ github.repository }}
          GH_TOKEN: ${{ github.token }}

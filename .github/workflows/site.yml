name: site

# Started by hand, because the repository must first enable GitHub Pages with the source "GitHub Actions".
on: workflow_dispatch

permissions:
  contents: read

concurrency: site

jobs:
  build:
    runs-on: ubuntu-24.04
    timeout-minutes: 90
    # As in test.yml: the chapters create namespaces, mounts and cgroups.
    container:
      image: debian:12
      options: --privileged --init --volume /tmp
    steps:
      - run: apt-get update && apt-get install -y --no-install-recommends bzip2 ca-certificates curl git make python3
      - uses: actions/checkout@v6
        with:
          persist-credentials: false
      - run: git config --global --add safe.directory "$PWD"
      - uses: mamba-org/setup-micromamba@v3
        with:
          init-shell: none
      # Chapters 23, 26 and 27 need the real kubectl and Helm.
      - run: tests/tools/install-programs build clients
      - run: make packages && python3 -m labkit.setup.packages tests/apt-long.txt
      - run: PATH="$PATH:$PWD/build/clients/bin" make site
        env:
          LABKIT_OFFLINE: images
          REPOSITORY: ${{ github.server_url }}/${{ github.repository }}
      - uses: actions/upload-pages-artifact@v5
        with:
          path: build/site

  publish:
    needs: build
    runs-on: ubuntu-24.04
    permissions:
      pages: write
      id-token: write
    environment: github-pages
    steps:
      - uses: actions/deploy-pages@v5

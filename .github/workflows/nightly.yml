name: nightly

on:
  schedule:
    - cron: "17 2 * * *"
  workflow_dispatch:

permissions:
  contents: read

jobs:
  parts:
    uses: ./.github/workflows/parts.yml
    with:
      selection: all
      hypothesis-profile: explores

  # The parts have only a sample, on Debian's User-Mode Linux: DNS and clusters need labkit's kernel,
  # whose build takes 15 minutes.
  rootless:
    name: the course as an ordinary user on cgroup v2
    runs-on: ubuntu-24.04
    timeout-minutes: 350
    container:
      image: debian:12
      options: --privileged --init --volume /tmp
    env:
      LABKIT_OFFLINE: images
    steps:
      - run: apt-get update && apt-get install -y --no-install-recommends ca-certificates git make python3
      - uses: actions/checkout@v6
        with:
          persist-credentials: false
      - run: git config --global --add safe.directory "$PWD"
      - run: make packages kernel && python3 -m labkit.setup.packages tests/apt-long.txt
      - run: >-
          LABKIT_LINUX="$PWD/.venv/lib/labkit/linux" python3 -m tests.tools.rootless.as_user
          --cgroup-v2 --downloads python -m tests.tools.rootless.course

  docker-hub:
    uses: ./.github/workflows/docker-hub.yml

name: test

on:
  push:
    branches: [main]
  pull_request:

permissions:
  contents: read

concurrency:
  group: ${{ github.workflow }}-${{ github.ref }}
  cancel-in-progress: true

jobs:
  quick:
    name: make test, as an ordinary user
    runs-on: ubuntu-24.04
    timeout-minutes: 20
    steps:
      - uses: actions/checkout@v6
        with:
          fetch-depth: 0 # the upgrade tests read the earlier releases
          persist-credentials: false
      - run: sudo make packages
      # Ubuntu forbids unprivileged user namespaces by default, and a rootless lab needs them.
      - run: sudo sysctl kernel.apparmor_restrict_unprivileged_userns=0
      - run: make test

  ci:
    name: .ci/run, as root
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    # The package lists have Debian's names. The tests create namespaces, mounts and cgroups.
    container:
      image: debian:12
      options: --privileged --init --volume /tmp
    steps:
      - run: apt-get update && apt-get install -y --no-install-recommends bzip2 ca-certificates curl git make npm python3
      - uses: actions/checkout@v6
        with:
          fetch-depth: 0 # the upgrade tests read the earlier releases
          persist-credentials: false
      - uses: mamba-org/setup-micromamba@v3
        with:
          init-shell: none
      # The checkout belongs to the runner's user, and git refuses it to the container's root.
      - run: git config --global --add safe.directory "$PWD"
      # The runner's Ubuntu forbids unprivileged user namespaces, in its containers too.
      - run: echo 0 > /proc/sys/kernel/apparmor_restrict_unprivileged_userns
      - run: .ci/run

name: docker-hub

# For nightly.yml and release.yml, whose other jobs run against imitations of the official images.
# This costs about twelve of Docker Hub's anonymous pulls, and fails if a stand-in takes an image's place.
on:
  workflow_call:
  workflow_dispatch:

permissions:
  contents: read

jobs:
  course:
    name: the course as an ordinary user with the real Docker Hub
    runs-on: ubuntu-24.04
    timeout-minutes: 350
    container:
      image: debian:12
      options: --privileged --init --volume /tmp
    steps:
      - run: apt-get update && apt-get install -y --no-install-recommends bzip2 ca-certificates curl git make python3
      - uses: actions/checkout@v6
        with:
          persist-credentials: false
      - uses: mamba-org/setup-micromamba@v3
        with:
          init-shell: none
      - run: git config --global --add safe.directory "$PWD"
      # The runner's Ubuntu forbids unprivileged user namespaces, in its containers too.
      - run: echo 0 > /proc/sys/kernel/apparmor_restrict_unprivileged_userns
      - run: make packages && python3 -m labkit.setup.packages tests/apt-long.txt && chmod 666 /dev/net/tun
      - run: micromamba create --quiet --yes --prefix /opt/programs --channel conda-forge kubernetes-server=1.34 kubernetes-client=1.34 etcd kubernetes-helm
      - run: >-
          python3 -m tests.tools.rootless.as_user --internet --path /opt/programs/bin
          python -m tests.tools.rootless.course --no-stand-ins chapter rehearsal milestone

name: parts

# Runs each part of tests/tools/parts.py in a job of its own, for nightly.yml and release.yml.
on:
  workflow_call:
    inputs:
      selection:
        description: "`release` or `all`"
        type: string
        required: true
      hypothesis-profile:
        description: A profile of tests/conftest.py
        type: string
        default: lands

permissions:
  contents: read

jobs:
  list:
    runs-on: ubuntu-24.04
    timeout-minutes: 5
    outputs:
      names: ${{ steps.list.outputs.names }}
    steps:
      - uses: actions/checkout@v6
        with:
          persist-credentials: false
      - id: list
        run: |
          names=$(python3 -m tests.tools.parts "$SELECTION")
          echo "names=$names" >>"$GITHUB_OUTPUT"
        env:
          SELECTION: ${{ inputs.selection }}

  run:
    name: ${{ matrix.part }}
    needs: list
    runs-on: ubuntu-24.04
    timeout-minutes: 120
    strategy:
      fail-fast: false
      matrix:
        part: ${{ fromJSON(needs.list.outputs.names) }}
    # The package lists have Debian's names. The tests create namespaces, mounts and cgroups.
    container:
      image: debian:12
      options: --privileged --init --volume /tmp
    steps:
      - run: apt-get update && apt-get install -y --no-install-recommends bzip2 ca-certificates curl git make npm python3
      - uses: actions/checkout@v6
        with:
          fetch-depth: 0 # the upgrade tests install the earlier releases
          persist-credentials: false
      - uses: mamba-org/setup-micromamba@v3
        with:
          init-shell: none
      # The checkout belongs to the runner's user, and git refuses it to the container's root.
      - run: git config --global --add safe.directory "$PWD"
      # The runner's Ubuntu forbids unprivileged user namespaces, in its containers too.
      - run: echo 0 > /proc/sys/kernel/apparmor_restrict_unprivileged_userns
      - run: make test-release ARGS="$PART"
        env:
          PART: ${{ matrix.part }}
          HYPOTHESIS_PROFILE: ${{ inputs.hypothesis-profile }}

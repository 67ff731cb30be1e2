name: image

# Publishes ghcr.io/OWNER/REPOSITORY:TAG for a class (docs/hosting.md).
on:
  workflow_dispatch:
    inputs:
      tag:
        description: The image's tag
        default: latest

permissions:
  contents: read
  packages: write

jobs:
  publish:
    runs-on: ubuntu-24.04
    timeout-minutes: 120
    steps:
      - uses: actions/checkout@v6
        with:
          persist-credentials: false
      - uses: docker/setup-qemu-action@v4
      - uses: docker/setup-buildx-action@v4
      - uses: docker/login-action@v4
        with:
          registry: ghcr.io
          username: ${{ github.actor }}
          password: ${{ github.token }}
      # An image's name is in lower case.
      - run: >
          docker buildx build --push --platform linux/amd64,linux/arm64 --build-arg KERNEL=none
          --file binder/Dockerfile --tag "ghcr.io/${GITHUB_REPOSITORY,,}:$TAG" .
        env:
          TAG: ${{ inputs.tag }}

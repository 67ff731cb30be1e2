# Runs release.sh for each push to main. In the repository's settings, under Actions, add:
#   the variable REGISTRY        where images go: a registry's host, and your account there
#   the variable REGISTRY_USER   that account
#   the secret REGISTRY_TOKEN    its token, with the right to push
#   the secret KUBECONFIG        the text of a kubeconfig that may change only this application
name: Release
on:
  push:
    branches: [main]
permissions:
  contents: read
concurrency: release  # two releases must not overtake each other
jobs:
  release:
    runs-on: ubuntu-latest  # it has docker, kubectl and helm
    timeout-minutes: 20
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - name: Log in to the registry and the cluster
        env:
          REGISTRY: ${{ vars.REGISTRY }}
          REGISTRY_USER: ${{ vars.REGISTRY_USER }}
          REGISTRY_TOKEN: ${{ secrets.REGISTRY_TOKEN }}
          KUBECONFIG_TEXT: ${{ secrets.KUBECONFIG }}
        run: |
          printenv REGISTRY_TOKEN | docker login "${REGISTRY%%/*}" --username "$REGISTRY_USER" --password-stdin
          umask 077
          printenv KUBECONFIG_TEXT > "$RUNNER_TEMP/kubeconfig"
          echo "KUBECONFIG=$RUNNER_TEMP/kubeconfig" >> "$GITHUB_ENV"
          # An account's name may have capitals, but an image's must be in lower case.
          echo "REGISTRY=${REGISTRY,,}" >> "$GITHUB_ENV"
      - run: chmod +x release.sh && ./release.sh

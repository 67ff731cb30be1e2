#!/bin/sh
# Tests the commit that is checked out, pushes its image to $REGISTRY, and releases it.
set -eu
: "${REGISTRY:?must name a registry, such as localhost:5000}"
# An account's name may have capitals, but an image's must be in lower case.
image=$(echo "$REGISTRY" | tr '[:upper:]' '[:lower:]')/poll:$(git rev-parse --short HEAD)

echo "Testing $image"
docker build -q -t "$image" .
docker run --rm "$image" python -c "import app; assert app.app.test_client().get('/').status_code == 200"

echo "Releasing $image"
docker push -q "$image"
# The namespace must exist: an account that may change only this application cannot create it.
helm upgrade --install poll ./chart --namespace poll --set image="$image" --wait --timeout 2m

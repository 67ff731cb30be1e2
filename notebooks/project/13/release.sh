#!/bin/sh
# Tests the commit that is checked out, pushes its image to $REGISTRY, and releases it.
set -eu
image=${REGISTRY:?must name a registry, such as localhost:5000}/poll:$(git rev-parse --short HEAD)

echo "Testing $image"
docker build -q -t "$image" .
docker run --rm "$image" python -c "import app; assert app.app.test_client().get('/').status_code == 200"

echo "Releasing $image"
docker push -q "$image"
helm upgrade --install poll ./chart --namespace poll --create-namespace --set image="$image" --wait --timeout 2m

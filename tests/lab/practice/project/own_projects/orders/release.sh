#!/bin/sh
set -eu
tag=$(git rev-parse --short HEAD)
docker build -q -t "$REGISTRY/orders:$tag" .
docker run --rm "$REGISTRY/orders:$tag" node --check server.cjs
docker push -q "$REGISTRY/orders:$tag"
kubectl kustomize . | sed "s|registry.example/shop/orders:latest|$REGISTRY/orders:$tag|" | kubectl apply -f -
kubectl rollout status deployment/api --timeout 3m

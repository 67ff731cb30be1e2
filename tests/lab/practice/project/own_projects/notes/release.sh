#!/bin/sh
set -eu
tag=$(git rev-parse --short HEAD)
docker build -q -t "$REGISTRY/notes:$tag" .
docker run --rm --entrypoint python "$REGISTRY/notes:$tag" -c "compile(open('notes.py').read(), 'notes.py', 'exec')"
docker push -q "$REGISTRY/notes:$tag"
helm upgrade --install live chart -n notes --create-namespace --set "image.repository=$REGISTRY/notes" --set-string "image.tag=$tag" --wait

#!/bin/sh
set -eu
tag=$(git rev-parse --short HEAD)
docker build -q -t "$REGISTRY/guestbook:$tag" .
docker run --rm "$REGISTRY/guestbook:$tag" php -l index.php
docker push -q "$REGISTRY/guestbook:$tag"
helm upgrade --install live chart -n guestbook --create-namespace --set "image.repository=$REGISTRY/guestbook" --set-string "image.tag=$tag" --wait

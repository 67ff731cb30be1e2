# A private registry for practice. The user is student, with the password "open sesame".
name: releases
services:
  registry:
    image: registry:3
    ports:
      - "127.0.0.1:${REGISTRY_PORT}:5000"
    environment:
      REGISTRY_AUTH: htpasswd
      REGISTRY_AUTH_HTPASSWD_REALM: releases
      REGISTRY_AUTH_HTPASSWD_PATH: /auth/htpasswd
    volumes:
      - ./htpasswd:/auth/htpasswd:ro
    healthcheck:
      # Without a password, a refusal is the right answer.
      test: wget -O- http://127.0.0.1:5000/v2/ 2>&1 | grep -q 401
      interval: 1s
      retries: 60

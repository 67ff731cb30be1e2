# Every way to ask for a variable.
name: ${PROJECT:-vars}
services:
  show:
    image: ${REGISTRY:+$REGISTRY/}busybox${TAG:+:$TAG}
    command: ["sh", "-c", "echo $$HOME ${GREETING-hello} ${EMPTY:-filled} ${EMPTY-kept}"]
    environment:
      PASSED:
      NESTED: ${MISSING:-${ALSO_MISSING:-$PASSED}}
      URL: http://${HOST:-localhost}:${PORT:-80}/
      MULTI: ${LINES}
    labels: {com.example.version: "${TAG}"}

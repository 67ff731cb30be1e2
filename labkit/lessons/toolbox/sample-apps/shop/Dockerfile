FROM busybox:1.38-musl AS tools
RUN mkdir /data

FROM python:3.15-slim
# For health checks: the slim image has no HTTP client.
COPY --from=tools /bin/busybox /bin/wget /bin/
# A new volume at /data gets this directory's owner.
COPY --from=tools --chown=1000:1000 /data /data
# The base image has no bytecode, and the application's user cannot write it at each start.
RUN python -c "import http.server, pathlib, signal"
WORKDIR /app
COPY shop.py index.html ./
USER 1000:1000
EXPOSE 8080
ARG VERSION=1
ENV VERSION=$VERSION PYTHONUNBUFFERED=1
CMD ["python", "shop.py"]

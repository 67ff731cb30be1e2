FROM python:3.15-slim
# For requests from inside a container: the slim image has no HTTP client.
COPY --from=busybox:1.38-musl /bin/busybox /bin/wget /bin/
WORKDIR /app
COPY voting.py clients.py ./
# The base image has no bytecode, and the application's user cannot write it at each start.
RUN python -c "import voting"
USER 1000:1000
EXPOSE 8080
ENTRYPOINT ["python", "-u", "voting.py"]
CMD ["vote"]

FROM debian:12 AS build
RUN apt-get update && apt-get install -y gcc libc6-dev
COPY server.c .
RUN gcc -static -o /server server.c

FROM scratch
COPY --from=build /server /server
ENTRYPOINT ["/server"]

# Four members of one cluster, written once.
x-logging: &logging
  driver: json-file
  options: {max-size: 10m, max-file: 3}
x-member: &member
  image: minio/minio:latest
  command: server --console-address ":9001" http://minio{1...2}/data{1...2}
  expose: ["9000", "9001"]
  logging: *logging
  environment: &credentials
    MINIO_ROOT_USER: minioadmin
    MINIO_ROOT_PASSWORD: minioadmin
  healthcheck:
    test: ["CMD", "mc", "ready", "local"]
    interval: 5s
    timeout: 5s
    retries: 5
services:
  minio1:
    <<: *member
    hostname: minio1
    volumes: [data1-1:/data1, data1-2:/data2]
  minio2:
    <<: *member
    hostname: minio2
    environment:
      <<: *credentials
      MINIO_BROWSER: off
    volumes: [data2-1:/data1, data2-2:/data2]
volumes: {data1-1: , data1-2: , data2-1: , data2-2: }

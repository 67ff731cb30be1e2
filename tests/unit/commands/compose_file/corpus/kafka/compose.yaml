services:
  broker:
    image: apache/kafka:3.7.0
    hostname: broker
    container_name: broker
    ports: ['9092:9092']
    environment:
      KAFKA_NODE_ID: 1
      KAFKA_LISTENER_SECURITY_PROTOCOL_MAP: 'CONTROLLER:PLAINTEXT,PLAINTEXT:PLAINTEXT,PLAINTEXT_HOST:PLAINTEXT'
      KAFKA_ADVERTISED_LISTENERS: 'PLAINTEXT_HOST://localhost:9092,PLAINTEXT://broker:19092'
      KAFKA_OFFSETS_TOPIC_REPLICATION_FACTOR: 1
      KAFKA_AUTO_CREATE_TOPICS_ENABLE: true
    healthcheck:
      test: /opt/kafka/bin/kafka-topics.sh --bootstrap-server localhost:9092 --list || exit 1
      interval: 10s
      start_period: 1m
      start_interval: 2s
  topics:
    image: apache/kafka:3.7.0
    depends_on: {broker: {condition: service_healthy}}
    restart: "no"
    command: >
      sh -c "/opt/kafka/bin/kafka-topics.sh --create --if-not-exists
      --topic orders --bootstrap-server broker:19092"
  consumer:
    image: consumer
    depends_on:
      topics: {condition: service_completed_successfully}

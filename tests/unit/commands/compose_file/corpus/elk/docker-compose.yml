version: '3.2'
services:
  elasticsearch:
    image: elasticsearch:8.11.1
    environment:
      - discovery.type=single-node
      - "ES_JAVA_OPTS=-Xms512m -Xmx512m"
      - xpack.security.enabled=false
    ulimits:
      memlock:
        soft: -1
        hard: -1
      nofile: 65536
    mem_limit: 1g
    mem_reservation: 512m
    memswap_limit: 1g
    cap_add: [IPC_LOCK]
    volumes:
      - type: volume
        source: elasticsearch
        target: /usr/share/elasticsearch/data
    ports: ["9200:9200", "9300:9300"]
    networks: [elk]
  logstash:
    image: logstash:8.11.1
    volumes:
      - ./logstash/config/logstash.yml:/usr/share/logstash/config/logstash.yml:ro,Z
      - ./logstash/pipeline:/usr/share/logstash/pipeline:ro,z
    ports:
      - "5044:5044"
      - "5000:5000/tcp"
      - "5000:5000/udp"
      - "9600:9600"
    environment:
      LS_JAVA_OPTS: "-Xmx256m -Xms256m"
    networks: [elk]
    depends_on: [elasticsearch]
  kibana:
    image: kibana:8.11.1
    ports: ["5601:5601"]
    networks: [elk]
    depends_on: [elasticsearch]
networks:
  elk: {driver: bridge}
volumes:
  elasticsearch: {driver: local}

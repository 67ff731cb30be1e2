# Every address by hand, on two protocols.
services:
  dns:
    image: bind
    networks:
      lan:
        ipv4_address: 172.16.238.10
        ipv6_address: 2001:3984:3989::10
        aliases: [ns1, ns1.lab]
        priority: 1000
      mgmt: {ipv4_address: 10.99.0.2}
  host:
    image: alpine
    command: ["sleep", "infinity"]
    dns: [172.16.238.10]
    networks: [lan]
networks:
  lan:
    enable_ipv6: true
    driver: bridge
    driver_opts: {com.docker.network.bridge.name: br-lab, com.docker.network.driver.mtu: 1400}
    ipam:
      driver: default
      config:
        - subnet: 172.16.238.0/24
          ip_range: 172.16.238.128/25
          gateway: 172.16.238.1
          aux_addresses: {printer: 172.16.238.5}
        - subnet: 2001:3984:3989::/64
          gateway: 2001:3984:3989::1
    labels: {lab: "08"}
  mgmt:
    name: management
    attachable: true
    ipam: {config: [{subnet: 10.99.0.0/24}]}

# The client shares the network of the tunnel, and with it the way out.
services:
  vpn:
    image: wireguard
    cap_add: [NET_ADMIN, SYS_MODULE]
    cap_drop: [MKNOD]
    devices: ["/dev/net/tun:/dev/net/tun"]
    sysctls:
      - net.ipv4.conf.all.src_valid_mark=1
      - net.ipv4.ip_forward=1
    dns: 9.9.9.9
    dns_search: [lan, example.com]
    dns_opt: [use-vc]
    ports: ["51820:51820/udp"]
    mac_address: 02:42:ac:11:00:02
  client:
    image: transmission
    network_mode: service:vpn
    ipc: service:vpn
    volumes_from: ["vpn:ro"]
    tmpfs: [/run, "/tmp:size=64m"]
    shm_size: 128mb
    group_add: [audio, 1000]
    oom_score_adj: 500
    pids_limit: 100

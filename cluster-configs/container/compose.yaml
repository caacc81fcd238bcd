# Three nodes on one machine, with TLS and encrypted disks. See docs/operations/containers.md.
name: holdfast

x-container: &container
  image: holdfast:0.4.0
  user: "10001:10001"
  read_only: true
  cap_drop: [ALL]
  security_opt: ["no-new-privileges:true"]

x-node: &node
  <<: *container
  depends_on:
    init: {condition: service_completed_successfully}
  restart: unless-stopped
  stop_grace_period: 60s
  ulimits:
    nofile: 65536
    memlock: 8388608
  healthcheck:
    # Asks about this node. 'holdfast ready' would fail in all containers when one is down.
    test: [CMD, wget, --quiet, --tries=1, --no-check-certificate, --output-document=-, "https://localhost:7401/readyz"]
    interval: 5s
    timeout: 10s
    start_period: 60s

services:
  # Writes the configuration and new keys at the first start, and nothing afterwards.
  init:
    <<: *container
    command: [sh, -c, "test -e /etc/holdfast/holdfast.yaml || holdfast init n1 n2 n3 --directory /etc/holdfast --listen 0.0.0.0"]
    volumes: ["config:/etc/holdfast"]

  # Each node finds itself in the configuration by its host name.
  n1:
    <<: *node
    hostname: n1
    volumes: ["config:/etc/holdfast:ro", "n1:/var/lib/holdfast"]
    ports: ["127.0.0.1:7201:7201", "127.0.0.1:7401:7401"]
  n2:
    <<: *node
    hostname: n2
    volumes: ["config:/etc/holdfast:ro", "n2:/var/lib/holdfast"]
    ports: ["127.0.0.1:7202:7201", "127.0.0.1:7402:7401"]
  n3:
    <<: *node
    hostname: n3
    volumes: ["config:/etc/holdfast:ro", "n3:/var/lib/holdfast"]
    ports: ["127.0.0.1:7203:7201", "127.0.0.1:7403:7401"]

volumes:
  config:
  n1:
  n2:
  n3:

# Three nodes on one machine, with TLS and encrypted disks. See docs/operations/containers.md.
name: holdfast

x-container: &container
  image: holdfast:0.6.0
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
  # For 'holdfast backup -'.
  environment: {TMPDIR: /var/backups/holdfast}
  ulimits:
    nofile: 65536
    memlock: 8388608
  healthcheck:
    # Asks about this node. 'holdfast ready' would fail in all containers when one is down.
    test: [CMD, wget, --quiet, --tries=1, --no-check-certificate, --output-document=-, "https://localhost:7401/readyz"]
    interval: 5s
    timeout: 10s
    start_period: 60s

x-helper: &helper
  <<: *container
  depends_on:
    n1: {condition: service_healthy}
    n2: {condition: service_healthy}
    n3: {condition: service_healthy}
  restart: unless-stopped
  init: true
  volumes: ["config:/etc/holdfast:ro", "backups:/var/backups/holdfast"]

services:
  # Writes the configuration and new keys at the first start, and each time the certificate authority for the proxy.
  # The nodes share this machine's memory, so none may take half of it.
  init:
    <<: *container
    command:
      - sh
      - -ec
      - |
        test -e /etc/holdfast/holdfast.yaml || \
            holdfast init n1 n2 n3 --directory /etc/holdfast --listen 0.0.0.0 --max-memory 512MiB
        holdfast certs ca >ca.pem
    volumes: ["config:/etc/holdfast", "ca:/var/lib/holdfast"]

  # Each node finds itself in the configuration by its host name.
  n1:
    <<: *node
    hostname: n1
    volumes: ["config:/etc/holdfast:ro", "n1:/var/lib/holdfast", "backups:/var/backups/holdfast"]
    ports: ["127.0.0.1:7201:7201", "127.0.0.1:7401:7401"]
  n2:
    <<: *node
    hostname: n2
    volumes: ["config:/etc/holdfast:ro", "n2:/var/lib/holdfast", "backups:/var/backups/holdfast"]
    ports: ["127.0.0.1:7202:7201", "127.0.0.1:7402:7401"]
  n3:
    <<: *node
    hostname: n3
    volumes: ["config:/etc/holdfast:ro", "n3:/var/lib/holdfast", "backups:/var/backups/holdfast"]
    ports: ["127.0.0.1:7203:7201", "127.0.0.1:7403:7401"]

  # An application with 'network_mode: service:proxy' finds it at 127.0.0.1:6379.
  proxy:
    <<: *helper
    command: [holdfast, proxy, --node, "n1:7101", --node, "n2:7101", --node, "n3:7101", --ca, ca.pem]
    volumes: ["ca:/var/lib/holdfast:ro"]

  # Keeps a backup that is at most a second old.
  backup:
    <<: *helper
    command: [holdfast, backup, /var/backups/holdfast, --follow]

  # docker compose run --rm restore
  restore:
    <<: *container
    profiles: [restore]
    entrypoint: [bash, /restore.sh]
    volumes:
      - ./restore.sh:/restore.sh:ro
      - config:/etc/holdfast
      - backups:/var/backups/holdfast
      - n1:/mnt/n1
      - n2:/mnt/n2
      - n3:/mnt/n3

volumes:
  # External, so that 'docker compose down --volumes' deletes neither the backups nor their keys.
  backups: {external: true, name: "${COMPOSE_PROJECT_NAME}_backups"}
  config: {external: true, name: "${COMPOSE_PROJECT_NAME}_config"}
  ca:
  n1:
  n2:
  n3:

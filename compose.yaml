# A cluster for development, built from this checkout: docker compose up
# See docs/guides/development.md. For TLS and users, see docs/operations/containers.md.
name: holdfast-dev

services:
  holdfast:
    build: {context: ., dockerfile: cluster-configs/development/Dockerfile}
    volumes: ["data:/data"]
    # Keep 127.0.0.1: the cluster has no users. Keep the numbers: the nodes send them to clients.
    ports:
      - "127.0.0.1:7101-7103:7101-7103" # Swift and Redis Cluster clients
      - "127.0.0.1:7201-7203:7201-7203" # other Redis clients
      - "127.0.0.1:7401-7403:7401-7403" # HTTP
      - "127.0.0.1:7501-7503:7501-7503" # Sentinel
    healthcheck: {test: [CMD, holdfast, ready], interval: 5s, start_period: 60s}

volumes:
  data:

# The image of a node and of the operator's tool. After scripts/package:
#
#     docker build -f cluster-configs/container/Dockerfile -t holdfast:0.6.0 dist

ARG BASE=debian:12-slim
FROM $BASE

# The user exists before the package is installed, so that its number is fixed.
# A new named volume takes the owner of the image's directory: so 'holdfast init' can write to /etc/holdfast.
# wget is for health checks.
RUN --mount=type=bind,target=/dist \
    groupadd --gid 10001 holdfast \
    && useradd --uid 10001 --gid 10001 --home-dir /var/lib/holdfast --no-create-home --shell /usr/sbin/nologin holdfast \
    && install -d -o 10001 -g 10001 -m 0755 /etc/holdfast \
    && install -d -o 10001 -g 10001 -m 0700 /var/lib/holdfast /var/backups/holdfast \
    && apt-get update \
    && apt-get install -y --no-install-recommends wget /dist/holdfast_*_"$(dpkg --print-architecture)".deb \
    && apt-get clean \
    && rm -rf /var/lib/apt/lists/*

USER 10001:10001
WORKDIR /var/lib/holdfast
VOLUME /var/lib/holdfast
# Redis Cluster clients, other Redis clients, other nodes, HTTP, Sentinel.
EXPOSE 7101 7201 7301 7401 7501
STOPSIGNAL SIGTERM
# Without a shell, so that the node receives the signal.
CMD ["holdfastd"]

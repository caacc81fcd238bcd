# The image of compose.yaml in the repository's root: 'holdfast dev', built from source.

FROM swift:6.3-bookworm AS build
WORKDIR /src
COPY . .
RUN --mount=type=cache,target=/src/.build \
    bash -c '. scripts/lib.sh && need_toolchain && HOLDFAST_PROGRAMS=1 build_release' \
    && install -D --strip -t /programs .build/release/holdfast .build/release/holdfastd

FROM debian:12-slim
RUN apt-get update \
    && apt-get install -y --no-install-recommends liblz4-1 libsqlite3-0 libstdc++6 \
    && rm -rf /var/lib/apt/lists/* \
    && useradd --uid 10001 --user-group --home-dir /data holdfast \
    && install -d -o holdfast -g holdfast /data
COPY --from=build /programs /usr/local/bin
# A new named volume gets a copy of this directory.
COPY --chown=holdfast:holdfast cluster-configs/development/dev.yaml /data/
USER holdfast
ENV HOLDFAST_CONFIG=/data/dev.yaml
CMD ["holdfast", "dev", "--data", "/data", "--insecure"]

# The image of a Martlet node. It accepts the variables, paths and scripts of the common Kafka images: see docs/docker.md.
#
# BUILD_IMAGE needs Swift 6.3 and apt. BASE_IMAGE needs apt and the libraries of the same Debian release.
#   docker build -f docker/Dockerfile -t martlet .
# PROFILE is quick, which compiles fastest, or release, which is fully optimized and is meant for production.
ARG BUILD_IMAGE=swift:6.3.1-bookworm
ARG BASE_IMAGE=debian:bookworm-slim

# The pages of the modules are emptied, so that a change to a page does not repeat the compilation.
FROM ${BUILD_IMAGE} AS sources
COPY Sources /src/Sources
RUN find /src/Sources -name '*.md' -exec truncate --size 0 {} +

FROM ${BUILD_IMAGE} AS build
ARG PROFILE=quick
WORKDIR /src
# The pattern matches docker/.binary only while `make docker-image` provides a compiled binary there.
COPY Makefile Package.swift docker/.binar[y] ./
COPY Tests/Runner/install-packages Tests/Runner/swift-build Tests/Runner/build_progress.py Tests/Runner/
COPY --from=sources /src/Sources Sources
RUN if [ ! -x martlet ]; then \
      case "$PROFILE" in \
        quick) target=quick ;; \
        release) target=build ;; \
        *) echo "PROFILE must be quick or release, but is '$PROFILE'." >&2; exit 1 ;; \
      esac \
      && apt-get update && apt-get install -y --no-install-recommends make \
      && make "$target" \
      && install -s ".build/$PROFILE/martlet" martlet \
      && rm -rf .build; \
    fi

FROM ${BASE_IMAGE}
# Connectors need certificates for HTTPS, and time zones. The last line of packages is for
# the health checks and init containers of existing compose files.
RUN apt-get update \
    && DEBIAN_FRONTEND=noninteractive apt-get install -y --no-install-recommends \
      zlib1g libdeflate0 liblz4-1 libzstd1 libsnappy1v5 libssl3 libedit2 libpcre2-8-0 libgssapi-krb5-2 libcurl4 \
      libmicrohttpd12 libpq5 libmariadb3 libsqlite3-0 libyaml-0-2 ca-certificates tzdata \
      curl net-tools netcat-openbsd procps wget \
    && rm -rf /var/lib/apt/lists/* /var/cache/apt/* /var/log/apt /var/log/dpkg.log \
    && groupadd --gid 1000 appuser \
    && useradd --uid 1000 --gid appuser --groups root --no-create-home --no-log-init appuser
COPY --from=build /src/martlet /opt/kafka/bin/martlet
COPY docker/scripts /tmp/scripts
RUN sh /tmp/scripts/install && rm -r /tmp/scripts
# XDG_DATA_HOME makes /var/lib/martlet the data home, which is a link to the volume.
ENV PATH=/opt/kafka/bin:$PATH XDG_DATA_HOME=/var/lib
USER appuser
WORKDIR /opt/kafka
EXPOSE 8081 8083 9092 9644
# Compose passes an anonymous volume to the next container only if the new image declares it. /kafka/data is Debezium's.
VOLUME ["/etc/kafka/secrets", "/kafka/data", "/mnt/shared/config", "/var/lib/kafka/data"]
STOPSIGNAL SIGTERM
HEALTHCHECK --interval=2s --timeout=3s --start-period=60s --retries=5 \
    CMD ["/opt/kafka/bin/healthcheck"]
CMD ["martlet", "container-start"]

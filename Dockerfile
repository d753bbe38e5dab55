# Builds one image for brokers (/felix) and the operator (/felix-operator). It contains two static binaries, public CA
# roots and an empty /data, has no shell, and runs as a non-root user.
#
#   make image
#   docker run --read-only -v felix-data:/data -v /etc/felix:/etc/felix:ro -p 5000:5000/udp -p 127.0.0.1:5001:5001 \
#     felix:VERSION serve --data /data --config /etc/felix/broker.yaml --admin :5001
#
# See docs/reference/configuration.md for the files in /etc/felix. The default command fails unless you configure authentication.

FROM golang:1.26 AS build
WORKDIR /src
ENV CGO_ENABLED=0 GOTOOLCHAIN=local

# Download modules in their own layer, so that source changes do not invalidate it.
COPY go.mod go.sum ./
RUN --mount=type=cache,target=/go/pkg/mod go mod download

COPY . .
# With "dev", the binaries report the number of the release.
ARG VERSION=dev
RUN --mount=type=cache,target=/go/pkg/mod \
    --mount=type=cache,target=/root/.cache/go-build \
    go build -buildvcs=false -trimpath -ldflags "-s -w -X main.version=${VERSION}" -o /out/ ./cmd/felix ./cmd/felix-operator && \
    mkdir /out/data

FROM scratch
# For PostgreSQL servers, OIDC issuers and upstream brokers with public certificates.
COPY --from=build /etc/ssl/certs/ca-certificates.crt /etc/ssl/certs/
COPY --from=build /out/felix /out/felix-operator /
# A new volume inherits this directory's owner, which makes it writable by the user below.
COPY --from=build --chown=65532:65532 /out/data /data
USER 65532:65532
VOLUME /data
# QUIC clients and the admin API.
EXPOSE 5000/udp 5001/tcp
ENTRYPOINT ["/felix"]
CMD ["serve", "--data", "/data"]

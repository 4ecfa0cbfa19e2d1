# The image that "make dist" writes as an archive, built from a checkout instead:
#
#   docker build --tag localhost/highlander:v0.10.0 --build-arg VERSION=v0.10.0 .
#
# It has the command and CA certificates, and no shell. See docs/install.md.
# Only BuildKit sets BUILDPLATFORM and TARGETARCH. Without it, the image is for the engine's platform.
FROM --platform=${BUILDPLATFORM:-linux} docker.io/library/golang:1.27 AS build
ARG TARGETARCH
ARG VERSION
WORKDIR /src
COPY . .
RUN CGO_ENABLED=0 GOARCH=$TARGETARCH go build -trimpath -o /highlander \
	-ldflags "-s -w -X $(go list .)/internal/base/release.version=$VERSION" ./cmd/highlander

FROM scratch
COPY --from=build /etc/ssl/certs/ca-certificates.crt /etc/ssl/certs/
COPY --from=build /highlander /usr/bin/
ENV PATH=/usr/bin:/bin
USER 65532:65532
ENTRYPOINT ["/usr/bin/highlander"]

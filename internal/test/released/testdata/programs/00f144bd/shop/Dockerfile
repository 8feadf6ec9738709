# go mod vendor && docker build -t shop .
FROM golang:1.26 AS build
WORKDIR /src
COPY . .
ENV CGO_ENABLED=0
RUN go build -trimpath -o /out/banyan github.com/banyan-go/banyan/cmd/banyan
RUN go build -trimpath -o /out/shop . && mkdir /data

FROM gcr.io/distroless/static:nonroot
COPY --from=build /out/ /usr/local/bin/
# A new volume inherits the owner of this directory.
COPY --from=build --chown=65532:65532 /data /data
VOLUME /data
USER 65532:65532
ENV BANYAN_DATA=/data BANYAN_HTTP=:8080 BANYAN_ADMIN=:9464 BANYAN_PORT=4370
# "docker stop" kills after 10 seconds. With a longer --stop-timeout, raise these too.
ENV BANYAN_DRAIN=5s BANYAN_HTTP_STOP_TIMEOUT=2s
ARG VERSION
ENV BANYAN_VERSION=$VERSION
EXPOSE 8080 9464 4370 7946 7946/udp
ENTRYPOINT ["/usr/local/bin/shop"]

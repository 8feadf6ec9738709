FROM golang:1.26 AS build
WORKDIR /src
COPY . .
RUN CGO_ENABLED=0 go build -o /shop .

FROM gcr.io/distroless/static:nonroot
COPY --from=build /shop /shop
ENTRYPOINT ["/shop"]

# An image containing the tinykv binary. The build context is the repository root: see compose.yaml.
FROM golang:1.26 AS build
WORKDIR /src
COPY go.mod go.sum ./
COPY internal/zstd internal/zstd
RUN go mod download
COPY . .
RUN CGO_ENABLED=0 go build -trimpath -o /tinykv ./kv/cmd/tinykv

FROM scratch
COPY --from=build /tinykv /tinykv
ENTRYPOINT ["/tinykv"]

# A cluster of three nodes in containers; start it with "docker compose up". Clients on this machine connect to
# 127.0.0.1:19092, :29092 and :39092. Clients in containers connect to kserver-1:9092.
name: three-nodes

x-settings: &settings
  KSERVER_CONTROLLER_QUORUM_VOTERS: 1@kserver-1:9093,2@kserver-2:9093,3@kserver-3:9093
  KSERVER_LISTENER_SECURITY_PROTOCOL_MAP: PLAINTEXT:PLAINTEXT,HOST:PLAINTEXT,CONTROLLER:PLAINTEXT
  KSERVER_INTER_BROKER_LISTENER_NAME: PLAINTEXT
  KSERVER_CONTROLLER_LISTENER_NAMES: CONTROLLER
  KSERVER_LOG_DIRS: /data

x-node: &node
  image: kserver
  build:
    context: ../..
    dockerfile_inline: |
      FROM golang:1.26 AS build
      WORKDIR /src
      COPY . .
      RUN CGO_ENABLED=0 go build -trimpath -ldflags '-s -w' -o /kserver ./cmd/kserver
      FROM scratch
      COPY --from=build /kserver /kserver
      ENTRYPOINT ["/kserver"]
  restart: unless-stopped
  stop_grace_period: 60s

services:
  kserver-1:
    <<: *node
    environment:
      <<: *settings
      KSERVER_NODE_ID: 1
      KSERVER_LISTENERS: PLAINTEXT://:9092,HOST://:19092,CONTROLLER://:9093
      KSERVER_ADVERTISED_LISTENERS: PLAINTEXT://kserver-1:9092,HOST://127.0.0.1:19092
    ports: ["127.0.0.1:19092:19092"]
    volumes: ["data-1:/data"]
  kserver-2:
    <<: *node
    environment:
      <<: *settings
      KSERVER_NODE_ID: 2
      KSERVER_LISTENERS: PLAINTEXT://:9092,HOST://:29092,CONTROLLER://:9093
      KSERVER_ADVERTISED_LISTENERS: PLAINTEXT://kserver-2:9092,HOST://127.0.0.1:29092
    ports: ["127.0.0.1:29092:29092"]
    volumes: ["data-2:/data"]
  kserver-3:
    <<: *node
    environment:
      <<: *settings
      KSERVER_NODE_ID: 3
      KSERVER_LISTENERS: PLAINTEXT://:9092,HOST://:39092,CONTROLLER://:9093
      KSERVER_ADVERTISED_LISTENERS: PLAINTEXT://kserver-3:9092,HOST://127.0.0.1:39092
    ports: ["127.0.0.1:39092:39092"]
    volumes: ["data-3:/data"]

volumes:
  data-1:
  data-2:
  data-3:

# A database's first import takes longer than its health check allows.
name: slow-import
services:
  db:
    image: ${REGISTRY}/plain:1
    environment: {PROBE: slow-import/db}
    expose: [5432]
    volumes: ["data:/data"]
    restart: always
    healthcheck: {test: [CMD, probe, check], start_period: 1s, interval: 1s, retries: 2}
    x-probe: {program: importer, listens: ["5432"], reads: [/data]}
volumes: {data: {}}

# A check that runs before the server listens breaks it, as RabbitMQ's does.
name: early-check
services:
  queue:
    image: ${REGISTRY}/plain:1
    environment: {PROBE: early-check/queue}
    expose: [5672]
    healthcheck: {test: [CMD, probe, check], interval: 10s}
    x-probe: {program: rabbitmq, listens: ["5672"]}

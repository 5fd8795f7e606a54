# Services that share no network do not reach each other.
name: two-networks
services:
  proxy:
    image: ${REGISTRY}/plain:1
    environment: {PROBE: two-networks/proxy}
    expose: [80]
    networks: [front]
    x-probe: {listens: ["80"]}
  app:
    image: ${REGISTRY}/plain:1
    environment: {PROBE: two-networks/app}
    expose: [80]
    networks: [front, back]
    x-probe: {listens: ["80"]}
  db:
    image: ${REGISTRY}/plain:1
    environment: {PROBE: two-networks/db}
    expose: [5432]
    networks: [back]
    x-probe: {listens: ["5432"]}
networks: {front: {}, back: {}}

# The first packet to a service is a datagram, which nobody repeats.
name: first-datagram
services:
  app:
    image: ${REGISTRY}/plain:1
    environment: {PROBE: first-datagram/app}
  stats:
    image: ${REGISTRY}/plain:1
    environment: {PROBE: first-datagram/stats}
    expose: [8125/udp]
    x-probe: {listens: [8125/udp]}

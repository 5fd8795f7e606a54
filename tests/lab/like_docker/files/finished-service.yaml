# A service that exits with 0 has finished, although no other service waits for that.
name: finished-service
services:
  store:
    image: ${REGISTRY}/plain:1
    environment: {PROBE: finished-service/store}
    expose: [9000]
    x-probe: {listens: ["9000"]}
  init:
    image: ${REGISTRY}/plain:1
    environment: {PROBE: finished-service/init}
    command: probe make-buckets
    depends_on: [store]
    x-probe: {program: job}

# An external volume exists nowhere.
name: external-volume
x-docker-refuses: true
services:
  db:
    image: ${REGISTRY}/plain:1
    environment: {PROBE: external-volume/db}
    volumes: ["rows:/data"]
    x-probe: {writes: [/data]}
volumes: {rows: {external: true}}

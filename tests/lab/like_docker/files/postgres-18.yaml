# The image has its VOLUME at another path than earlier versions, and refuses a mount at the old one.
name: postgres-18
services:
  db:
    image: ${REGISTRY}/postgres:18
    environment: {PROBE: postgres-18/db, RELEASE: "${RELEASE}"}
    x-fleet: {UpdateWatchSec: 100ms}
    x-probe: {program: postgres_18, listens: ["5432"], writes: [/var/lib/postgresql]}

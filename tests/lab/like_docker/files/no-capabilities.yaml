# Root without capabilities writes a new directory of the project, although the image gives that path to another user.
name: no-capabilities
services:
  web:
    image: ${REGISTRY}/redis:7
    environment: {PROBE: no-capabilities/web}
    command: [probe, run]
    cap_drop: [ALL]
    volumes: ['./data:/data']
    x-probe:
      writes: [/data]

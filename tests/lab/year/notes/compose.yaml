# SPDX-License-Identifier: Apache-2.0
services:
  web:
    build: .
    command: /usr/bin/python3 /program.py serve uploads
    restart: always
    expose: [8080]
    env_file: web.env
    volumes: ["pages:/uploads"]
    x-fleet:
      Publish: https://notes.test
      HealthCheck: http://localhost:$${PORT}/health
      UpdateOrder: start-first
      SharedState: yes
      UpdateWatchSec: 2s
      MirrorIntervalSec: 20s
      FailoverMaxLossSec: 2min
      FailoverDelaySec: 0
  neighbour:  # It listens on port 8080, which no file names.
    image: REGISTRY/shop:1
    command: /usr/bin/python3 /program.py serve
    restart: always
  digest:
    build: .
    command: /usr/bin/python3 /program.py digest
    x-fleet:
      OnCalendar: "*:0/3"
volumes: {pages: {}}

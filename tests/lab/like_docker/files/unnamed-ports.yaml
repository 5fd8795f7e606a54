# A service reaches a port that only the image names, and one that nothing names.
name: unnamed-ports
services:
  app:
    image: ${REGISTRY}/plain:1
    environment: {PROBE: unnamed-ports/app}
    expose: [8000]
    x-probe: {listens: ["8000"]}
  mail:
    image: ${REGISTRY}/mailer:1
    environment: {PROBE: unnamed-ports/mail}
    ports: ["127.0.0.1:8025:8025"]
    x-probe: {listens: ["1025", "8025"], published: [8025]}
  ws:
    image: ${REGISTRY}/plain:1
    environment: {PROBE: unnamed-ports/ws}
    command: probe websocket
    depends_on: [mail]
    x-probe: {listens: ["6042"]}

# A password without a value is passed on only if it is set.
name: optional-password
x-mail: &mail
  SMTP_USER:
  SMTP_PASSWORD:
  API_TOKEN:
x-files: {.env: [API_TOKEN=t0ken-of-env]}
services:
  web:
    image: ${REGISTRY}/plain:1
    environment: {<<: *mail, PROBE: optional-password/web}
    expose: [80]
    x-probe: {listens: ["80"]}

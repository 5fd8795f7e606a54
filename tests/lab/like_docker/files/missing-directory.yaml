# Docker creates a working_dir that the image lacks.
name: missing-directory
services:
  web:
    image: ${REGISTRY}/plain:1
    environment: {PROBE: missing-directory/web}
    working_dir: /not/in/image

# One FlowMQ node, with TLS and authentication. See docs/operations/packages.md#docker.
# Fill in your image, and run:
#
#   docker compose up --wait
#   docker compose cp flowmq:/data/secure flowmq-secure    # the first admin token, and the CA
services:
  flowmq:
    image: ghcr.io/OWNER/NAME:0.8.0
    restart: unless-stopped
    ports: ["7400:7400", "7401:7401"]
    volumes: ["flowmq:/data"]

volumes:
  flowmq:

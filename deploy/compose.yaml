# Runs a forwarder for an existing database. compose.all.yaml also runs Postgres and the API.
# docs/deploy/deploy-service.md shows how to write deploy/.env, and how to start it.
services:
  forwarder:
    build:
      context: ..
      dockerfile: deploy/Dockerfile
    env_file: .env
    environment:
      # listen on all addresses of the container; `ports` decides what can be reached from outside
      MILLRACE_DOORBELL_HOST: 0.0.0.0
      MILLRACE_DOORBELL_PORT: '8790'
    ports:
      # for a proxy with TLS on this machine, and for probes: /doorbell, /healthz, /readyz, /metrics
      - '127.0.0.1:8790:8790'
    # Exit code 78 means that the database belongs to another environment, and restarting doesn't help. But Compose can't
    # exclude an exit code, and with `on-failure:3` the forwarder would stay down after a reboot. So it keeps restarting,
    # less and less often, down to once a minute. `docker compose logs` shows the reason.
    restart: unless-stopped
    # the forwarder lets requests finish for up to 8 seconds
    stop_grace_period: 20s

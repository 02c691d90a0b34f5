# A three-node kaiwa cluster on one host, with HTTPS and daily backups. See docs/operators/compose.md.
#
#   (umask 077; for name in ADMIN ENCRYPTION BACKUP; do echo "KAIWA_${name}_KEY=$(openssl rand -hex 32)"; done > .env)
#   docker compose up --detach
#   docker compose exec kaiwa-1 kaiwa tenant create "My company"
name: kaiwa

x-container: &container
  image: ${KAIWA_IMAGE:-kaiwa:1.0.0}
  read_only: true
  tmpfs: [/tmp]
  cap_drop: [ALL]
  security_opt: ["no-new-privileges:true"]
  # Unlike the default driver, this one rotates its files.
  logging: { driver: local }

x-node: &node
  <<: *container
  command: [serve, --config=/etc/kaiwa/node.toml, "--join=kaiwa-1,kaiwa-2,kaiwa-3"]
  restart: unless-stopped
  # Must exceed `node.drain_timeout_s`.
  stop_grace_period: 40s
  depends_on:
    certificates: { condition: service_completed_successfully }
  healthcheck:
    test: [CMD, kaiwa, cluster, ready]
    interval: 5s
    timeout: 5s
    start_period: 10m

# Add other node settings here. See docs/reference/configuration.md.
x-settings: &settings
  KAIWA_ADMIN_KEY: ${KAIWA_ADMIN_KEY:?create .env as the top of compose.yaml shows}
  KAIWA_ENCRYPTION_KEY: ${KAIWA_ENCRYPTION_KEY:?create .env as the top of compose.yaml shows}
  KAIWA_AUTH__ADMIN_KEYS: '[{ name = "ops", key_env = "KAIWA_ADMIN_KEY" }]'
  KAIWA_ENCRYPTION__KEYS: '[{ name = "first", key_env = "KAIWA_ENCRYPTION_KEY" }]'
  KAIWA_NODE__API_ADVERTISE: ${KAIWA_PUBLIC_URL:-http://localhost}
  # Docker chooses the proxy's address from these networks. The nodes' public API is published only through the proxy.
  KAIWA_NODE__TRUSTED_PROXIES: 10.0.0.0/8,172.16.0.0/12,192.168.0.0/16

x-backup-settings: &backup-settings
  KAIWA_BACKUP_KEY: ${KAIWA_BACKUP_KEY:?create .env as the top of compose.yaml shows}
  # These are passed on only if they are set.
  AWS_ACCESS_KEY_ID:
  AWS_SECRET_ACCESS_KEY:
  AWS_REGION:
  AWS_ENDPOINT_URL:

services:
  # Creates the CA once, and renews the nodes' certificates on each `up`. Only this service has the CA's key.
  certificates:
    <<: *container
    network_mode: none
    entrypoint: [sh, -ec]
    command:
      - |
        cd /var/lib/kaiwa
        rm -f node-*
        kaiwa cluster certs --dir . --node ${NODE_1_ID:-1} --node ${NODE_2_ID:-2} --node ${NODE_3_ID:-3}
        cp ca.pem node-* /etc/kaiwa/certs
    volumes:
      - ca:/var/lib/kaiwa
      - certs:/etc/kaiwa/certs

  kaiwa-1:
    <<: *node
    environment: &first-node
      <<: *settings
      KAIWA_NODE__ID: ${NODE_1_ID:-1}
      KAIWA_NODE__CLUSTER_ADVERTISE: kaiwa-1:7000
      KAIWA_TLS__CERT_FILE: /etc/kaiwa/certs/node-${NODE_1_ID:-1}.pem
      KAIWA_TLS__KEY_FILE: /etc/kaiwa/certs/node-${NODE_1_ID:-1}.key
    ports: ["127.0.0.1:9001:9000"]
    volumes:
      - data-1:/var/lib/kaiwa
      - certs:/etc/kaiwa/certs:ro

  kaiwa-2:
    <<: *node
    environment:
      <<: *settings
      KAIWA_NODE__ID: ${NODE_2_ID:-2}
      KAIWA_NODE__CLUSTER_ADVERTISE: kaiwa-2:7000
      KAIWA_TLS__CERT_FILE: /etc/kaiwa/certs/node-${NODE_2_ID:-2}.pem
      KAIWA_TLS__KEY_FILE: /etc/kaiwa/certs/node-${NODE_2_ID:-2}.key
    ports: ["127.0.0.1:9002:9000"]
    volumes:
      - data-2:/var/lib/kaiwa
      - certs:/etc/kaiwa/certs:ro

  kaiwa-3:
    <<: *node
    environment:
      <<: *settings
      KAIWA_NODE__ID: ${NODE_3_ID:-3}
      KAIWA_NODE__CLUSTER_ADVERTISE: kaiwa-3:7000
      KAIWA_TLS__CERT_FILE: /etc/kaiwa/certs/node-${NODE_3_ID:-3}.pem
      KAIWA_TLS__KEY_FILE: /etc/kaiwa/certs/node-${NODE_3_ID:-3}.key
    ports: ["127.0.0.1:9003:9000"]
    volumes:
      - data-3:/var/lib/kaiwa
      - certs:/etc/kaiwa/certs:ro

  proxy:
    image: docker.io/library/caddy:2.11
    command: [caddy, run, --config, /etc/caddy/Caddyfile]
    restart: unless-stopped
    logging: { driver: local }
    ports: ["80:80", "443:443"]
    configs:
      - { source: caddyfile, target: /etc/caddy/Caddyfile }
    volumes:
      - proxy:/data

  # Takes a full backup at startup and then daily, verifies it and deletes old ones. Retries a failure after ten minutes.
  backup:
    <<: *container
    init: true
    restart: unless-stopped
    depends_on:
      kaiwa-1: { condition: service_healthy }
      kaiwa-2: { condition: service_healthy }
      kaiwa-3: { condition: service_healthy }
    entrypoint: [sh, -c]
    command:
      - |
        while true; do
          if kaiwa backup create --full "$$LOCATION" && kaiwa backup prune --keep ${KAIWA_BACKUP_KEEP:-7d} "$$LOCATION"; then
            sleep 1d
          else
            sleep 10m
          fi
        done
    environment:
      <<: *backup-settings
      KAIWA_ADMIN_KEY: ${KAIWA_ADMIN_KEY}
      KAIWA_ADMIN_URL: http://kaiwa-1:9000,http://kaiwa-2:9000,http://kaiwa-3:9000
      LOCATION: ${KAIWA_BACKUP_LOCATION:-/var/backups/kaiwa/cluster-1}
      # Files for a bucket are staged on disk, because /tmp is in memory.
      TMPDIR: /var/backups/kaiwa
    volumes:
      - backups:/var/backups/kaiwa

  # `docker compose run --rm restore LOCATION` restores a backup into the first node's empty volume.
  restore:
    <<: *container
    profiles: [restore]
    entrypoint: [kaiwa, restore, --config=/etc/kaiwa/node.toml, "--node=${NODE_1_ID:-1}=kaiwa-1:7000"]
    depends_on:
      certificates: { condition: service_completed_successfully }
    environment:
      <<: [*first-node, *backup-settings]
      TMPDIR: /var/backups/kaiwa
    volumes:
      - data-1:/var/lib/kaiwa
      - certs:/etc/kaiwa/certs:ro
      - backups:/var/backups/kaiwa

configs:
  caddyfile:
    content: |
      ${KAIWA_PUBLIC_URL:-http://localhost} {
        reverse_proxy kaiwa-1:8000 kaiwa-2:8000 kaiwa-3:8000 {
          lb_policy least_conn
          lb_try_duration 10s
          health_uri /readyz
          health_port 9000
          health_interval 2s
          # A node closes an idle connection after 75 seconds, so the proxy must close it first.
          transport http {
            keepalive 60s
          }
        }
      }

volumes:
  backups:
  ca:
  certs:
  data-1:
  data-2:
  data-3:
  proxy:

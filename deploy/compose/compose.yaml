# A worker and a crontab. Every host gets the same file: see docs/guides/docker.md.
name: shop-jobs  # keep the web server in another project, or it is down while a job drains
services:
  worker: &app
    image: registry.example/app:1  # yours, with highlander in it
    command: [highlander, serve, --id, worker, --, /usr/bin/worker]
    env_file: cluster.env
    network_mode: host  # an embedded cluster needs the host's address
    restart: unless-stopped
    stop_grace_period: 30s  # keep it above --drain (20s) plus --shutdown (5s)
    volumes: [state:/state, ./cron:/etc/shop:ro]  # the crontab's directory, not the file
  cron:
    <<: *app
    command: [highlander, cron, --id, shop, --file, /etc/shop/crontab]
volumes:
  state:

# A worker and a crontab on three machines of a swarm: see docs/guides/docker.md.
version: "3.8"
services:
  worker: &app
    image: registry.example/app:1  # yours, with highlander and /etc/shop/crontab in it
    command: [highlander, serve, --id, worker, --, /usr/bin/worker]
    env_file: cluster.env
    networks: [host]  # on an overlay network, two tasks on one machine would be a quorum
    stop_grace_period: 30s  # keep it above --drain (20s) plus --shutdown (5s)
    volumes: [state:/state]
    deploy:
      replicas: 3
      placement: {max_replicas_per_node: 1, constraints: [node.labels.shop-jobs == true]}
      update_config: {order: stop-first, delay: 10s}  # start-first would wait for a free machine forever
  cron:
    <<: *app
    command: [highlander, cron, --id, shop, --file, /etc/shop/crontab]
networks:
  host: {external: true}
volumes:
  state:

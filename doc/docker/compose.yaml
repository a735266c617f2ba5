# The cluster from ../operations/deployment.md, with one container per process.
name: tinykv

x-kv: &kv
  build:
    context: ../..
    dockerfile: doc/docker/Dockerfile
  restart: unless-stopped
  stop_grace_period: 30s

services:
  scheduler1:
    <<: *kv
    command: scheduler --data-dir /data --addr 0.0.0.0:2379 --advertise-host scheduler1 --peers scheduler1:2380,scheduler2:2380,scheduler3:2380
    volumes: ["scheduler1:/data"]
  scheduler2:
    <<: *kv
    command: scheduler --data-dir /data --addr 0.0.0.0:2379 --advertise-host scheduler2 --peers scheduler1:2380,scheduler2:2380,scheduler3:2380
    volumes: ["scheduler2:/data"]
  scheduler3:
    <<: *kv
    command: scheduler --data-dir /data --addr 0.0.0.0:2379 --advertise-host scheduler3 --peers scheduler1:2380,scheduler2:2380,scheduler3:2380
    volumes: ["scheduler3:/data"]
  store1:
    <<: *kv
    command: serve --data-dir /data --addr 0.0.0.0:20160 --advertise-host store1 --scheduler scheduler1:2379,scheduler2:2379,scheduler3:2379
    volumes: ["store1:/data"]
  store2:
    <<: *kv
    command: serve --data-dir /data --addr 0.0.0.0:20160 --advertise-host store2 --scheduler scheduler1:2379,scheduler2:2379,scheduler3:2379
    volumes: ["store2:/data"]
  store3:
    <<: *kv
    command: serve --data-dir /data --addr 0.0.0.0:20160 --advertise-host store3 --scheduler scheduler1:2379,scheduler2:2379,scheduler3:2379
    volumes: ["store3:/data"]
  shell:
    <<: *kv
    command: shell --scheduler scheduler1:2379,scheduler2:2379,scheduler3:2379
    restart: "no"
    profiles: [tools]

volumes:
  scheduler1:
  scheduler2:
  scheduler3:
  store1:
  store2:
  store3:

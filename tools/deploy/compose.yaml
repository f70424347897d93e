# A cluster of 3 + 3 + 1 nodes on one machine, from the images of tools/deploy/containers. See README.md beside this file.
# They may start in any order: with --join-wait a node waits for its token.
name: tidemq

x-node: &node
  restart: unless-stopped
  read_only: true
  cap_drop: [ALL]
  security_opt: [no-new-privileges]
  stop_grace_period: 60s
x-tidectl: &tidectl
  image: ${TIDEMQ_REPOSITORY:-localhost}/tidectl:${TIDEMQ_TAG:-0.25.0}
  volumes: [meta-1:/var/lib/tidemq, tokens:/var/lib/tidemq-tokens]
x-meta: &meta
  <<: *node
  image: ${TIDEMQ_REPOSITORY:-localhost}/tidemq-meta:${TIDEMQ_TAG:-0.25.0}
  mem_limit: 512m
x-storage: &storage
  <<: *node
  image: ${TIDEMQ_REPOSITORY:-localhost}/tidemq-storage:${TIDEMQ_TAG:-0.25.0}
  mem_limit: 1g
# A directory of the host with the files for `tidectl bucket set`. Without the variable, it is an empty volume.
x-bucket: &bucket "${TIDEMQ_BUCKET_DIR:-bucket}:/etc/tidemq/bucket:ro"

services:
  # Makes the cluster in the volume of meta-1, at the first start alone.
  prepare:
    <<: *tidectl
    command: cluster prepare --data /var/lib/tidemq/meta --tokens /var/lib/tidemq-tokens --join meta-1,meta-2,meta-3 --advertise meta-1

  # Keeps a fresh join token for each role. It is also where an operator runs tidectl.
  tidectl:
    <<: [*node, *tidectl]
    environment: {TIDEMQ_CONTEXT: container}
    command: token keep --tokens /var/lib/tidemq-tokens

  meta-1:
    <<: *meta
    command: --data /var/lib/tidemq/meta --name meta-1 --advertise meta-1 --join meta-1,meta-2,meta-3 --join-wait 10m --token-file /var/lib/tidemq-tokens/meta
    volumes: [meta-1:/var/lib/tidemq, "tokens:/var/lib/tidemq-tokens:ro"]

  meta-2:
    <<: *meta
    command: --data /var/lib/tidemq/meta --name meta-2 --advertise meta-2 --join meta-1,meta-2,meta-3 --join-wait 10m --token-file /var/lib/tidemq-tokens/meta
    volumes: [meta-2:/var/lib/tidemq, "tokens:/var/lib/tidemq-tokens:ro"]

  meta-3:
    <<: *meta
    command: --data /var/lib/tidemq/meta --name meta-3 --advertise meta-3 --join meta-1,meta-2,meta-3 --join-wait 10m --token-file /var/lib/tidemq-tokens/meta
    volumes: [meta-3:/var/lib/tidemq, "tokens:/var/lib/tidemq-tokens:ro"]

  storage-1:
    <<: *storage
    command: --data /var/lib/tidemq/storage --name storage-1 --advertise storage-1 --join meta-1,meta-2,meta-3 --join-wait 10m --token-file /var/lib/tidemq-tokens/storage
    volumes: [storage-1:/var/lib/tidemq, "tokens:/var/lib/tidemq-tokens:ro", *bucket]

  storage-2:
    <<: *storage
    command: --data /var/lib/tidemq/storage --name storage-2 --advertise storage-2 --join meta-1,meta-2,meta-3 --join-wait 10m --token-file /var/lib/tidemq-tokens/storage
    volumes: [storage-2:/var/lib/tidemq, "tokens:/var/lib/tidemq-tokens:ro", *bucket]

  storage-3:
    <<: *storage
    command: --data /var/lib/tidemq/storage --name storage-3 --advertise storage-3 --join meta-1,meta-2,meta-3 --join-wait 10m --token-file /var/lib/tidemq-tokens/storage
    volumes: [storage-3:/var/lib/tidemq, "tokens:/var/lib/tidemq-tokens:ro", *bucket]

  compute-1:
    <<: *node
    image: ${TIDEMQ_REPOSITORY:-localhost}/tidemq-compute:${TIDEMQ_TAG:-0.25.0}
    mem_limit: 2g
    # While another compute node serves, one that leaves forwards for its clients: ten minutes at most.
    stop_grace_period: 11m
    command: --data /var/lib/tidemq/compute --name compute-1 --advertise compute-1 --public-names localhost,127.0.0.1 --join meta-1,meta-2,meta-3 --join-wait 10m --token-file /var/lib/tidemq-tokens/compute
    volumes: [compute-1:/var/lib/tidemq, "tokens:/var/lib/tidemq-tokens:ro"]
    ports: ["127.0.0.1:8081:8081"]

volumes: {tokens: {}, bucket: {}, meta-1: {}, meta-2: {}, meta-3: {}, storage-1: {}, storage-2: {}, storage-3: {}, compute-1: {}}

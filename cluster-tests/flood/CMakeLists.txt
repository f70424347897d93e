# An attacker of the public port: what no client would send. cluster-tests/e2e/faults/port-flood runs it.
tide_program(tideflood SOURCES main.c flood_bytes.c USES tide_net tide_env_uv)

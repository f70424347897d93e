# An attacker of the public port: what no client would send. e2e/faults/test_port_flood.py runs it.
tide_program(tideflood SOURCES main.c flood_bytes.c USES tide_net tide_env_uv)

"""Starts HAProxy and nginx, which `tools/setup check` installs."""
import socket

from harness import processes
from harness.wait import wait_until


def write_certificate(path):
    """Writes a key and its self-signed certificate into one file."""
    path.write_text(processes.run("openssl", "req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes",
                                  "-subj", "/CN=proxy", "-keyout", "-"))


def start_proxy(spawn, config, port):
    """The name of the file `config` begins with that of the proxy. Returns when the proxy listens."""
    if config.name.startswith("haproxy"):
        proxy = spawn("proxy", "/opt/tidemq-haproxy/haproxy", "-db", "-f", config)
    else:
        proxy = spawn("proxy", "/opt/tidemq-nginx/nginx", "-p", config.parent, "-e", "stderr", "-c", config,
                      "-g", "daemon off; master_process off; pid pid;")

    def is_listening():
        assert proxy.is_running(), proxy.output()
        with socket.socket() as probe:
            return probe.connect_ex(("127.0.0.1", port)) == 0

    wait_until(is_listening, proxy.output)

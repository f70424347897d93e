# An example: five hosts, a to e. A node serves /metrics to its own host alone unless its settings say
# `http = 0.0.0.0:PORT`. That port has no login, so keep it to the network of your Prometheus.
# The alerts and the board need the job's name, and the labels cluster and role.
global:
  scrape_interval: 15s
  evaluation_interval: 15s

rule_files: [alerts.yml]

scrape_configs:
  - job_name: tidemq
    static_configs:
      - targets: ["a:9702", "b:9702", "c:9702"]
        labels: {cluster: shop, role: meta}
      - targets: ["a:9712", "b:9712", "c:9712"]
        labels: {cluster: shop, role: storage}
      - targets: ["d:5557", "e:5557"]
        labels: {cluster: shop, role: compute}

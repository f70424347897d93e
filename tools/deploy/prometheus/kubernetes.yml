# An example for the pods of the Helm chart, in any namespace. Prometheus needs the rights to list and watch pods.
# Leave this job out if another one already scrapes by the annotation prometheus.io/scrape, or each node is counted twice.
global:
  scrape_interval: 15s
  evaluation_interval: 15s

rule_files: [alerts.yml]

scrape_configs:
  - job_name: tidemq
    kubernetes_sd_configs:
      - role: pod
        selectors: [{role: pod, label: app.kubernetes.io/name=tidemq}]
    relabel_configs:
      - {action: keep, source_labels: [__meta_kubernetes_pod_container_port_name], regex: http}
      - {source_labels: [__meta_kubernetes_pod_label_cluster], target_label: cluster}
      - {source_labels: [__meta_kubernetes_pod_label_role], target_label: role}
      - {source_labels: [__meta_kubernetes_pod_name], target_label: instance}

# The images of tools/deploy/containers: REPOSITORY/tidemq-meta:TAG and so on.
image:
  repository: localhost
  tag: "" # the chart's appVersion
  pullPolicy: IfNotPresent
  pullSecrets: []

clusterDomain: cluster.local
# Where a pod reaches the API server, to put join tokens into their Secret and to restart outdated pods.
apiServer: kubernetes.default.svc:443

# Values of the label topology.kubernetes.io/zone. Metadata and storage nodes are dealt out to them, and
# so are the copies of a segment. Without zones each Kubernetes node is one. Set it at the installation.
zones: []
# required: no two metadata nodes, and no two storage nodes, share a machine. preferred: for a trial.
antiAffinity: required

# The user and the group of all pods. `auto` leaves an id to the platform, as OpenShift requires. Set them at the installation.
userId: 9700
groupId: 9700

# `settings` are those of docs/reference/config.md, as `log-level: debug`.
# `minReadySeconds` is the pause of an upgrade after each pod. Cluster DNS keeps a pod's old address for 30 s, and clients keep
# the route to a compute node for 30 s more.
meta:
  replicas: 3
  minReadySeconds: 35
  volume: {size: 8Gi, storageClass: ""}
  resources:
    requests: {cpu: 250m, memory: 512Mi}
    limits: {memory: 512Mi}
  settings: {}
  nodeSelector: {}
  tolerations: []

storage:
  replicas: 3
  # Storage pods are added up to this number when the disks are forecast to fill. 0: none are added.
  maxReplicas: 0
  minReadySeconds: 35
  volume: {size: 100Gi, storageClass: ""}
  resources:
    requests: {cpu: 500m, memory: 1Gi}
    limits: {memory: 1Gi}
  settings: {}
  nodeSelector: {}
  tolerations: []

compute:
  replicas: 2
  minReadySeconds: 60
  # What routes tell clients; $(POD) is the pod's name. Empty: its name inside Kubernetes.
  advertise: ""
  # The broker's address for classic clients, as host:port. Empty: the Service's name, unless `advertise` is set.
  # The pods must resolve a name to an IPv4 address that clients can reach, because messages contain that address.
  remotingAdvertise: ""
  # More names for the certificate that clients see.
  publicNames: []
  # A node that leaves forwards for its clients so long at most. Its grace period follows from it.
  lingerMaxSeconds: 600
  resources:
    requests: {cpu: "1", memory: 2Gi}
    limits: {memory: 2Gi}
  settings: {}
  nodeSelector: {}
  tolerations: []

# Compute nodes follow the traffic, from compute.replicas up to maxReplicas. It needs Kubernetes 1.28, and the
# image tidemq-provisioner. Set it at the installation: it gives the compute pods other names.
autoscaling:
  enabled: false
  maxReplicas: 16
  # A pod that does not serve after so long is late, and another is asked for.
  startSeconds: 120

# Files for `tidectl bucket set`, as docs/operating/kubernetes.md describes. A bucket adds up to 128 MB and the setting
# bucket-cache-bytes to a storage pod's memory. The default storage.resources are enough for that.
bucket:
  # A Secret that you create. Storage pods see it at /etc/tidemq/bucket, and follow its changes without a restart. Its keys:
  #   credentials   in the format of AWS's credentials file
  #   ca.pem        only if the endpoint has a private CA
  secret: ""

# A pod that copies another cluster into this one, as docs/operating/mirror-service.md describes. Enable it when this cluster runs.
mirror:
  enabled: false
  # The instance of this cluster that receives the copy.
  instance: default
  # A Secret that you create. It is mounted at /var/run/mirror. Its keys:
  #   target-token   what `tidectl token create --role operator` printed in this cluster
  #   source-token   the same from a TideMQ source
  #   secret-key     the secret of apache.accessKey
  secret: ""
  # The source is one of these two. Addresses are host:port, separated by commas.
  apache: {nameServers: "", accessKey: ""}
  # `instance` is the source's. Empty: it has the same name as here.
  tidemq: {meta: "", instance: ""}
  # Patterns such as `orders*`. Empty: all topics.
  topics: []
  # More flags of `tidectl mirror run`, such as --rate=20MiB or --from-tls-ca=/var/run/mirror/ca.pem.
  flags: []
  # It holds only the mirror's certificates.
  volume: {size: 1Gi, storageClass: ""}
  resources:
    requests: {cpu: 250m, memory: 256Mi}
    limits: {memory: 512Mi}
  nodeSelector: {}
  tolerations: []

# The containers `tidectl` and `provisioner` of each metadata pod, and the Job that restarts outdated pods.
tidectl:
  resources:
    requests: {cpu: 10m, memory: 32Mi}
    limits: {memory: 256Mi}

podAnnotations: {}

# A PodMonitor for the Prometheus Operator. It turns the annotation prometheus.io/scrape off, so that no node is scraped twice.
podMonitor:
  enabled: false
  # The labels by which your Prometheus selects it, as `release: kube-prometheus-stack`.
  labels: {}

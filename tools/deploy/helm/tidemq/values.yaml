# For a parent chart with `condition: tidemq.enabled`. This chart does not read it.
enabled: true
# What the names of all objects begin with, in at most 24 characters. Empty: the release's name. Set it at the installation.
fullnameOverride: ""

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

# `settings` are those of docs/reference/config.md, as `log-level: debug`. The chart refuses those that it sets itself.
# A larger `volume.size` expands the claims. Under `helm template`, also set `initialSize` to the size at the installation, because
# the claim template of a StatefulSet cannot change.
# `extraVolumeMounts` go into the node's container, and in metadata pods also into the container `tidectl`.
# The pods that upgrade and back up the cluster run where metadata pods may run.
# `minReadySeconds` is the pause of an upgrade after each pod. Cluster DNS keeps a pod's old address for 30 s, and clients keep
# the route to a compute node for 30 s more.
meta:
  replicas: 3
  minReadySeconds: 35
  volume: {size: 8Gi, initialSize: "", storageClass: ""}
  resources:
    requests: {cpu: 250m, memory: 512Mi}
    limits: {memory: 512Mi}
  settings: {}
  nodeSelector: {}
  nodeAffinity: {}
  tolerations: []
  priorityClassName: ""
  podLabels: {}
  podAnnotations: {}
  extraVolumes: []
  extraVolumeMounts: []

storage:
  replicas: 3
  # Storage pods are added up to this number when the disks are forecast to fill. 0: none are added.
  # Each needs a machine of its own. Applying `helm template` restarts the added pods: see docs/operating/kubernetes.md.
  maxReplicas: 0
  minReadySeconds: 35
  volume: {size: 100Gi, initialSize: "", storageClass: ""}
  resources:
    requests: {cpu: 500m, memory: 1Gi}
    limits: {memory: 1Gi}
  settings: {}
  nodeSelector: {}
  nodeAffinity: {}
  tolerations: []
  priorityClassName: ""
  podLabels: {}
  podAnnotations: {}
  extraVolumes: []
  extraVolumeMounts: []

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
  nodeAffinity: {}
  tolerations: []
  priorityClassName: ""
  podLabels: {}
  podAnnotations: {}
  extraVolumes: []
  extraVolumeMounts: []

# Compute nodes follow the traffic, from compute.replicas up to maxReplicas. It needs Kubernetes 1.28.
# Set it at the installation: it gives the compute pods other names.
autoscaling:
  enabled: false
  maxReplicas: 16
  # A pod that does not serve after so long is late, and another is asked for.
  startSeconds: 120

# The Service of clients inside Kubernetes.
service:
  annotations: {}

# The Service NAME-external, for clients outside Kubernetes. Its balancer must pass TCP through.
external:
  enabled: false
  # The name or IPv4 address at which clients reach it. It goes into the certificate. All classic clients then use it, also those
  # inside Kubernetes, and the compute pods must resolve it.
  host: ""
  type: LoadBalancer # or NodePort, which needs nodePort
  port: 8081
  nodePort: 0
  # Many clouds make the address public unless you limit it here.
  loadBalancerSourceRanges: []
  # `Local` keeps the clients' addresses. Otherwise they share one connection-limit-per-address.
  externalTrafficPolicy: Cluster
  annotations: {}

tls:
  # A Secret of the type kubernetes.io/tls with the certificate that clients see, such as one of cert-manager. The pods follow its
  # changes without a restart. It needs the names that clients use, which for gRPC clients inside Kubernetes include
  # *.NAME-compute.NAMESPACE.svc.cluster.local. Empty: the cluster's own CA issues it. Between the nodes, that CA is always used.
  secret: ""

console:
  # The Service NAME-console at port 9703, with TLS. It always needs a login.
  enabled: true
  # Port 9702 of a metadata pod serves the console without a login to `kubectl port-forward`, and to nobody else. It can change
  # nothing. Turn this off if a sidecar forwards plain TCP from 127.0.0.1, because a node cannot tell that from kubectl.
  open: true
  # A Secret whose key `password` has 16 to 255 bytes, for the login @operator. The pods follow its changes.
  # Empty: the cluster puts a random one into the Secret NAME-console. Remove the key there to get a new one.
  passwordSecret: ""
  # A Secret of the type kubernetes.io/tls for port 9703. Empty: the cluster's own CA issues the certificate.
  tlsSecret: ""
  service:
    type: ClusterIP
    loadBalancerSourceRanges: []
    annotations: {}

# An Ingress for the console. The controller must speak HTTPS to the pods, and pass the header Host on. The chart tells that to
# ingress-nginx and to AWS's controller.
ingress:
  enabled: false
  host: ""
  className: ""
  # The certificate for `host`. Empty: the controller's default.
  tlsSecret: ""
  annotations: {}

# Single sign-on for the console and the HTTP API, as docs/operating/single-sign-on.md describes. Browsers need a login proxy such
# as oauth2-proxy in front of the console's Service. The other oidc-* settings go into meta.settings.
sso:
  issuer: ""
  audience: ""
  # The role of each group, as `platform: administrator` or `team-shop: "shop:owner"`.
  roles: {}
  # A Secret with the key ca.crt, if the issuer has a private CA.
  caSecret: ""

# Each list but `egress` has peers, as under `from` in a NetworkPolicy. An empty one admits all pods, and also outside addresses
# where an Ingress or an outside Service leads to the port.
networkPolicy:
  enabled: false
  clients: []
  console: []
  # The metrics need no login, and name all instances and topics.
  metrics: []
  # Who else may reach the internal ports, such as tidectl or another cluster's mirror. Empty: nobody.
  operators: []
  # Egress rules. With any, the pods reach only each other, DNS and these. Include the API server, the bucket, STS and the issuer.
  egress: []

# An S3 bucket for older messages and restore points, as docs/operating/bucket.md describes. It adds up to 128 MB and the setting
# bucket-cache-bytes to a storage pod's memory. The default storage.resources are enough for that.
bucket:
  # http[s]://HOST/BUCKET[/PREFIX]. Each upgrade then runs `tidectl bucket set` with these values, and `helm --wait` waits for it.
  # An empty URL leaves the cluster's bucket as it is. To leave a bucket, empty this first, and then run `tidectl bucket detach`.
  url: ""
  region: us-east-1
  style: path # or virtual-host
  keepLocal: 6h
  uploadWithin: 0s
  # More flags of `tidectl bucket set`, such as --encryption=s3. The cluster keeps the value of a flag that you remove.
  flags: []
  # A Secret that you create. Storage pods and the container `tidectl` see it at /etc/tidemq/bucket, and follow its changes without
  # a restart. The kubelet delivers those late, so keep an old key valid for five minutes. Its keys:
  #   credentials   in the format of AWS's credentials file
  #   ca.pem        only if the endpoint has a private CA
  secret: ""
  # Whether to trust that ca.pem for the bucket.
  privateCa: false
  # Temporary credentials instead of a key. The role must trust the service account NAME-node, and for a restore NAME-meta.
  webIdentity: {roleArn: "", stsEndpoint: "", audience: sts.amazonaws.com, privateCa: false}
  # A Secret with the key `passphrase`, of at least 12 characters. Restore points then include the users' secrets, encrypted with
  # it. The container `tidectl` sees it at /etc/tidemq/passphrase/passphrase. Keep a copy outside Kubernetes.
  passphraseSecret: ""

# The CronJob NAME-backup, which runs `tidectl cluster backup` into /backup/DIRECTORY. Each run updates that one backup.
# To restore it, install a new cluster with `suspend: true` and the same claim, run `tidectl instance delete default --yes`, and:
#   kubectl create job restore --from=cronjob/NAME-backup --dry-run=client -o json |
#     jq '.spec.template.spec.containers[0].args |= ["cluster", "restore", .[2]] + map(select(startswith("--passphrase")))' |
#     kubectl create -f -
# The new cluster then needs another `directory`.
backup:
  enabled: false
  schedule: "0 3 * * *"
  suspend: false
  directory: cluster
  # `helm uninstall` keeps this claim. Its messages are not encrypted.
  volume: {size: 100Gi, storageClass: ""}
  # A claim of your own instead.
  existingClaim: ""
  # A Secret with the key `passphrase`. The backup then includes the users' secrets, encrypted with it.
  passphraseSecret: ""
  # More flags, such as --rate=200MiB.
  flags: []
  resources:
    requests: {cpu: 100m, memory: 128Mi}
    limits: {memory: 512Mi}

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

# The containers `tidectl` and `provisioner` of each metadata pod, and the pod that restarts outdated pods.
tidectl:
  resources:
    requests: {cpu: 10m, memory: 32Mi}
    limits: {memory: 256Mi}

# For all objects and pods. Changing these restarts the pods.
commonLabels: {}
commonAnnotations: {}
# For all pods. A role's own values win.
podLabels: {}
podAnnotations: {}
priorityClassName: ""

# The service accounts NAME-meta and NAME-node.
serviceAccount:
  annotations: {}

# A PodMonitor for the Prometheus Operator. It turns the annotation prometheus.io/scrape off, so that no node is scraped twice.
podMonitor:
  enabled: false
  # The labels by which your Prometheus selects it, as `release: kube-prometheus-stack`.
  labels: {}

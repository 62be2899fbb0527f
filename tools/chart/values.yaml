# docs/kubernetes.md in YAKt's repository explains how to use this chart.

# Build it from tools/Containerfile, and push it to your registry.
image:
  repository: yakt
  tag: latest # in quotes if it looks like a number; if it is empty, the chart's version
  digest: "" # sha256:…, in place of the tag
  pullPolicy: IfNotPresent
  pullSecrets: [] # such as [{name: registry}]
# global.imageRegistry replaces the registry of `repository`, and global.imagePullSecrets are added.

# The objects are called RELEASE-yakt, or RELEASE-ALIAS under an alias. nameOverride replaces the second part, and
# fullnameOverride all of it. Another name is another cluster, with empty volumes.
nameOverride: ""
fullnameOverride: ""

# How many nodes run. All nodes of the first start vote; after that, `yakt quorum ensure` changes who does.
replicas: 3
# With replicas: 1, whether that node begins a new cluster whenever it finds its volume empty. Say true for a new cluster
# of one node, and false for one that was larger.
beginAlone: null
# 22 characters, as `kafka-storage.sh random-uuid` prints them. By default it is made from the namespace and the names
# of the release and its objects. It cannot be changed later.
clusterId: ""
# The id of the first node, which is also the number of its pod. No broker may have the id of a node. It cannot be
# changed later.
firstId: 0
clusterDomain: cluster.local

volume:
  size: 2Gi # docs/kubernetes.md says how to change it later
  storageClassName: null # the default class

tls:
  # A Secret with tls.crt, tls.key and ca.crt, as cert-manager writes it. Without one, nothing is encrypted.
  secretName: ""

logins:
  # A Secret whose key `password` has the first password of `admin`. With one, every client must say who it is.
  secretName: ""
  admin: admin

# Tables and keys of a node's file (docs/configuration.md), except for [cluster] and [node]. A null leaves a key out.
settings:
  quorum:
    # Kafka's defaults: a CPU limit, or a busy neighbour, can pause a pod for longer than YAKt's own allow.
    election_timeout_ms: 1000
    fetch_timeout_ms: 2000
    # The log names the voters, so that brokers need only the address of the Service. They must be of Kafka 3.9 or later.
    kraft_version: 1

resources:
  requests: {cpu: 250m, memory: 256Mi}
  limits: {memory: 1Gi}

# How long a node may take to read its snapshot and its log before it is started again.
startupSeconds: 1800
# A further pause in an update, after a node votes again and has caught up. Some releases of Kubernetes ignore it, and an
# update is safe without it.
minReadySeconds: 10
# With true, the pods run no node, so that `yakt snapshot restore` and `yakt recover` can work on their volumes.
# Delete the pods after each change of it.
maintenance: false

# If the nodes cannot be spread evenly over zones: ScheduleAnyway, or DoNotSchedule, which needs machines with zones.
unevenZones: ScheduleAnyway
nodeSelector: {}
tolerations: []
affinity: {}
priorityClassName: ""
podLabels: {}
podAnnotations: {}
# On OpenShift, set runAsUser, runAsGroup and fsGroup to null.
podSecurityContext:
  runAsNonRoot: true
  runAsUser: 7100
  runAsGroup: 7100
  fsGroup: 7100
  fsGroupChangePolicy: OnRootMismatch
  seccompProfile: {type: RuntimeDefault}

# For the Prometheus Operator.
monitoring:
  serviceMonitor: false
  alerts: false
  labels: {} # by which your Prometheus selects these objects
  # With logins: a Secret with `username` and `password` of a user with DESCRIBE on cluster/.
  secretName: ""

backup:
  schedule: "" # such as "17 3 * * *"
  claimName: "" # a PersistentVolumeClaim of your own, for the files
  keep: 14
  # With logins: a Secret with `username` and `password` of a user with CLUSTER_ACTION on cluster/.
  secretName: ""

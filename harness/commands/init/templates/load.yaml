# The pods for the clients. There are none unless nightly.sh scales this up for a night.
apiVersion: apps/v1
kind: StatefulSet
metadata: {name: highwater-load}
spec:
  replicas: 0
  serviceName: highwater-load
  podManagementPolicy: Parallel
  selector:
    matchLabels: {app.kubernetes.io/name: highwater, app.kubernetes.io/component: load}
  template:
    metadata:
      labels: {app.kubernetes.io/name: highwater, app.kubernetes.io/component: load}
    spec:
      automountServiceAccountToken: false
      # On a node without a broker, if there is one.
      affinity:
        podAntiAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
            - weight: 100
              podAffinityTerm:
                topologyKey: kubernetes.io/hostname
                labelSelector:
                  matchExpressions: [{key: statefulset.kubernetes.io/pod-name, operator: In, values: {{ job.places() }}}]
      securityContext: {runAsNonRoot: true, runAsUser: 10001, fsGroup: 10001, seccompProfile: {type: RuntimeDefault}}
      containers:
        - name: load
          image: "{{ job.image() }}"
          command: [tini, --, sleep, infinity]
          resources: {requests: {cpu: 100m, memory: 256Mi}, limits: {cpu: 500m, memory: 2Gi}}
          securityContext: {allowPrivilegeEscalation: false, capabilities: {drop: [ALL]}}

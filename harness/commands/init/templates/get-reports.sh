#!/bin/sh
# Copies the reports from their volume into the directory $1, or `nights`, through a temporary pod.
# With --lift-quarantine=CLUSTER_ID instead, it allows faults on that cluster again.
set -eu
case ${1:-} in --lift-quarantine=*) read_only=false ;; *) read_only=true ;; esac
kubectl="kubectl --namespace {{ job.namespace }}"
image=$($kubectl get cronjob highwater --output 'jsonpath={..containers[0].image}')
pod=$($kubectl create --output 'jsonpath={.metadata.name}' --filename - << END
apiVersion: v1
kind: Pod
metadata: {generateName: highwater-reports-}
spec:
  restartPolicy: Never
  automountServiceAccountToken: false
  securityContext: {runAsNonRoot: true, runAsUser: 10001, fsGroup: 10001, seccompProfile: {type: RuntimeDefault}}
  volumes: [{name: reports, persistentVolumeClaim: {claimName: highwater-reports}}]
  containers:
    - name: reports
      image: "$image"
      command: [tini, --, sleep, 1h]
      volumeMounts: [{name: reports, mountPath: /reports, readOnly: $read_only}]
      resources: {requests: {cpu: 50m}, limits: {memory: 128Mi}}
      securityContext: {allowPrivilegeEscalation: false, capabilities: {drop: [ALL]}}
END
)
trap '$kubectl delete pod "$pod"' EXIT
trap 'exit 130' INT TERM
$kubectl wait "pod/$pod" --for condition=Ready --timeout 5m
if ! $read_only; then
  $kubectl exec "$pod" -- highwater doctor "$1" --store /reports
  exit
fi
mkdir -p "${1:-nights}"
$kubectl exec "$pod" -- tar -C /reports/nights -czf - . | tar -C "${1:-nights}" -xzof -
cat "${1:-nights}/summary.md"
echo "report: ${1:-nights}/index.html"

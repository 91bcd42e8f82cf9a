# The reports of all nights, and the records of faults that are not healed yet.
apiVersion: v1
kind: PersistentVolumeClaim
metadata: {name: highwater-reports}
spec:
  accessModes: [ReadWriteOnce]
  resources: {requests: {storage: 10Gi}}
---
apiVersion: batch/v1
kind: CronJob
metadata: {name: highwater}
spec:
  schedule: "0 1 * * *"
  timeZone: Etc/UTC
  concurrencyPolicy: Forbid
  # With the default of 1, a refused second Job would remove the log of a broken night.
  failedJobsHistoryLimit: 3
  # A missed night must not inject its faults during the day.
  startingDeadlineSeconds: 1800
  jobTemplate:
    spec:
      # A broken promise is a result, and no reason for a retry.
      backoffLimit: 0
      # The budget in nightly.sh, and 15 minutes.
      activeDeadlineSeconds: 4500
      # The finished pod stays for 20 hours, for its log.
      ttlSecondsAfterFinished: 72000
      template:
        metadata:
          labels: {app.kubernetes.io/name: highwater, app.kubernetes.io/component: night}
        spec:
          serviceAccountName: highwater
          restartPolicy: Never
          # On a node without a broker, if there is one.
          affinity:
            podAntiAffinity:
              preferredDuringSchedulingIgnoredDuringExecution:
                - weight: 100
                  podAffinityTerm:
                    topologyKey: kubernetes.io/hostname
                    labelSelector:
                      matchExpressions: [{key: statefulset.kubernetes.io/pod-name, operator: In, values: {{ job.places() }}}]
          # After SIGTERM: up to 3 minutes to heal, 2 to settle, and 2 for the final reads.
          terminationGracePeriodSeconds: 600
          securityContext: {runAsNonRoot: true, runAsUser: 10001, fsGroup: 10001, seccompProfile: {type: RuntimeDefault}}
          containers:
            - name: highwater
              image: "{{ job.image() }}"
              command: [tini, --, sh, nightly.sh]
              workingDir: /etc/highwater
              env: [{name: HOME, value: /tmp}]
              resources: {requests: {cpu: 100m, memory: 512Mi}, limits: {cpu: 500m, memory: 2Gi}}
              securityContext: {allowPrivilegeEscalation: false, capabilities: {drop: [ALL]}}
              volumeMounts:
                - {name: files, mountPath: /etc/highwater}
                - {name: reports, mountPath: /reports}
          volumes:
            - name: files
              projected:
                sources:
                  - configMap: {name: highwater}
                  - secret: {name: highwater-client, optional: true}
            - name: reports
              persistentVolumeClaim: {claimName: highwater-reports}

# After each change of a file: kubectl apply -k .
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
namespace: "{{ job.namespace }}"
resources: [rights.yaml, job.yaml, load.yaml]
configMapGenerator:
  - name: highwater
    files: [cluster.toml, nightly.sh, no-broker-faults.toml, broker-faults.toml]
    options: {disableNameSuffixHash: true}

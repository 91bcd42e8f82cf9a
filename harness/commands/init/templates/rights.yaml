# The job has no right until you remove a marker, and then only on the objects that are named here.
apiVersion: v1
kind: ServiceAccount
metadata: {name: highwater}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata: {name: highwater}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: highwater}
subjects: [{kind: ServiceAccount, name: highwater, namespace: "{{ job.namespace }}"}]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata: {name: highwater}
rules:
# get: the state of a node's pod. delete: `terminate`, and ending the kubelet's back-off after a kill.
#faults - {apiGroups: [""], resources: [pods], verbs: [get, delete], resourceNames: {{ job.places() }}}
# Identifies the node and sends signals. This right also gives access to the node's data and keys.
#faults - {apiGroups: [""], resources: [pods/exec], verbs: [create], resourceNames: {{ job.places() }}}
# Adds the container that drops packets. It needs the Pod Security level `privileged`.
#splits - {apiGroups: [""], resources: [pods/ephemeralcontainers], verbs: [patch], resourceNames: {{ job.places() }}}
# Starts and removes the load pods. kubectl reads an object before it acts on it.
#load - {apiGroups: [apps], resources: [statefulsets], verbs: [get], resourceNames: [highwater-load]}
#load - {apiGroups: [apps], resources: [statefulsets/scale], verbs: [patch], resourceNames: [highwater-load]}
# Runs the drivers in them.
#load - {apiGroups: [""], resources: [pods], verbs: [get], resourceNames: [highwater-load-0, highwater-load-1]}
#load - {apiGroups: [""], resources: [pods/exec], verbs: [create], resourceNames: [highwater-load-0, highwater-load-1]}

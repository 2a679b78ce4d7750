{{- $namespace := quote .Release.Namespace -}}
# Of the controller's pod only the sidecars use the API server.
apiVersion: v1
kind: ServiceAccount
metadata: {name: chordfs-controller, namespace: {{ $namespace }}}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata: {name: chordfs-controller}
rules:
  - {apiGroups: [""], resources: [persistentvolumes], verbs: [get, list, watch, create, patch, delete]}
  - {apiGroups: [""], resources: [persistentvolumeclaims], verbs: [get, list, watch, update]}
  - {apiGroups: [""], resources: [persistentvolumeclaims/status], verbs: [patch]}
  - {apiGroups: [""], resources: [events], verbs: [list, watch, create, update, patch]}
  - {apiGroups: [""], resources: [nodes], verbs: [get, list, watch]}
  - {apiGroups: [storage.k8s.io], resources: [storageclasses, csinodes, volumeattributesclasses], verbs: [get, list, watch]}
  - {apiGroups: [snapshot.storage.k8s.io], resources: [volumesnapshots, volumesnapshotclasses], verbs: [get, list, watch]}
  - {apiGroups: [snapshot.storage.k8s.io], resources: [volumesnapshotcontents], verbs: [get, list, watch, update, patch]}
  - {apiGroups: [snapshot.storage.k8s.io], resources: [volumesnapshotcontents/status], verbs: [update, patch]}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata: {name: chordfs-controller}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: chordfs-controller}
subjects: [{kind: ServiceAccount, name: chordfs-controller, namespace: {{ $namespace }}}]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata: {name: chordfs-leader-election, namespace: {{ $namespace }}}
rules:
  - {apiGroups: [coordination.k8s.io], resources: [leases], verbs: [get, list, watch, create, update, delete]}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata: {name: chordfs-leader-election, namespace: {{ $namespace }}}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: chordfs-leader-election}
subjects: [{kind: ServiceAccount, name: chordfs-controller, namespace: {{ $namespace }}}]
---
apiVersion: v1
kind: ServiceAccount
metadata: {name: chordfs-node, namespace: {{ $namespace }}}
---
# A worker's zone is a label of its Node.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata: {name: chordfs-zones}
rules:
  - {apiGroups: [""], resources: [nodes], verbs: [get]}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata: {name: chordfs-zones}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: chordfs-zones}
subjects:
  - {kind: ServiceAccount, name: chordfs-node, namespace: {{ $namespace }}}
{{- if (.Values.storage).workers }}
  - {kind: ServiceAccount, name: chordfs-storage, namespace: {{ $namespace }}}
---
apiVersion: v1
kind: ServiceAccount
metadata: {name: chordfs-storage, namespace: {{ $namespace }}}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata: {name: chordfs-storage, namespace: {{ $namespace }}}
rules:
  - {apiGroups: [""], resources: [secrets], resourceNames: [chordfs-storage, chordfs-controller, chordfs-node], verbs: [get, patch]}
  - {apiGroups: [""], resources: [pods], verbs: [list]}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata: {name: chordfs-storage, namespace: {{ $namespace }}}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: chordfs-storage}
subjects: [{kind: ServiceAccount, name: chordfs-storage, namespace: {{ $namespace }}}]
{{- end }}

# For the hub: an account with all that the `ocm` plugin needs.
# A ManifestWork can hold anything, so guard this account like an administrator of the managed clusters.
apiVersion: v1
kind: Namespace
metadata:
  name: pagi-hub
---
apiVersion: v1
kind: ServiceAccount
metadata:
  name: pagi-ocm
  namespace: pagi-hub
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: pagi-ocm
rules:
  - apiGroups: [cluster.open-cluster-management.io]
    resources: [managedclusters]
    verbs: [list]
  - apiGroups: [work.open-cluster-management.io]
    resources: [manifestworks]
    resourceNames: [pagi-playbook, pagi-nodes]
    # `delete` undoes a cluster's first playbook.
    verbs: [list, create, patch, delete]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: pagi-ocm
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: pagi-ocm
subjects:
  - kind: ServiceAccount
    name: pagi-ocm
    namespace: pagi-hub

# For a managed cluster: nodes that take their playbook from the ConfigMap that `deploy_playbook` sends.
# Put the name of your image (see Containerfile) in both containers. The plugin relies on all other names.
apiVersion: v1
kind: Namespace
metadata:
  name: pagi
  labels:
    pod-security.kubernetes.io/enforce: restricted
    pod-security.kubernetes.io/warn: restricted
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: pagi
  namespace: pagi
spec:
  # There is no `replicas` here, so that applying this file again does not undo `scale_cluster`. One is the default.
  serviceName: pagi
  podManagementPolicy: Parallel
  selector:
    matchLabels: {app.kubernetes.io/name: pagi}
  template:
    metadata:
      labels: {app.kubernetes.io/name: pagi}
    spec:
      automountServiceAccountToken: false
      enableServiceLinks: false
      securityContext:
        runAsNonRoot: true
        runAsUser: 65532
        runAsGroup: 65532
        fsGroup: 65532
        # Otherwise each start would open the node's keys to the group.
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile: {type: RuntimeDefault}
      containers:
        - name: node
          image: registry.example/pagi:0.1.0
          command: [/bin/pagi, up, --data-dir, /data/node, --no-mdns, --no-control-tcp]
          readinessProbe:
            exec:
              command: [/bin/pagi, status, --data-dir, /data/node]
            timeoutSeconds: 5
          resources:
            requests: {cpu: 50m, memory: 128Mi}
            limits: {memory: 1Gi}
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          volumeMounts:
            - {name: data, mountPath: /data}
        - name: playbook
          image: registry.example/pagi:0.1.0
          command: [/bin/pagi-ocm, follow, /data/node, /playbook/playbook.toml]
          # It fails while the node refuses the playbook, and that turns a rollout back.
          readinessProbe:
            exec:
              command: [/bin/pagi-ocm, ready, /data/node]
            timeoutSeconds: 5
          resources:
            requests: {cpu: 10m, memory: 16Mi}
            limits: {memory: 128Mi}
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          volumeMounts:
            - {name: data, mountPath: /data}
            - {name: playbook, mountPath: /playbook, readOnly: true}
      volumes:
        - name: playbook
          configMap: {name: pagi-playbook, optional: true}
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests: {storage: 1Gi}

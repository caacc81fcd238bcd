apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: holdfast
  labels: {app.kubernetes.io/name: holdfast}
spec:
  # One for each node of holdfast.yaml. Changing this number does not change the cluster's members.
  replicas: 3
  serviceName: holdfast-nodes
  # No pod is ready alone, so none may wait for the previous one. An update then heeds neither unready pods nor
  # the disruption budget: see 'preStop'.
  podManagementPolicy: Parallel
  # Time for a restarted node to catch up before an update stops the next one.
  minReadySeconds: 15
  selector:
    matchLabels: {app.kubernetes.io/name: holdfast}
  template:
    metadata:
      labels: {app.kubernetes.io/name: holdfast}
    spec:
      # A year, because 'preStop' may have to wait for a machine.
      terminationGracePeriodSeconds: 31536000
      automountServiceAccountToken: false
      # Otherwise Kubernetes sets variables that begin with HOLDFAST_.
      enableServiceLinks: false
      affinity:
        podAntiAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            - topologyKey: kubernetes.io/hostname
              labelSelector:
                matchLabels: {app.kubernetes.io/name: holdfast}
      topologySpreadConstraints:
        - topologyKey: topology.kubernetes.io/zone
          maxSkew: 1
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels: {app.kubernetes.io/name: holdfast}
      securityContext:
        runAsNonRoot: true
        runAsUser: 10001
        runAsGroup: 10001
        # The volume and the Secret belong to root. This group lets the node use them.
        fsGroup: 10001
        # Otherwise each start makes all data files writable for the group.
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile: {type: RuntimeDefault}
      initContainers:
        # restore.sh works here, while its ConfigMap exists.
        - name: restore
          image: holdfast
          command:
            - sh
            - -c
            - >-
              trap exit TERM; [ ! -e /etc/holdfast/restore ] || echo "waiting for restore.sh: see docs/operations/kubernetes.md";
              while [ -e /etc/holdfast/restore ]; do sleep 1; done
          resources:
            requests: {cpu: 20m, memory: 2Gi}
            limits: {memory: 2Gi}
          securityContext:
            readOnlyRootFilesystem: true
            allowPrivilegeEscalation: false
            capabilities: {drop: [ALL]}
          volumeMounts:
            - {name: config, mountPath: /etc/holdfast, readOnly: true}
            - {name: data, mountPath: /var/lib/holdfast}
      containers:
        - name: holdfast
          image: holdfast
          command: [holdfastd]
          env:
            - name: HOLDFAST_NODE
              valueFrom:
                fieldRef: {fieldPath: metadata.name}
          ports:
            - {name: cluster, containerPort: 7101}
            - {name: standalone, containerPort: 7201}
            - {name: peer, containerPort: 7301}
            - {name: https, containerPort: 7401}
            - {name: sentinel, containerPort: 7501}
          # The node serves until the others can spare it, unless they all have to stop too.
          # Each new process notices if the Service is gone.
          lifecycle:
            preStop:
              exec:
                command:
                  - sh
                  - -c
                  - |
                    left=3
                    while [ $left -gt 0 ] && { holdfast can-stop "$HOLDFAST_NODE" --wait 30; [ $? = 75 ]; }; do
                        if getent hosts holdfast-staying >/dev/null; then left=3; else left=$((left - 1)); fi
                    done 2>&1 | tee /proc/1/fd/2
          # /livez does not ask for a majority: a restart would not bring one back.
          startupProbe:
            httpGet: {path: /livez, port: https, scheme: HTTPS}
            periodSeconds: 2
            timeoutSeconds: 2
            failureThreshold: 300
            terminationGracePeriodSeconds: 60
          livenessProbe:
            httpGet: {path: /livez, port: https, scheme: HTTPS}
            periodSeconds: 10
            timeoutSeconds: 5
            failureThreshold: 6
            terminationGracePeriodSeconds: 60
          # /readyz does. Two failures in a row outlast an election.
          readinessProbe:
            httpGet: {path: /readyz, port: https, scheme: HTTPS}
            periodSeconds: 2
            timeoutSeconds: 2
            failureThreshold: 2
          # No CPU limit: a throttled leader misses its heartbeats.
          resources:
            requests: {cpu: 500m, memory: 2Gi}
            limits: {memory: 2Gi}
          securityContext:
            readOnlyRootFilesystem: true
            allowPrivilegeEscalation: false
            capabilities: {drop: [ALL]}
          terminationMessagePolicy: FallbackToLogsOnError
          volumeMounts:
            - {name: config, mountPath: /etc/holdfast, readOnly: true}
            - {name: data, mountPath: /var/lib/holdfast}
            - {name: scratch, mountPath: /var/tmp}
      volumes:
        # For 'holdfast backup -'.
        - {name: scratch, emptyDir: {}}
        - name: config
          projected:
            # 0440. The node refuses keys that everybody can read, as they are by default.
            defaultMode: 288
            sources:
              - configMap: {name: holdfast}
              - secret: {name: holdfast-keys}
              - configMap: {name: holdfast-restore, optional: true}
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests: {storage: 10Gi}

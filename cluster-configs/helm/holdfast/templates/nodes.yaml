{{- $labels := include "holdfast.labels" (list . "holdfast") -}}
apiVersion: v1
kind: ConfigMap
metadata: {{- include "holdfast.metadata" (list . "") | nindent 2 }}
data:
  holdfast.yaml: | {{- include "holdfast.configuration" . | nindent 4 }}
---
apiVersion: apps/v1
kind: StatefulSet
metadata: {{- include "holdfast.metadata" (list . "") | nindent 2 }}
spec:
  replicas: {{ .Values.nodes }}
  serviceName: {{ .Release.Name }}-nodes
  # No pod is ready alone, so none may wait for the previous one. An update then heeds neither unready pods nor
  # the disruption budget: see 'preStop'.
  podManagementPolicy: Parallel
  minReadySeconds: 15
  selector:
    matchLabels: {{ $labels }}
  template:
    metadata:
      labels: {{ $labels }}
      annotations:
        {{- $own := dict "kubectl.kubernetes.io/default-container" "holdfast" }}
        {{- $_ := set $own "checksum/config" (include "holdfast.settings" . | sha256sum) }}
        {{- toYaml (merge $own .Values.podAnnotations) | nindent 8 }}
    spec:
      {{- include "holdfast.pod" . | nindent 6 }}
      automountServiceAccountToken: false
      # A year, because 'preStop' may have to wait for a machine.
      terminationGracePeriodSeconds: 31536000
      affinity:
        podAntiAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            - topologyKey: kubernetes.io/hostname
              labelSelector:
                matchLabels: {{ $labels }}
      topologySpreadConstraints:
        - topologyKey: topology.kubernetes.io/zone
          maxSkew: 1
          {{- if eq .Values.spread "zones" }}
          minDomains: 3
          whenUnsatisfiable: DoNotSchedule
          {{- else }}
          whenUnsatisfiable: ScheduleAnyway
          {{- end }}
          labelSelector:
            matchLabels: {{ $labels }}
      initContainers:
        - {{ include "holdfast.restore" . | indent 10 | trim }}
          # No CPU limit: a throttled leader misses its heartbeats.
          resources: &resources
            requests: {cpu: {{ quote .Values.cpu }}, memory: {{ .Values.memory }}}
            limits: {memory: {{ .Values.memory }}}
          volumeMounts: &mounts
            - {name: config, mountPath: /etc/holdfast, readOnly: true}
            - {name: data, mountPath: /var/lib/holdfast}
            - {name: scratch, mountPath: /var/tmp}
      containers:
        - name: holdfast
          {{- include "holdfast.container" . | nindent 10 }}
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
                        if getent hosts {{ .Release.Name }}-staying >/dev/null; then left=3; else left=$((left - 1)); fi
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
          resources: *resources
          volumeMounts: *mounts
      volumes:
        - {{ include "holdfast.configVolume" . | indent 10 | trim }}
        # For 'holdfast backup -'.
        - {name: scratch, emptyDir: {}}
  volumeClaimTemplates:
    - apiVersion: v1
      kind: PersistentVolumeClaim
      metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        {{- with .Values.storage.className }}
        storageClassName: {{ quote . }}
        {{- end }}
        resources:
          requests: {storage: {{ .Values.storage.size }}}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata: {{- include "holdfast.metadata" (list . "") | nindent 2 }}
spec:
  minAvailable: {{ div .Values.nodes 2 | add1 }}
  selector:
    matchLabels: {{ $labels }}

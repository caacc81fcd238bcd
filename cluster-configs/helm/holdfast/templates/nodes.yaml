{{- $name := include "holdfast.name" . }}
{{- $labels := include "holdfast.selector" (list . "holdfast") }}
apiVersion: v1
kind: ConfigMap
metadata: {{- include "holdfast.metadata" (list . "" dict) | nindent 2 }}
data:
  holdfast.yaml: | {{- include "holdfast.configuration" . | nindent 4 }}
---
{{- include "holdfast.account" (list . "" dict) }}
# For 'preStop'.
rules:
  - {apiGroups: [apps], resources: [statefulsets], resourceNames: [{{ quote $name }}], verbs: [get]}
  - {apiGroups: [""], resources: [namespaces], resourceNames: [{{ quote .Release.Namespace }}], verbs: [get]}
---
apiVersion: apps/v1
kind: StatefulSet
metadata: {{- include "holdfast.metadata" (list . "" dict) | nindent 2 }}
spec:
  replicas: {{ .Values.nodes }}
  serviceName: {{ $name }}-nodes
  # No pod is ready alone, so none may wait for the previous one. A rolling update would then heed neither unready pods
  # nor the disruption budget, so the updater replaces the pods.
  podManagementPolicy: Parallel
  updateStrategy: {type: OnDelete, rollingUpdate: null}
  minReadySeconds: 15
  selector:
    matchLabels: {{ $labels }}
  template:
    {{- $own := dict "kubectl.kubernetes.io/default-container" "holdfast" }}
    {{- $_ := set $own "checksum/config" (include "holdfast.settings" . | sha256sum) }}
    metadata: {{- include "holdfast.podMetadata" (list . "holdfast" (merge $own .Values.podAnnotations)) | nindent 6 }}
    spec:
      {{- include "holdfast.pod" . | nindent 6 }}
      serviceAccountName: {{ quote $name }}
      # Kubernetes would fill this alias itself, and then keep it at a rollback to a chart without the account.
      serviceAccount: {{ quote $name }}
      terminationGracePeriodSeconds: {{ int .Values.terminationGracePeriodSeconds }}
      {{- $apart := dict "topologyKey" "kubernetes.io/hostname" "labelSelector" (dict "matchLabels" (fromJson $labels)) }}
      {{- $affinity := dict "podAntiAffinity" (dict "requiredDuringSchedulingIgnoredDuringExecution" (list $apart)) }}
      affinity: {{ mergeOverwrite $affinity (default dict .Values.affinity) | toJson }}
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
          {{- include "holdfast.container" . | nindent 10 }}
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
            - {name: NAME, value: {{ quote $name }}}
            - name: HOLDFAST_NODE
              valueFrom:
                fieldRef: {fieldPath: metadata.name}
          ports:
            - {name: cluster, containerPort: 7101}
            - {name: standalone, containerPort: 7201}
            - {name: peer, containerPort: 7301}
            - {name: https, containerPort: 7401}
            - {name: sentinel, containerPort: 7501}
          lifecycle:
            preStop:
              exec:
                command: {{ include "holdfast.script" (list . "stop") }}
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
metadata: {{- include "holdfast.metadata" (list . "" dict) | nindent 2 }}
spec:
  minAvailable: {{ div .Values.nodes 2 | add1 }}
  selector:
    matchLabels: {{ $labels }}

{{/* The labels that select a part: (list . "holdfast"). Only the nodes may have that name, or Services would lead elsewhere. */}}
{{- define "holdfast.labels" -}}
{app.kubernetes.io/name: {{ index . 1 }}, app.kubernetes.io/instance: {{ (index . 0).Release.Name | quote }}}
{{- end }}

{{/* The name, namespace and labels of an object: (list . "-suffix"). */}}
{{- define "holdfast.metadata" -}}
{{- $root := index . 0 -}}
name: {{ print $root.Release.Name (index . 1) }}
namespace: {{ $root.Release.Namespace | quote }}
labels: {{ include "holdfast.labels" (list $root "holdfast") }}
{{- end }}

{{- define "holdfast.keysSecret" -}}
{{ .Values.keysSecret | default (print .Release.Name "-keys") }}
{{- end }}

{{- define "holdfast.mebibytes" -}}
{{- $unit := regexFind "[MG]i?$" .Values.memory }}
{{- $scale := get (dict "M" 1000000 "G" 1000000000 "Mi" 1048576 "Gi" 1073741824) $unit }}
{{- div (mulf (trimSuffix $unit .Values.memory) $scale | int64) 1048576 }}
{{- end }}

{{/* The configuration without the nodes, whose ids change without a restart. */}}
{{- define "holdfast.settings" -}}
{{- $memory := include "holdfast.mebibytes" . | atoi }}
{{- if lt $memory 640 }}{{ fail "'memory' must be at least 640Mi" }}{{ end }}
{{- $service := print .Release.Name "." .Release.Namespace }}
{{- $names := list .Release.Name $service (print $service ".svc") (print $service ".svc." .Values.clusterDomain) }}
{{- /* 128 MiB are for the tool, which runs beside the node. 'drain' lets the Service stop sending clients. */}}
{{- $config := dict "database-0" "together" "timing" (dict "drain" "5s")
    "limits" (dict "max-memory" (printf "%dMiB" (div (sub $memory 128) 2))) }}
{{- $config = mergeOverwrite $config (deepCopy .Values.config) }}
{{- $names = concat $names (dig "transport" "names" list .Values.config) }}
{{- $_ := set $config "transport" (dict "peers" "tls" "clients" "tls" "names" $names) -}}
cluster-id-file: cluster-id
authority-id-file: authority-id
at-rest: {keys-file: keys}
{{- /* Helm reads 'on' and 'off' as Booleans. */}}
{{ print (toYaml $config) "\n" | replace ": true\n" ": on\n" | replace ": false\n" ": off\n" | trim }}
{{- end }}

{{- define "holdfast.configuration" -}}
{{ include "holdfast.settings" . }}
nodes:
{{- range $number := until (int .Values.nodes) }}
{{- $id := get $.Values.ids (toString $number) }}
  - name: {{ $.Release.Name }}-{{ $number }}
    id: {{ $id | default (add1 $number) }}
    join: {{ not (empty $id) }}
    host: {{ $.Release.Name }}-{{ $number }}.{{ $.Release.Name }}-nodes.{{ $.Release.Namespace }}.svc
    listen: {{ quote $.Values.listen }}
    cluster-port: 7101
    standalone-port: 7201
    peer-port: 7301
    http-port: 7401
    sentinel-port: 7501
    data: /var/lib/holdfast/data
{{- end }}
{{- end }}

{{- define "holdfast.pod" -}}
# Otherwise Kubernetes sets variables that begin with HOLDFAST_.
enableServiceLinks: false
imagePullSecrets: {{ toJson .Values.image.pullSecrets }}
nodeSelector: {{ toJson .Values.nodeSelector }}
tolerations: {{ toJson .Values.tolerations }}
{{- with .Values.priorityClassName }}
priorityClassName: {{ quote . }}
{{- end }}
securityContext:
  runAsNonRoot: true
  runAsUser: 10001
  runAsGroup: 10001
  fsGroup: 10001
  # Otherwise each start makes all data files writable for the group.
  fsGroupChangePolicy: OnRootMismatch
  seccompProfile: {type: RuntimeDefault}
{{- end }}

{{- define "holdfast.container" -}}
image: {{ printf "%s:%s" .Values.image.repository (.Values.image.tag | default .Chart.AppVersion) | quote }}
imagePullPolicy: {{ .Values.image.pullPolicy }}
securityContext:
  readOnlyRootFilesystem: true
  allowPrivilegeEscalation: false
  capabilities: {drop: [ALL]}
terminationMessagePolicy: FallbackToLogsOnError
{{- end }}

{{- define "holdfast.toolResources" -}}
{requests: {cpu: 20m, memory: 64Mi}, limits: {memory: 512Mi}}
{{- end }}

{{- define "holdfast.configVolume" -}}
name: config
projected:
  # 0440. The node refuses keys that everybody can read.
  defaultMode: 288
  sources:
    - configMap: {name: {{ .Release.Name }}}
    - configMap: {name: {{ .Release.Name }}-identity}
    - configMap: {name: {{ .Release.Name }}-restore, optional: true}
    - secret: {name: {{ include "holdfast.keysSecret" . }}}
{{- end }}

{{/* restore.sh works in this container, while its ConfigMap exists. */}}
{{- define "holdfast.restore" -}}
name: restore
{{ include "holdfast.container" . }}
command:
  - sh
  - -c
  - >-
    trap exit TERM; [ ! -e /etc/holdfast/restore ] || echo "waiting for restore.sh: see docs/operations/kubernetes.md";
    while [ -e /etc/holdfast/restore ]; do sleep 1; done
{{- end }}

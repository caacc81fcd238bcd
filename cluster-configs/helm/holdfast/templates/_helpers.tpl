{{/* Begins the name of each object. A dependency must not take its parent's names. */}}
{{- define "holdfast.name" -}}
{{- $suffix := .Values.nameOverride | default (ternary "" .Chart.Name .Chart.IsRoot) }}
{{- .Values.fullnameOverride | default (list .Release.Name $suffix | compact | join "-") }}
{{- end }}

{{/* The labels that select a part: (list . "holdfast"). Only the nodes may have that name, or Services would lead elsewhere. */}}
{{- define "holdfast.selector" -}}
{{ dict "app.kubernetes.io/name" (index . 1) "app.kubernetes.io/instance" (include "holdfast.name" (first .)) | toJson }}
{{- end }}

{{/* Of an object: (list . "-suffix" ANNOTATIONS). */}}
{{- define "holdfast.metadata" -}}
{{- $root := first . -}}
name: {{ print (include "holdfast.name" $root) (index . 1) | quote }}
namespace: {{ $root.Release.Namespace | quote }}
labels: {{ merge (include "holdfast.selector" (list $root "holdfast") | fromJson) $root.Values.commonLabels | toJson }}
annotations: {{ merge dict (last .) $root.Values.commonAnnotations | toJson }}
{{- end }}

{{/* Of a part's pods: (list . "holdfast" ANNOTATIONS). */}}
{{- define "holdfast.podMetadata" -}}
{{- $values := (first .).Values -}}
labels: {{ merge (include "holdfast.selector" . | fromJson) $values.podLabels $values.commonLabels | toJson }}
annotations: {{ merge dict (last .) $values.commonAnnotations | toJson }}
{{- end }}

{{/* An account with a role, whose 'rules' must follow: (list . "-suffix" ANNOTATIONS). */}}
{{- define "holdfast.account" -}}
{{- $name := print (include "holdfast.name" (first .)) (index . 1) | quote }}
apiVersion: v1
kind: ServiceAccount
metadata: {{- include "holdfast.metadata" . | nindent 2 }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata: {{- include "holdfast.metadata" . | nindent 2 }}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: {{ $name }}}
subjects: [{kind: ServiceAccount, name: {{ $name }}, namespace: {{ quote (first .).Release.Namespace }}}]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata: {{- include "holdfast.metadata" . | nindent 2 }}
{{- end }}

{{/* The command for a script in files: (list . "stop"). */}}
{{- define "holdfast.script" -}}
{{- $files := (first .).Files -}}
{{ list "sh" "-c" (print ($files.Get "files/api.sh") ($files.Get (print "files/" (last .) ".sh"))) | toJson }}
{{- end }}

{{- define "holdfast.keysSecret" -}}
{{ .Values.keysSecret | default (print (include "holdfast.name" .) "-keys") }}
{{- end }}

{{/* Converts a size such as "2Gi". */}}
{{- define "holdfast.mebibytes" -}}
{{- $unit := regexFind "[MGT]i?$" . }}
{{- $scale := get (dict "M" 1e6 "G" 1e9 "T" 1e12 "Mi" 1048576 "Gi" 1073741824 "Ti" 1099511627776) $unit }}
{{- div (mulf (trimSuffix $unit .) $scale | int64) 1048576 }}
{{- end }}

{{/* The most data that a node can hold, in MiB. 128 are for the tool, which runs beside it. */}}
{{- define "holdfast.dataMebibytes" -}}
{{- $memory := include "holdfast.mebibytes" .Values.memory | atoi }}
{{- if lt $memory 640 }}{{ fail "'memory' must be at least 640Mi" }}{{ end }}
{{- div (sub $memory 128) 2 }}
{{- end }}

{{/* The configuration without the nodes, whose ids change without a restart. */}}
{{- define "holdfast.settings" -}}
{{- $name := include "holdfast.name" . }}
{{- $service := print $name "." .Release.Namespace }}
{{- $names := list $name $service (print $service ".svc") (print $service ".svc." .Values.clusterDomain) }}
{{- /* 'drain' lets the Service stop sending clients. */}}
{{- $config := dict "database-0" "together" "timing" (dict "drain" "5s")
    "limits" (dict "max-memory" (print (include "holdfast.dataMebibytes" .) "MiB")) }}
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
{{- $name := include "holdfast.name" . }}
{{- range $number := until (int .Values.nodes) }}
{{- $id := get $.Values.ids (toString $number) }}
  - name: {{ $name }}-{{ $number }}
    id: {{ $id | default (add1 $number) }}
    join: {{ not (empty $id) }}
    host: {{ $name }}-{{ $number }}.{{ $name }}-nodes.{{ $.Release.Namespace }}.svc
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
{{- /* Without that policy, each start makes all data files writable for the group. */}}
{{- $context := dict "runAsNonRoot" true "fsGroupChangePolicy" "OnRootMismatch" "seccompProfile" (dict "type" "RuntimeDefault") }}
{{- /* OpenShift assigns these itself. */}}
{{- if not (.Capabilities.APIVersions.Has "security.openshift.io/v1") }}
  {{- $context = merge $context (dict "runAsUser" 10001 "runAsGroup" 10001 "fsGroup" 10001) }}
{{- end }}
securityContext: {{ mergeOverwrite $context (default dict .Values.podSecurityContext) | toJson }}
{{- end }}

{{- define "holdfast.container" -}}
{{- $image := printf "%s:%s" .Values.image.repository (.Values.image.tag | default .Chart.AppVersion) -}}
image: {{ list $image .Values.image.digest | compact | join "@" | quote }}
imagePullPolicy: {{ .Values.image.pullPolicy }}
securityContext: {{ toJson .Values.securityContext }}
terminationMessagePolicy: FallbackToLogsOnError
{{- end }}

{{- define "holdfast.tool" -}}
{{ include "holdfast.container" . }}
resources: {{ toJson .Values.toolResources }}
# The image's directory belongs to the image's user.
workingDir: /
{{- end }}

{{- define "holdfast.configVolume" -}}
{{- $name := include "holdfast.name" . -}}
name: config
projected:
  # 0440. The node refuses keys that everybody can read.
  defaultMode: 288
  sources:
    - configMap: {name: {{ quote $name }}}
    - configMap: {name: {{ $name }}-identity}
    - configMap: {name: {{ $name }}-restore, optional: true}
    - secret: {name: {{ include "holdfast.keysSecret" . }}}
{{- end }}

{{/* restore.sh works in this container, while its ConfigMap exists. */}}
{{- define "holdfast.restore" -}}
name: restore
command:
  - sh
  - -c
  - >-
    trap exit TERM; [ ! -e /etc/holdfast/restore ] || echo "waiting for restore.sh: see docs/operations/kubernetes.md";
    while [ -e /etc/holdfast/restore ]; do sleep 1; done
{{- end }}

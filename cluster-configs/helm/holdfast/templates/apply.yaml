{{- $settings := deepCopy .Values.settings }}
{{- $passwords := list }}
{{- range $name, $user := $settings.users }}
  {{- with $user.passwordSecret }}
    {{- $file := sha256sum $name | trunc 16 }}
    {{- $items := list (dict "key" ($user.passwordKey | default "password") "path" $file) }}
    {{- $passwords = append $passwords (dict "secret" (dict "name" . "items" $items)) }}
    {{- $_ := set $user "password-file" $file }}
  {{- end }}
  {{- $_ := unset (unset $user "passwordSecret") "passwordKey" }}
{{- end -}}
apiVersion: v1
kind: ConfigMap
metadata: {{- include "holdfast.metadata" (list . "-settings") | nindent 2 }}
data:
  {{- /* Helm reads 'off' as a Boolean. */}}
  {{- $keys := "ip|agent|idle|ttl|touch|rotate|refresh|grace|remember|proof|max-evict|max-reject" }}
  settings.yaml: | {{- regexReplaceAll (printf "(?m)^( +(%s)): false$" $keys) (toYaml $settings) "${1}: off" | nindent 4 }}
---
apiVersion: batch/v1
kind: Job
metadata:
  {{- include "holdfast.metadata" (list . "-apply") | nindent 2 }}
  annotations:
    helm.sh/hook: post-install,post-upgrade,post-rollback
    helm.sh/hook-delete-policy: before-hook-creation
    helm.sh/hook-output-log-policy: hook-succeeded,hook-failed
spec:
  backoffLimit: 0
  activeDeadlineSeconds: 1800
  # Its log has the changes and the warnings.
  ttlSecondsAfterFinished: 86400
  template:
    metadata:
      labels: {{ include "holdfast.labels" (list . "holdfast-apply") }}
    spec:
      {{- include "holdfast.pod" . | nindent 6 }}
      automountServiceAccountToken: false
      restartPolicy: Never
      containers:
        - name: apply
          {{- include "holdfast.container" . | nindent 10 }}
          command:
            - sh
            - -c
            - |
              trap exit TERM
              [ ! -e /etc/holdfast/restore ] || { echo "The nodes wait for restore.sh: nothing was applied."; exit; }
              # 69: the cluster does not answer yet.
              until holdfast apply /etc/holdfast-settings/settings.yaml; do [ $? = 69 ] || exit 1; sleep 2; done
          resources: {{ include "holdfast.toolResources" . }}
          volumeMounts:
            - {name: config, mountPath: /etc/holdfast, readOnly: true}
            - {name: settings, mountPath: /etc/holdfast-settings, readOnly: true}
      volumes:
        - {{ include "holdfast.configVolume" . | indent 10 | trim }}
        - name: settings
          projected:
            sources: {{ prepend $passwords (dict "configMap" (dict "name" (print .Release.Name "-settings"))) | toJson }}

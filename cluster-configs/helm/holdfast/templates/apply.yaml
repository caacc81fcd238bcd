{{- $name := include "holdfast.name" . }}
{{- $settings := deepCopy .Values.settings }}
{{- $passwords := list }}
{{- range $login, $user := $settings.users }}
  {{- with $user.passwordSecret }}
    {{- $file := sha256sum $login | trunc 16 }}
    {{- $items := list (dict "key" ($user.passwordKey | default "password") "path" $file) }}
    {{- $passwords = append $passwords (dict "secret" (dict "name" . "items" $items)) }}
    {{- $_ := set $user "password-file" $file }}
  {{- end }}
  {{- $_ := unset (unset $user "passwordSecret") "passwordKey" }}
{{- end }}
apiVersion: v1
kind: ConfigMap
metadata: {{- include "holdfast.metadata" (list . "-settings" dict) | nindent 2 }}
data:
  {{- /* Helm reads 'off' as a Boolean. */}}
  {{- $keys := "ip|agent|idle|ttl|touch|rotate|refresh|grace|remember|proof|max-evict|max-reject" }}
  settings.yaml: | {{- regexReplaceAll (printf "(?m)^( +(%s)): false$" $keys) (toYaml $settings) "${1}: off" | nindent 4 }}
{{- /* If a rollback's job failed, Helm would refuse all later upgrades. */}}
{{- range $job, $events := dict "apply" "post-install,post-upgrade" "rollback" "post-rollback" }}
{{- with $ }}
---
apiVersion: batch/v1
kind: Job
{{- $hook := dict "helm.sh/hook" $events "helm.sh/hook-delete-policy" "before-hook-creation" }}
{{- $_ := set $hook "helm.sh/hook-output-log-policy" "hook-succeeded,hook-failed" }}
metadata: {{- include "holdfast.metadata" (list . (print "-" $job) $hook) | nindent 2 }}
spec:
  backoffLimit: 0
  activeDeadlineSeconds: 1800
  # Its log has the changes and the warnings.
  ttlSecondsAfterFinished: 86400
  template:
    metadata: {{- include "holdfast.podMetadata" (list . "holdfast-apply" dict) | nindent 6 }}
    spec:
      {{- include "holdfast.pod" . | nindent 6 }}
      automountServiceAccountToken: false
      restartPolicy: Never
      containers:
        - name: apply
          {{- include "holdfast.tool" . | nindent 10 }}
          command:
            - sh
            - -c
            - |
              trap exit TERM
              [ ! -e /etc/holdfast/restore ] || { echo "The nodes wait for restore.sh: nothing was applied."; exit; }
              {{- if eq $job "apply" }}
              # 69: the cluster does not answer yet. 1 can be a conflict with the job for rollbacks,
              # which starts too if the chart is rendered.
              refusals=0
              until output=$(holdfast apply /etc/holdfast-settings/settings.yaml 2>&1); do
                  case $? in
                      69) echo "waiting for the cluster" ;;
                      1) printf '%s\n' "$output"; [ $((refusals += 1)) -lt 4 ] || exit 1 ;;
                      *) printf '%s\n' "$output"; exit 1 ;;
                  esac
                  sleep 3
              done
              printf '%s\n' "$output"
              {{- else }}
              timeout 120 holdfast apply /etc/holdfast-settings/settings.yaml \
                  || echo "warning: the settings were not rolled back. Remove that cause, and upgrade the release."
              {{- end }}
          volumeMounts:
            - {name: config, mountPath: /etc/holdfast, readOnly: true}
            - {name: settings, mountPath: /etc/holdfast-settings, readOnly: true}
      volumes:
        - {{ include "holdfast.configVolume" . | indent 10 | trim }}
        - name: settings
          projected:
            {{- /* The Secret of an earlier password may be gone. */}}
            {{- range $passwords }}{{ $_ := set .secret "optional" (eq $job "rollback") }}{{ end }}
            sources: {{ prepend $passwords (dict "configMap" (dict "name" (print $name "-settings"))) | toJson }}
{{- end }}
{{- end }}

{{- define "image" }}{{ .Values.image.repository }}:{{ .Values.image.tag | default .Chart.AppVersion }}{{ end }}
{{- define "pod" }}{runAsUser: {{ . }}, runAsGroup: {{ . }}, fsGroup: {{ . }}}{{ end }}
{{- define "container" }}{readOnlyRootFilesystem: true, allowPrivilegeEscalation: false, capabilities: {drop: [ALL]}}{{ end }}

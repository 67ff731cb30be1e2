apiVersion: apps/v1
kind: Deployment
metadata:
  name: {{ .Release.Name }}
spec:
  # Two servers must never write to one volume.
  strategy:
    type: Recreate
  selector:
    matchLabels:
      app.kubernetes.io/name: keystore
      app.kubernetes.io/instance: {{ .Release.Name }}
  template:
    metadata:
      labels:
        app.kubernetes.io/name: keystore
        app.kubernetes.io/instance: {{ .Release.Name }}
    spec:
      securityContext:
        runAsNonRoot: true
        runAsUser: 999
        runAsGroup: 999
        fsGroup: 999
      containers:
        - name: redis
          image: {{ .Values.image | quote }}
          # The settings come on standard input, so that no command line shows the password.
          command:
            - sh
            - -c
            - |
              escaped=$(printf %s "$PASSWORD" | sed 's/["\\]/\\&/g')
              exec redis-server - <<END
              dir /data
              appendonly yes
              protected-mode no
              requirepass "$escaped"
              END
          {{- if .Values.auth.existingSecret }}
          env:
            - name: PASSWORD
              valueFrom:
                secretKeyRef:
                  name: {{ .Values.auth.existingSecret | quote }}
                  key: {{ .Values.auth.existingSecretKey | quote }}
          {{- end }}
          ports:
            - name: redis
              containerPort: 6379
          readinessProbe:
            tcpSocket:
              port: redis
            periodSeconds: 1  # short for the lab; the default is 10
          resources: {{ toJson .Values.resources }}
          volumeMounts:
            - name: data
              mountPath: /data
      volumes:
        - name: data
          {{- if .Values.persistence.enabled }}
          persistentVolumeClaim:
            claimName: {{ .Release.Name }}
          {{- else }}
          emptyDir: {}
          {{- end }}

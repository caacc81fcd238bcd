# An application with the proxy beside it. It needs Kubernetes 1.29, and the ConfigMap 'holdfast-ca' and the Secret 'web'
# in its namespace: see docs/operations/kubernetes.md.
apiVersion: apps/v1
kind: Deployment
metadata:
  name: web
spec:
  selector:
    matchLabels: {app: web}
  template:
    metadata:
      labels: {app: web}
    spec:
      securityContext:
        runAsNonRoot: true
        seccompProfile: {type: RuntimeDefault}
      # As a sidecar, the proxy starts before the application, and stops after it.
      initContainers:
        - name: proxy
          restartPolicy: Always
          image: holdfast:0.6.0
          # If the application also keeps a cache or jobs in Redis, add: --others, "redis://redis:6379"
          command: [holdfast, proxy, --node, "holdfast.holdfast.svc:7101", --ca, /etc/holdfast/ca.pem, --http, "127.0.0.1:9379"]
          # The proxy listens only on loopback, which the kubelet's own probes do not reach.
          # /healthz does not ask the cluster: the application starts without it, and its requests wait in the proxy.
          startupProbe:
            exec: &health
              command: [wget, --quiet, --output-document=-, "http://127.0.0.1:9379/healthz"]
            periodSeconds: 1
            timeoutSeconds: 5
            failureThreshold: 60
          livenessProbe:
            exec: *health
            timeoutSeconds: 5
          resources:
            requests: {cpu: 50m, memory: 64Mi}
            limits: {memory: 384Mi}
          securityContext: &restricted
            readOnlyRootFilesystem: true
            allowPrivilegeEscalation: false
            capabilities: {drop: [ALL]}
          volumeMounts: [{name: ca, mountPath: /etc/holdfast, readOnly: true}]
      containers:
        - name: web
          # Your application takes the place of these two lines.
          image: holdfast:0.6.0
          command: [timeout, 365d, sleep, infinity]
          env:
            - name: REDIS_PASSWORD
              valueFrom: {secretKeyRef: {name: web, key: password}}
            - {name: REDIS_URL, value: "redis://web:$(REDIS_PASSWORD)@127.0.0.1:6379"}
          securityContext: *restricted
      volumes: [{name: ca, configMap: {name: holdfast-ca}}]

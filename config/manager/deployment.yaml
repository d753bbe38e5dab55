apiVersion: apps/v1
kind: Deployment
metadata:
  name: felix-operator
  namespace: felix-system
  labels:
    app.kubernetes.io/name: felix
    app.kubernetes.io/component: operator
spec:
  # Only the elected leader is active. Additional replicas shorten failover after a node failure.
  replicas: 1
  selector:
    matchLabels:
      app.kubernetes.io/name: felix
      app.kubernetes.io/component: operator
  template:
    metadata:
      labels:
        app.kubernetes.io/name: felix
        app.kubernetes.io/component: operator
    spec:
      serviceAccountName: felix-operator
      # The process stops within its --shutdown-timeout.
      terminationGracePeriodSeconds: 30
      securityContext:
        runAsNonRoot: true
        runAsUser: 65532
        runAsGroup: 65532
        seccompProfile:
          type: RuntimeDefault
      containers:
        - name: operator
          image: felix
          imagePullPolicy: IfNotPresent
          command: [/felix-operator]
          args:
            - --leader-elect
          env:
            # Below the memory limit, so that Go reclaims memory before the container is OOM-killed.
            - name: GOMEMLIMIT
              value: 217MiB
          ports:
            - name: metrics
              containerPort: 8080
            - name: health
              containerPort: 8081
          livenessProbe:
            httpGet: {path: /healthz, port: health}
            initialDelaySeconds: 10
            periodSeconds: 10
          readinessProbe:
            httpGet: {path: /readyz, port: health}
            periodSeconds: 5
          resources:
            requests: {cpu: 50m, memory: 64Mi}
            limits: {memory: 256Mi}
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities:
              drop: [ALL]

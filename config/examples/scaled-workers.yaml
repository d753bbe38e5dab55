# Workers that scale on the lag of the consumer group "billing". Requires KEDA, a Prometheus that scrapes the brokers,
# and felixbroker.yaml, felixstream.yaml and access.yaml from config/samples in the namespace "shop".
# The container prints each record. Replace it with your own worker.
apiVersion: apps/v1
kind: Deployment
metadata: {name: billing, namespace: shop}
spec:
  selector:
    matchLabels: {app: billing}
  template:
    metadata:
      labels: {app: billing}
    spec:
      serviceAccountName: shop
      automountServiceAccountToken: false
      containers:
        - name: worker
          image: felix:latest
          args: [sub, orders, --group, billing]
          securityContext: # for the "restricted" Pod Security Standard
            runAsNonRoot: true
            allowPrivilegeEscalation: false
            capabilities: {drop: [ALL]}
            seccompProfile: {type: RuntimeDefault}
          env:
            - {name: FELIX_ADDR, value: "felix.shop.svc:5000"}
            - {name: FELIX_TRANSPORT, value: prefer-tcp}
            - {name: FELIX_TENANT, value: shop}
            - {name: FELIX_TOKEN_FILE, value: /var/run/felix/token}
            - {name: FELIX_CA_FILE, value: /var/run/felix/ca.crt}
          volumeMounts:
            - {name: felix, mountPath: /var/run/felix, readOnly: true}
      volumes:
        - name: felix
          projected:
            sources:
              - serviceAccountToken: {audience: felix.dev/shop/felix, path: token}
              - configMap: {name: felix-ca}
---
apiVersion: keda.sh/v1alpha1
kind: ScaledObject
metadata: {name: billing, namespace: shop}
spec:
  scaleTargetRef: {name: billing}
  minReplicaCount: 1 # 0 requires that the group exists already
  maxReplicaCount: 20
  triggers:
    - type: prometheus
      metadata:
        serverAddress: http://prometheus-operated.monitoring.svc:9090
        query: sum(max by (shard) (felix_consumer_group_lag_records{stream="shop/default/orders", group="billing"}))
        threshold: "100" # unfinished records per worker
        ignoreNullValues: "false" # do not scale in while the metric is missing

# A client in a team's namespace. It publishes one record. Replace the image and the arguments with your application's.
apiVersion: v1
kind: Pod
metadata:
  name: shop
spec:
  serviceAccountName: shop
  restartPolicy: OnFailure
  securityContext:
    runAsNonRoot: true
    seccompProfile: {type: RuntimeDefault}
  containers:
    - name: shop
      image: felix:latest
      args: [pub, orders, from-a-pod]
      env:
        - {name: FELIX_ADDR, valueFrom: {configMapKeyRef: {name: felix.platform, key: address}}}
        - {name: FELIX_TENANT, valueFrom: {fieldRef: {fieldPath: metadata.namespace}}}
        - {name: FELIX_TOKEN_FILE, value: /var/run/felix/token}
        - {name: FELIX_CA_FILE, value: /var/run/felix/ca.crt}
      volumeMounts:
        - {name: felix, mountPath: /var/run/felix, readOnly: true}
      securityContext:
        allowPrivilegeEscalation: false
        capabilities: {drop: [ALL]}
  volumes:
    - name: felix
      projected:
        sources:
          - serviceAccountToken: {audience: felix.dev/platform/felix, path: token}
          - configMap: {name: felix.platform}

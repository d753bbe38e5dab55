activeDeadlineSeconds: 3600
automountServiceAccountToken: false
containers:
- args:
  - sub
  - default/orders
  - --quiet
  - --from
  - earliest
  - --to-end
  - --shard
  - "1"
  env:
  - name: FELIX_ADDR
    value: felix.shop.svc:5000
  - name: FELIX_TENANT
    value: shop
  - name: FELIX_TOKEN_FILE
    value: /var/run/felix/token
  - name: FELIX_CA_FILE
    value: /var/run/felix/ca.crt
  image: felix:1
  name: felix
  resources:
    limits:
      memory: 256Mi
    requests:
      cpu: 10m
      memory: 64Mi
  securityContext:
    allowPrivilegeEscalation: false
    capabilities:
      drop:
      - ALL
    readOnlyRootFilesystem: true
  terminationMessagePolicy: FallbackToLogsOnError
  volumeMounts:
  - mountPath: /var/run/felix
    name: felix
    readOnly: true
enableServiceLinks: false
restartPolicy: Never
securityContext:
  fsGroup: 65532
  runAsGroup: 65532
  runAsNonRoot: true
  runAsUser: 65532
  seccompProfile:
    type: RuntimeDefault
serviceAccountName: reader
terminationGracePeriodSeconds: 5
volumes:
- name: felix
  projected:
    sources:
    - serviceAccountToken:
        audience: felix.dev/shop/felix
        expirationSeconds: 3600
        path: token
    - configMap:
        items:
        - key: ca.crt
          path: ca.crt
        name: felix-ca

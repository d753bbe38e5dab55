# Exposes the HTTP data API of the FelixBroker "felix", which needs spec.http.plaintext: true.
# Set the class, the host name and the certificate. docs/guides/http-proxies.md lists the required proxy settings.
apiVersion: gateway.networking.k8s.io/v1
kind: Gateway
metadata:
  name: events
spec:
  gatewayClassName: example
  listeners:
    - name: https
      protocol: HTTPS
      port: 443
      hostname: events.example.com
      tls:
        certificateRefs:
          - name: events-tls
---
apiVersion: gateway.networking.k8s.io/v1
kind: HTTPRoute
metadata:
  name: felix-http
spec:
  parentRefs:
    - name: events
  rules:
    - matches:
        - path: {type: PathPrefix, value: /v1}
      timeouts:
        request: 0s # disabled, because event streams and WebSockets do not end
      backendRefs:
        - name: felix-http
          port: 5080

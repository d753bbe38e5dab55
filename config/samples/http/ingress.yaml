# Exposes the HTTP data API of the FelixBroker "felix", which needs spec.http.plaintext: true.
# Set the class, the host name and the certificate. docs/guides/http-proxies.md lists the required proxy settings.
apiVersion: networking.k8s.io/v1
kind: Ingress
metadata:
  name: felix-http
  annotations:
    nginx.ingress.kubernetes.io/proxy-body-size: 16m
    # The default log format includes the query, which can contain a token.
    nginx.ingress.kubernetes.io/enable-access-log: "false"
spec:
  ingressClassName: nginx
  tls:
    - hosts: [events.example.com]
      secretName: events-tls
  rules:
    - host: events.example.com
      http:
        paths:
          - path: /v1
            pathType: Prefix
            backend:
              service:
                name: felix-http
                port: {name: http}

# A stream stored in PostgreSQL. Applications can publish to it within their own transactions (docs/guides/postgres.md).
# First install the schema with `felix postgres migrate --isolate`. Then create and label a Secret with the connection string:
#
#   kubectl create secret generic shop-db --from-literal=uri='postgres://felix:PASSWORD@postgres.db.svc:5432/shop?sslmode=verify-full'
#   kubectl label secret shop-db felix.dev/postgres=true
#
# Until the labelled Secret exists, the FelixStream reports Ready=False with reason SecretNotFound.
apiVersion: felix.dev/v1alpha1
kind: FelixStream
metadata:
  name: payments
spec:
  brokerRef:
    name: felix
  durability: Postgres
  postgres:
    secretRef:
      name: shop-db # key defaults to "uri"
  unsetPolicy: Reset # removing a field undoes it
  retention:
    maxAge: 168h

# A stream that is kept in PostgreSQL: programs publish to it inside their own transactions (docs/guides/postgres.md). Before it
# works the database has the schema (`felix postgres migrate`), and there is a Secret in this namespace with a connection
# string, which somebody who may change it lets FelixStreams use:
#
#   kubectl create secret generic shop-db --from-literal=uri='postgres://felix:PASSWORD@postgres.db.svc:5432/shop?sslmode=verify-full'
#   kubectl label secret shop-db felix.dev/postgres=true
#
# Until then the stream is not there, and says so: Ready=False/SecretNotFound.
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
      name: shop-db # key: uri, unless it is another
  retention:
    maxAge: 168h

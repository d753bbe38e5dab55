# All samples: a three-broker cluster, a Quorum stream, a PostgreSQL stream (which needs a Secret), a cache, client permissions
# and an autoscaled relay pool. To get started, apply only felixbroker.yaml, felixstream.yaml and access.yaml.
# Replace the placeholder image felix:latest with your own.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources:
  - felixbroker.yaml
  - felixstream.yaml
  - felixstream-postgres.yaml
  - felixcache.yaml
  - access.yaml
  - felixbroker-relays.yaml
  - access-relays.yaml

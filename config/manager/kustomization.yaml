# The operator Deployment. `make image` builds an image with felix and felix-operator. To set the image:
#   cd config/manager && kustomize edit set image felix=REGISTRY/felix:VERSION
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources:
  - namespace.yaml
  - deployment.yaml
  - service.yaml
images:
  - name: felix
    newName: felix
    newTag: latest

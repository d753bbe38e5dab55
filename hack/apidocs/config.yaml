# How docs/reference/crds.md is made from api/v1alpha1 by crd-ref-docs (hack/manifests.sh). What it looks like is in templates/.
processor:
  ignoreTypes: ["Felix(Broker|Stream)List$"]
  ignoreFields: ["TypeMeta$", "(FelixBroker|FelixStream)\\.(metadata|ObjectMeta)$"]
render:
  kubernetesVersion: "1.36"

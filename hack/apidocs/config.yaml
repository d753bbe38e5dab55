# crd-ref-docs configuration for docs/reference/crds.md, used by hack/manifests.sh. The layout is in templates/.
processor:
  ignoreTypes: ["Felix(Broker|Stream|Cache)List$"]
  ignoreFields: ["TypeMeta$", "(FelixBroker|FelixStream|FelixCache)\\.(metadata|ObjectMeta)$"]
render:
  kubernetesVersion: "1.36"

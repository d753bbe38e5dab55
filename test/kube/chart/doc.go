// Package chart tests the Helm chart in charts/felix.
//
// Tests without a build tag only read files and run in `make test`. They verify that copied manifests match config/,
// that documented values are correct, and that the alerts and dashboard use existing metrics.
//
// Tests with the build tag chart run helm. They cover linting, rendering and schema validation, and install, upgrade
// and uninstall against a kube-apiserver without nodes. They require HELM, KUBEBUILDER_ASSETS and FELIX_OPERATOR (the
// operator binary), which `make test-chart` provides.
//
// The tests in test/kube/e2e run the chart's pods.
package chart

#!/usr/bin/env bash
# Implements `make deploy` and `make undeploy` for kubectl's current context. docs/start/kubernetes.md describes them
# and the variables IMAGE, PLATFORMS, VALUES and TIMEOUT.
set -euo pipefail
cd "$(dirname "$0")/.."

action=${1:?usage: hack/deploy.sh deploy|undeploy}
release=(felix --namespace felix-system)
selector=app.kubernetes.io/instance=felix,app.kubernetes.io/managed-by=Helm
timeout=${TIMEOUT:-15m}

fail() {
	echo "make $action: $*" >&2
	exit 2
}

for program in kubectl helm; do
	command -v $program >/dev/null || fail "$program is not installed"
done
[[ $(command helm version --short) != v[23].* ]] || fail "Helm 4 or later is required"

# The build takes minutes, during which the current context may be switched.
context=$(command kubectl config current-context)
kubectl() { command kubectl --context "$context" "$@"; }
helm() { command helm --kube-context "$context" "$@"; }

# status is empty without a release. namespace is that of the release's brokers and streams, or empty if it has none.
status='' namespace=''
if report=$(helm status "${release[@]}" 2>&1); then
	status=$(sed -n 's/^STATUS: //p' <<<"$report")
	namespace=$(helm get manifest "${release[@]}" | sed -n '/^  name: .*-resources$/{n;s/^  namespace: //p;}')
elif [[ $report != *"release: not found"* ]]; then
	fail "cannot read the Helm release in context $context: $report"
fi

names() { # KIND: lists the objects that the release has applied
	[ -z "$namespace" ] || kubectl get "$1" --namespace "$namespace" --selector $selector -o 'jsonpath={.items[*].metadata.name}'
}

installed() { # RESOURCE...: fails the script if the cluster cannot be read
	local found
	found=$(kubectl get "$@" --ignore-not-found -o name) || exit
	[ -n "$found" ]
}

# choose_values sets values, and adds to flags. Returning to the defaults could shorten a stream's retention, so an
# existing release keeps its values unless VALUES replaces them.
choose_values() {
	if [[ -n $status && -z ${VALUES:-} ]]; then
		values=$(helm get values "${release[@]}" --output yaml)
		return
	fi
	[ -n "$namespace" ] || namespace=$(kubectl config view --minify -o 'jsonpath={.contexts[0].context.namespace}')
	namespace=${namespace:-default}
	values="$(cat config/deploy/values.yaml)"$'\n'"namespace: '$namespace'"
	if [ -n "${VALUES:-}" ]; then
		[ -f "$VALUES" ] || fail "VALUES: '$VALUES' is not a file"
		flags+=(--values "$VALUES")
	elif installed crd/felixbrokers.felix.dev && installed felixbroker/felix --namespace "$namespace"; then
		fail "FelixBroker $namespace/felix exists without the Helm release; set VALUES to a file with its settings and those of its streams"
	fi
}

# publish_image adds the image to flags. Its name depends on its contents, so a new build under the same tag rolls out.
publish_image() {
	local image arch
	if [ -n "${IMAGE:-}" ]; then
		image=$(hack/image.sh push "$IMAGE")
		flags+=(--set-string "image.repository=${image%@*},image.tag=,image.digest=${image#*@}")
	elif [[ $context == kind-* ]]; then
		command -v kind >/dev/null || fail "kind is not installed; install it, or set IMAGE"
		arch=$(kubectl get nodes -o 'jsonpath={.items[0].status.nodeInfo.architecture}')
		image=$(PLATFORMS=linux/$arch hack/image.sh kind "${context#kind-}")
		flags+=(--set-string "image.repository=${image%:*},image.tag=${image##*:},image.digest=")
	else
		fail "context $context is not a kind cluster, so set IMAGE to a name that its nodes can pull, such as IMAGE=registry.example.com/felix:1.0"
	fi
}

deploy() {
	local values flags=(--install --create-namespace --wait --timeout "$timeout") brokers='' name streams
	echo "deploying to context $context"
	choose_values
	publish_image
	# Helm would undo a failed installation by deleting the release's history, which stores the values.
	[ "$status" != deployed ] || flags+=(--rollback-on-failure)
	if [ "$status" = uninstalled ] && installed crd/felixbrokers.felix.dev; then brokers=$(names felixbrokers); fi
	for name in $brokers; do
		kubectl patch felixbroker "$name" --namespace "$namespace" --type merge --patch '{"spec":{"state":null}}'
	done
	echo "installing the chart; to watch, run: kubectl get pods --all-namespaces --selector app.kubernetes.io/name=felix --watch"
	# Helm prints a hook's log as one quoted line. The filter survives Ctrl-C, so that Helm can record the cancellation.
	helm upgrade "${release[@]}" charts/felix --values - "${flags[@]}" <<<"$values" 2>&1 | (trap '' INT && awk '{ gsub(/\\n/, "\n"); print }')
	# Refresh kubectl's discovery cache, or `kubectl get felix` fails for hours. An unrelated API may be unavailable.
	kubectl api-resources >/dev/null 2>&1 || true
	# The chart accepts a stream whose status still reports the hibernation.
	if [ -n "$brokers" ]; then
		streams=$(names felixstreams)
		for name in $streams; do
			kubectl wait "felixstream/$name" --namespace "$namespace" --for condition=Ready --timeout "$timeout"
		done
	fi
}

# Hibernation retains the volumes whatever the deletion policies are.
undeploy() {
	local brokers name
	if [[ -z $status || $status == uninstalled ]]; then
		echo "Felix is not deployed in context $context"
		return
	fi
	brokers=$(names felixbrokers)
	for name in $brokers; do
		bin/kubectl-felix --context "$context" --namespace "$namespace" hibernate "$name" --wait --timeout "$timeout"
	done
	helm uninstall "${release[@]}" --keep-history --wait --timeout "$timeout"
	echo "The volumes and settings are retained. 'make deploy' starts Felix again."
}

case $action in
deploy) deploy ;;
undeploy) undeploy ;;
*) fail "unknown action" ;;
esac

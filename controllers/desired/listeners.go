package desired

import (
	"fmt"
	"net"
	"slices"
	"strconv"
	"strings"

	"felix.dev/felix/api/v1alpha1"
)

// What is replaced in advertised hosts and in annotations of Services.
const (
	podMark     = "{pod}"
	ordinalMark = "{ordinal}"
)

// The ports that API servers give to Services of type NodePort, unless they are told otherwise.
const firstNodePort, lastNodePort = 30000, 32767

// listeners are those of the spec, and never none.
func listeners(b *v1alpha1.FelixBroker) []v1alpha1.Listener {
	if len(b.Spec.Listeners) > 0 {
		return b.Spec.Listeners
	}
	return []v1alpha1.Listener{{Name: PortNameQUIC, Port: 5000, Type: v1alpha1.ListenerInternal}}
}

// first is the listener whose port the brokers listen on. Those of the others are ports of Services only, which lead to
// the first one's.
func first(b *v1alpha1.FelixBroker) v1alpha1.Listener { return listeners(b)[0] }

// QUICPort is the UDP port that the brokers listen on.
func QUICPort(b *v1alpha1.FelixBroker) int32 { return first(b).Port }

func wantsTCP(l v1alpha1.Listener) bool {
	return l.Transport == v1alpha1.TransportTCP || l.Transport == v1alpha1.TransportBoth
}

// servesTCP reports whether a listener exposes TCP. If the client port has the number of one of the broker's other
// ports, doing so would expose that port.
func servesTCP(b *v1alpha1.FelixBroker, l v1alpha1.Listener) bool {
	return wantsTCP(l) && !slices.Contains([]int32{PortAdmin, PortPeer, PortHealth}, QUICPort(b))
}

// PodHost is the name of a pod inside the cluster. It has no cluster domain: the resolvers' search list has it.
func PodHost(b *v1alpha1.FelixBroker, pod string) string {
	return pod + "." + HeadlessServiceName(b) + "." + b.Namespace + ".svc"
}

// advertised is what the pods' argument says that clients are told, with the pod's name and ordinal left to the kubelet.
// Inside the cluster it is the pod's own name: the address of a Service could lead to any pod, and to another one after
// kube-proxy has forgotten a flow.
func advertised(b *v1alpha1.FelixBroker) string {
	host := PodHost(b, "$("+envPodName+")")
	if advertisesOutside(first(b)) {
		host = expand(first(b).AdvertisedHostTemplate, "$("+envPodName+")", "$("+envPodIndex+")")
	}
	return net.JoinHostPort(host, strconv.Itoa(int(QUICPort(b))))
}

// external says that a listener can be reached from outside of the cluster.
func external(l v1alpha1.Listener) bool {
	return l.Type == v1alpha1.ListenerNodePort || l.Type == v1alpha1.ListenerLoadBalancer
}

// advertisesOutside says that a listener has an address for each broker that is of use outside of the cluster.
func advertisesOutside(l v1alpha1.Listener) bool {
	return external(l) && l.AdvertisedHostTemplate != ""
}

// perPod says that a listener gets a Service for each pod: only load balancers do. A node port needs none, as the DNS
// name of a pod can lead to its node, whose port is the same for all.
func perPod(l v1alpha1.Listener) bool {
	return l.Type == v1alpha1.ListenerLoadBalancer && l.AdvertisedHostTemplate != ""
}

// nodePort is the port that nodes are to have for a listener; 0: any.
func nodePort(l v1alpha1.Listener) int32 {
	if l.Type == v1alpha1.ListenerNodePort && l.Port >= firstNodePort && l.Port <= lastNodePort {
		return l.Port
	}
	return 0
}

// expand replaces the marks of a template.
func expand(template, pod, ordinal string) string {
	return strings.NewReplacer(podMark, pod, ordinalMark, ordinal).Replace(template)
}

func marked(text string) bool {
	return strings.Contains(text, podMark) || strings.Contains(text, ordinalMark)
}

// hasOwnService says that a listener gets a Service of its own. The first one needs it only when it can be reached from
// outside; inside, the client Service is its.
func hasOwnService(i int, l v1alpha1.Listener) bool { return i > 0 || external(l) }

// usable are the listeners that can be built, with their place in the spec; problems says which cannot, and which do
// less than they seem to.
func usable(b *v1alpha1.FelixBroker) (kept map[int]v1alpha1.Listener, problems []Problem) {
	kept = map[int]v1alpha1.Listener{}
	taken := []string{HeadlessServiceName(b), AdminServiceName(b)}
	for i, l := range listeners(b) {
		if p := listenerProblem(b, i, l); p != "" {
			problems = append(problems, listenerSays(l, v1alpha1.ReasonNotSupported, p))
		}
		name := ListenerServiceName(b, l.Name)
		if hasOwnService(i, l) && slices.Contains(taken, name) {
			problems = append(problems, listenerSays(l, v1alpha1.ReasonInvalid,
				fmt.Sprintf("listener ignored because the Service name %s is already in use; rename the listener", name)))
			continue
		}
		kept[i] = l
		taken = append(taken, name)
		if perPod(l) {
			for ordinal := range int32(maxBrokers) {
				taken = append(taken, PodServiceName(b, l.Name, ordinal))
			}
		}
	}
	return kept, problems
}

// maxBrokers is one more than the highest ordinal that a broker can have.
const maxBrokers = 99

// listenerProblem says what clients of a listener will miss.
func listenerProblem(b *v1alpha1.FelixBroker, i int, l v1alpha1.Listener) string {
	own := advertisesOutside(l)
	// Every client that supports TCP can request proxying.
	proxied := !b.IsRelay() && (b.Spec.AlwaysProxy || l.Transport == v1alpha1.TransportTCP)
	remedy := ""
	if !b.IsRelay() {
		remedy = "; with spec.alwaysProxy, the Python and Rust clients need only one address, as the Go client does"
	}
	switch {
	case wantsTCP(l) && !servesTCP(b, l):
		return fmt.Sprintf("only QUIC is exposed because TCP port %d is reserved for admin, peer or health traffic; change the first listener's port", QUICPort(b))
	case l.AdvertisedHostTemplate != "" && !external(l):
		return "advertisedHostTemplate is ignored because it applies only to NodePort and LoadBalancer listeners"
	case own && !marked(l.AdvertisedHostTemplate) && b.Replicas() > 1 && !proxied:
		return "advertisedHostTemplate contains neither {pod} nor {ordinal}, so all brokers advertise the same address"
	case own && l.Type == v1alpha1.ListenerNodePort && nodePort(l) == 0:
		return fmt.Sprintf("port %d is outside the node port range; a NodePort listener with advertisedHostTemplate requires a port from %d to %d",
			l.Port, firstNodePort, lastNodePort)
	case proxied:
		return ""
	case external(l) && i > 0:
		return fmt.Sprintf("brokers advertise only the first listener (%s), so clients that bootstrap through this listener are redirected to the first listener's addresses", first(b).Name) + remedy
	case external(l) && !own:
		return "external clients are redirected to pod DNS names that resolve only inside the Kubernetes cluster; set advertisedHostTemplate" + remedy
	}
	return ""
}

func listenerSays(l v1alpha1.Listener, reason, message string) Problem {
	return Problem{
		Condition: v1alpha1.ConditionSupported,
		Field:     "spec.listeners[" + l.Name + "]",
		Reason:    reason,
		Message:   message,
	}
}

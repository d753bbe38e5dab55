package felixbroker

import (
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

// A volume's node affinity answers two questions, and a doubt has the opposite effect on each:
//
//   - isAttachable decides whether a node may be removed without an evacuation. Drivers of local volumes choose their own
//     keys, so a key that is not known counts as naming one node.
//   - hostSelector decides whether the volume has disappeared with its node. It ignores every key that may name a zone,
//     because a zonal disk outlives all nodes of its zone. lostReason trusts a custom key only after an evacuation.

// isAttachable reports whether a volume is known to outlive the node that uses it.
func isAttachable(volume *corev1.PersistentVolume) bool {
	source := &volume.Spec.PersistentVolumeSource
	if source.HostPath != nil || source.Local != nil {
		return false
	}
	affinity := volume.Spec.NodeAffinity
	if affinity == nil || affinity.Required == nil {
		return source.FlexVolume == nil // unlike a CSI driver, a FlexVolume driver cannot declare a topology
	}
	return slices.ContainsFunc(affinity.Required.NodeSelectorTerms, admitsNewNodes)
}

// admitsNewNodes reports whether a term requires only labels that a replacement node would also have.
func admitsNewNodes(term corev1.NodeSelectorTerm) bool {
	if len(term.MatchFields) > 0 || len(term.MatchExpressions) == 0 {
		return false
	}
	return !slices.ContainsFunc(term.MatchExpressions, func(e corev1.NodeSelectorRequirement) bool { return !isSharedKey(e.Key) })
}

var (
	// sharedKeys are the labels of many nodes that do not follow the convention topology.DRIVER/zone.
	sharedKeys = []string{
		corev1.LabelFailureDomainBetaZone, corev1.LabelFailureDomainBetaRegion, corev1.LabelOSStable, corev1.LabelArchStable,
		"csi.hetzner.cloud/location",
		"region", // DigitalOcean
	}
	// sharedKeyPrefixes begin the labels for AWS Outposts, and for the disk types that a node can attach.
	sharedKeyPrefixes = []string{"topology.ebs.csi.aws.com/", "disk-type.gke.io/", "node.csi.alibabacloud.com/disktype."}
	// zoneNames are the names in topology.DRIVER/NAME that denote a zone or region.
	zoneNames = []string{"zone", "region", "zone-id", "k8s-zone", "k8s-region"}
)

// isSharedKey reports whether a node label is known to describe many nodes, such as those of a zone.
func isSharedKey(key string) bool {
	domain, name, _ := strings.Cut(key, "/")
	if strings.HasPrefix(domain, "topology.") && slices.Contains(zoneNames, name) {
		return true
	}
	return slices.Contains(sharedKeys, key) || slices.ContainsFunc(sharedKeyPrefixes, func(p string) bool { return strings.HasPrefix(key, p) })
}

// mayNameZone reports whether a node label is shared, or is a custom label that is named like a zone or region.
func mayNameZone(key string) bool {
	name := labelName(key)
	return isSharedKey(key) || strings.Contains(name, "zone") || strings.Contains(name, "region")
}

// namesHost reports whether the values of a node selector key are node names, as with topology.topolvm.io/node.
func namesHost(key string) bool {
	return key == metav1.ObjectNameField || slices.Contains([]string{"hostname", "node", "nodename", "nodeid"}, labelName(key))
}

// labelName returns a label's key without its optional prefix.
func labelName(key string) string { return key[strings.LastIndex(key, "/")+1:] }

// hostSelector returns the part of a volume's node affinity that identifies its nodes, or nil if there is none.
func hostSelector(volume *corev1.PersistentVolume) *corev1.NodeSelector {
	affinity := volume.Spec.NodeAffinity
	if affinity == nil || affinity.Required == nil || len(affinity.Required.NodeSelectorTerms) == 0 {
		return nil
	}
	selector := &corev1.NodeSelector{}
	for _, term := range affinity.Required.NodeSelectorTerms {
		// Prefer the node's name, so that removing another label from the node does not make the volume count as lost.
		identifying := filterTerm(term, namesHost)
		if len(requirementsOf(identifying)) == 0 {
			identifying = filterTerm(term, func(key string) bool { return !mayNameZone(key) })
		}
		if len(requirementsOf(identifying)) == 0 {
			return nil
		}
		selector.NodeSelectorTerms = append(selector.NodeSelectorTerms, identifying)
	}
	return selector
}

// filterTerm returns the requirements of a term that list the values of a key which keep accepts.
func filterTerm(term corev1.NodeSelectorTerm, keep func(key string) bool) corev1.NodeSelectorTerm {
	unrelated := func(e corev1.NodeSelectorRequirement) bool {
		return e.Operator != corev1.NodeSelectorOpIn || !keep(e.Key)
	}
	return corev1.NodeSelectorTerm{
		MatchExpressions: slices.DeleteFunc(slices.Clone(term.MatchExpressions), unrelated),
		MatchFields:      slices.DeleteFunc(slices.Clone(term.MatchFields), unrelated),
	}
}

func requirementsOf(term corev1.NodeSelectorTerm) []corev1.NodeSelectorRequirement {
	return slices.Concat(term.MatchExpressions, term.MatchFields)
}

// namesOnlyHosts reports whether every term of a hostSelector selects nodes by their names.
func namesOnlyHosts(selector *corev1.NodeSelector) bool {
	return !slices.ContainsFunc(selector.NodeSelectorTerms, func(t corev1.NodeSelectorTerm) bool { return !namesHost(requirementsOf(t)[0].Key) })
}

// selectedHosts returns the first requirement's values for each term of a hostSelector: node names, or KEY=VALUE for
// another label.
func selectedHosts(selector *corev1.NodeSelector) (hosts []string) {
	for _, term := range selector.NodeSelectorTerms {
		first := requirementsOf(term)[0]
		for _, value := range first.Values {
			if !namesHost(first.Key) {
				value = first.Key + "=" + value
			}
			hosts = append(hosts, value)
		}
	}
	return hosts
}

package felixbroker

import (
	"testing"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"felix.dev/felix/controllers/plan"
)

// volumeWith returns a CSI volume that requires the value n1 for each of the node labels.
func volumeWith(keys ...string) *corev1.PersistentVolume {
	volume := &corev1.PersistentVolume{ObjectMeta: metav1.ObjectMeta{Name: "pv"}}
	volume.Spec.CSI = &corev1.CSIPersistentVolumeSource{Driver: "example.com"}
	if len(keys) == 0 {
		return volume
	}
	var term corev1.NodeSelectorTerm
	for _, key := range keys {
		term.MatchExpressions = append(term.MatchExpressions, corev1.NodeSelectorRequirement{Key: key, Operator: corev1.NodeSelectorOpIn, Values: []string{"n1"}})
	}
	volume.Spec.NodeAffinity = &corev1.VolumeNodeAffinity{Required: &corev1.NodeSelector{NodeSelectorTerms: []corev1.NodeSelectorTerm{term}}}
	return volume
}

func TestVolumeIsNodeBoundUnlessKnownToBeAttachable(t *testing.T) {
	from := func(source corev1.PersistentVolumeSource, keys ...string) *corev1.PersistentVolume {
		volume := volumeWith(keys...)
		volume.Spec.PersistentVolumeSource = source
		return volume
	}
	exists := volumeWith("example.com/has-disk")
	exists.Spec.NodeAffinity.Required.NodeSelectorTerms[0].MatchExpressions[0].Operator = corev1.NodeSelectorOpExists
	for name, c := range map[string]struct {
		volume     *corev1.PersistentVolume
		attachable bool
	}{
		"CSI without affinity":  {volumeWith(), true},
		"standard zone":         {volumeWith(corev1.LabelTopologyZone, corev1.LabelTopologyRegion), true},
		"legacy zone":           {volumeWith(corev1.LabelFailureDomainBetaZone), true},
		"AWS":                   {volumeWith("topology.ebs.csi.aws.com/zone", "topology.ebs.csi.aws.com/outpost-id"), true},
		"Google":                {volumeWith("topology.gke.io/zone", "disk-type.gke.io/pd-ssd"), true},
		"Azure":                 {volumeWith("topology.disk.csi.azure.com/zone"), true},
		"vSphere":               {volumeWith("topology.csi.vmware.com/k8s-zone"), true},
		"Hetzner":               {volumeWith("csi.hetzner.cloud/location"), true},
		"standard host name":    {volumeWith(corev1.LabelHostname), false},
		"OpenEBS RawFile":       {volumeWith("hostname"), false},
		"TopoLVM":               {volumeWith("topology.topolvm.io/node"), false},
		"custom label":          {volumeWith("example.com/disk"), false},
		"custom zone":           {volumeWith("example.com/zone"), false},
		"zone and custom label": {volumeWith(corev1.LabelTopologyZone, "example.com/disk"), false},
		"label without a value": {exists, false},
		"hostPath":              {from(corev1.PersistentVolumeSource{HostPath: &corev1.HostPathVolumeSource{}}), false},
		"local in a zone":       {from(corev1.PersistentVolumeSource{Local: &corev1.LocalVolumeSource{}}, corev1.LabelTopologyZone), false},
		"FlexVolume":            {from(corev1.PersistentVolumeSource{FlexVolume: &corev1.FlexPersistentVolumeSource{}}), false},
	} {
		if got := isAttachable(c.volume); got != c.attachable {
			t.Errorf("isAttachable of %s: got %t, want %t", name, got, c.attachable)
		}
	}
}

func TestUnscheduledPodIsCordonedOnlyIfAllItsNodesAre(t *testing.T) {
	const key = "example.com/rack"
	binding := volumeBinding{nodeBound: true, selector: hostSelector(volumeWith(key))}
	node := func(name string, cordoned bool) corev1.Node {
		return corev1.Node{ObjectMeta: metav1.ObjectMeta{Name: name, Labels: map[string]string{key: "n1"}}, Spec: corev1.NodeSpec{Unschedulable: cordoned}}
	}
	for _, secondCordoned := range []bool{false, true} {
		var c plan.Claim
		locateClaim(&c, binding, nil, []corev1.Node{node("a", true), node("b", secondCordoned)})
		if (c.Cordoned != "") != secondCordoned {
			t.Errorf("locateClaim with the second node cordoned=%t: got cordoned node %q", secondCordoned, c.Cordoned)
		}
	}
}

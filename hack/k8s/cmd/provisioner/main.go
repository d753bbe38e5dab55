// Command provisioner provisions volumes for a hack/k8s cluster. Each PVC gets a host directory under the directory of
// the node that the scheduler selected. Directories have no size limit, so expansion completes immediately. A released
// volume is deleted with its contents.
//
// It runs beside the control plane, because all nodes share one host, and polls twice a second.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"log"
	"os"
	"os/signal"
	"path/filepath"
	"syscall"
	"time"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/tools/clientcmd"
)

const (
	// provisionerName matches the storage class in cluster.yaml.
	provisionerName = "felix.local/folder"

	claimedBy   = "volume.kubernetes.io/storage-provisioner"
	chosenNode  = "volume.kubernetes.io/selected-node"
	provisioned = "pv.kubernetes.io/provisioned-by"

	period = 500 * time.Millisecond
)

func main() {
	kubeconfig := flag.String("kubeconfig", "", "path of the kubeconfig file")
	base := flag.String("base", "", "parent of the per-node volume directories")
	flag.Parse()
	if err := run(*kubeconfig, *base); err != nil {
		log.Fatal(err)
	}
}

func run(kubeconfig, base string) error {
	config, err := clientcmd.BuildConfigFromFlags("", kubeconfig)
	if err != nil {
		return err
	}
	api, err := kubernetes.NewForConfig(config)
	if err != nil {
		return err
	}
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGTERM, syscall.SIGINT)
	defer stop()
	p := provisioner{api: api, base: filepath.Clean(base)}
	for tick := time.NewTicker(period); ; {
		select {
		case <-ctx.Done():
			return nil
		case <-tick.C:
			if err := errors.Join(p.reconcileClaims(ctx), p.deleteReleased(ctx)); err != nil {
				log.Print(err)
			}
		}
	}
}

type provisioner struct {
	api  kubernetes.Interface
	base string
}

// reconcileClaims provisions or expands the volume of each PVC that names this provisioner.
func (p provisioner) reconcileClaims(ctx context.Context) error {
	all, err := p.api.CoreV1().PersistentVolumeClaims("").List(ctx, metav1.ListOptions{})
	if err != nil {
		return err
	}
	var failed []error
	for i := range all.Items {
		claim := &all.Items[i]
		if claim.Annotations[claimedBy] != provisionerName || claim.DeletionTimestamp != nil {
			continue
		}
		wanted, has := claim.Spec.Resources.Requests[corev1.ResourceStorage], claim.Status.Capacity[corev1.ResourceStorage]
		node := claim.Annotations[chosenNode]
		switch {
		case claim.Spec.VolumeName == "" && node != "":
			err = p.provision(ctx, claim, node)
		case claim.Status.Phase == corev1.ClaimBound && wanted.Cmp(has) > 0:
			err = p.expand(ctx, claim)
		default:
			continue
		}
		// A conflict with a concurrent write is retried at the next poll.
		if err != nil && !apierrors.IsConflict(err) && !apierrors.IsAlreadyExists(err) {
			failed = append(failed, fmt.Errorf("claim %s/%s: %w", claim.Namespace, claim.Name, err))
		}
	}
	return errors.Join(failed...)
}

func (p provisioner) provision(ctx context.Context, claim *corev1.PersistentVolumeClaim, node string) error {
	class, err := p.api.StorageV1().StorageClasses().Get(ctx, *claim.Spec.StorageClassName, metav1.GetOptions{})
	if err != nil {
		return err
	}
	name := "pvc-" + string(claim.UID)
	dir := filepath.Join(p.base, node, name)
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return err
	}
	// Pods may run as any user. For a pod with an fsGroup, the kubelet changes the directory's group.
	if err := os.Chmod(dir, 0o777); err != nil {
		return err
	}
	onNode := corev1.NodeSelectorRequirement{Key: corev1.LabelHostname, Operator: corev1.NodeSelectorOpIn, Values: []string{node}}
	_, err = p.api.CoreV1().PersistentVolumes().Create(ctx, &corev1.PersistentVolume{
		ObjectMeta: metav1.ObjectMeta{Name: name, Annotations: map[string]string{provisioned: provisionerName}},
		Spec: corev1.PersistentVolumeSpec{
			AccessModes:                   claim.Spec.AccessModes,
			Capacity:                      corev1.ResourceList{corev1.ResourceStorage: claim.Spec.Resources.Requests[corev1.ResourceStorage]},
			StorageClassName:              class.Name,
			PersistentVolumeReclaimPolicy: *class.ReclaimPolicy,
			ClaimRef: &corev1.ObjectReference{
				APIVersion: "v1", Kind: "PersistentVolumeClaim", Namespace: claim.Namespace, Name: claim.Name, UID: claim.UID,
			},
			// The kubelet applies a pod's fsGroup to local volumes, but not to hostPath volumes.
			PersistentVolumeSource: corev1.PersistentVolumeSource{Local: &corev1.LocalVolumeSource{Path: dir}},
			NodeAffinity: &corev1.VolumeNodeAffinity{Required: &corev1.NodeSelector{NodeSelectorTerms: []corev1.NodeSelectorTerm{
				{MatchExpressions: []corev1.NodeSelectorRequirement{onNode}},
			}}},
		},
	}, metav1.CreateOptions{})
	return err
}

// expand updates the volume before the PVC, so that the PVC's status never overstates the capacity.
func (p provisioner) expand(ctx context.Context, claim *corev1.PersistentVolumeClaim) error {
	wanted := claim.Spec.Resources.Requests[corev1.ResourceStorage]
	volume, err := p.api.CoreV1().PersistentVolumes().Get(ctx, claim.Spec.VolumeName, metav1.GetOptions{})
	if err != nil {
		return err
	}
	volume.Spec.Capacity[corev1.ResourceStorage] = wanted
	if _, err := p.api.CoreV1().PersistentVolumes().Update(ctx, volume, metav1.UpdateOptions{}); err != nil {
		return err
	}
	claim.Status.Capacity[corev1.ResourceStorage] = wanted
	_, err = p.api.CoreV1().PersistentVolumeClaims(claim.Namespace).UpdateStatus(ctx, claim, metav1.UpdateOptions{})
	return err
}

// deleteReleased deletes this provisioner's released volumes.
func (p provisioner) deleteReleased(ctx context.Context) error {
	all, err := p.api.CoreV1().PersistentVolumes().List(ctx, metav1.ListOptions{})
	if err != nil {
		return err
	}
	var failed []error
	for i := range all.Items {
		v := &all.Items[i]
		if v.Annotations[provisioned] != provisionerName || v.Spec.Local == nil || v.Status.Phase != corev1.VolumeReleased ||
			v.Spec.PersistentVolumeReclaimPolicy != corev1.PersistentVolumeReclaimDelete {
			continue
		}
		// Never remove a path outside the base directory, even if a volume specifies one.
		if inside, err := filepath.Rel(p.base, v.Spec.Local.Path); err != nil || inside == "." || !filepath.IsLocal(inside) {
			continue
		}
		if err := os.RemoveAll(v.Spec.Local.Path); err != nil {
			failed = append(failed, err)
			continue
		}
		if err := p.api.CoreV1().PersistentVolumes().Delete(ctx, v.Name, metav1.DeleteOptions{}); err != nil && !apierrors.IsNotFound(err) {
			failed = append(failed, err)
		}
	}
	return errors.Join(failed...)
}

package show

import (
	"fmt"
	"io"

	corev1 "k8s.io/api/core/v1"

	"felix.dev/felix/internal/text/term"
)

func printClaimTable(w io.Writer, s *Snapshot, wide bool) {
	if len(s.Claims) == 0 {
		return
	}
	printSection(w, "Storage")
	header := []string{"PVC", "STATUS", "SIZE", "REQUESTED"}
	if wide {
		header = append(header, "CLASS", "VOLUME", "AGE")
	}
	t := term.NewKubectlTable(header...)
	for i := range s.Claims {
		c := &s.Claims[i]
		status := string(c.Status.Phase)
		if c.DeletionTimestamp != nil {
			status = "Terminating"
		}
		requested := c.Spec.Resources.Requests[corev1.ResourceStorage]
		requestedCell := ""
		if size, ok := c.Status.Capacity[corev1.ResourceStorage]; !ok || size.Cmp(requested) != 0 {
			requestedCell = requested.String()
		}
		row := []any{c.Name, status, claimSize(c), requestedCell}
		if wide {
			row = append(row, claimClass(c), c.Spec.VolumeName, age(s.Now, c.CreationTimestamp.Time))
		}
		t.Row(row...)
	}
	fmt.Fprint(w, t)
}

func claimSize(c *corev1.PersistentVolumeClaim) string {
	size, ok := c.Status.Capacity[corev1.ResourceStorage]
	if !ok {
		return ""
	}
	return size.String()
}

func claimClass(c *corev1.PersistentVolumeClaim) string {
	if c.Spec.StorageClassName == nil {
		return ""
	}
	return *c.Spec.StorageClassName
}

func printCertificateTable(w io.Writer, s *Snapshot) {
	if len(s.Broker.Status.Certificates) == 0 {
		return
	}
	printSection(w, "Certificates")
	t := term.NewKubectlTable("NAME", "EXPIRES", "IN", "SERIAL")
	for _, c := range s.Broker.Status.Certificates {
		if c.NotAfter.IsZero() {
			t.Row(c.Name, "", "", c.Serial)
			continue
		}
		in := "expired"
		if left := c.NotAfter.Sub(s.Now); left > 0 {
			in = age(s.Now.Add(left), s.Now)
		}
		t.Row(c.Name, c.NotAfter.UTC().Format("2006-01-02 15:04"), in, c.Serial)
	}
	fmt.Fprint(w, t)
}

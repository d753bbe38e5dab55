package main

import (
	"context"
	"fmt"
	"strings"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"sigs.k8s.io/controller-runtime/pkg/client"
)

// notDecreased follows the name of a field in the messages of the CRD's validation rules.
const notDecreased = " cannot be decreased"

// keepIrreversible copies into object the live value of each count that the API server refused to decrease, and describes
// those counts. Otherwise a rollback could restore no field of a FelixBroker whose upgrade had raised one.
func keepIrreversible(ctx context.Context, c client.Reader, object *unstructured.Unstructured, rejection error) (kept string) {
	if object.GetKind() != brokerKind || !apierrors.IsInvalid(rejection) {
		return ""
	}
	live, err := readLive(ctx, c, object)
	if err != nil {
		return "" // the caller retries, and then reports the rejection
	}
	var notes []string
	for _, field := range []string{"voters", "quorum.groups"} {
		path := strings.Split("spec."+field, ".")
		count, found, _ := unstructured.NestedInt64(live.Object, path...)
		if found && strings.Contains(rejection.Error(), field+notDecreased) && unstructured.SetNestedField(object.Object, count, path...) == nil {
			notes = append(notes, fmt.Sprintf("spec.%s stays %d, because it cannot be decreased", field, count))
		}
	}
	voters, _, _ := unstructured.NestedInt64(object.Object, "spec", "voters")
	// If the object omits replicas, an autoscaler may own the field.
	replicas, found, _ := unstructured.NestedNumberAsFloat64(object.Object, "spec", "replicas")
	if found && strings.Contains(rejection.Error(), "voters"+notDecreased) && int64(replicas) < voters && unstructured.SetNestedField(object.Object, voters, "spec", "replicas") == nil {
		notes = append(notes, fmt.Sprintf("spec.replicas is %d, because each voter needs a broker", voters))
	}
	return strings.Join(notes, "; ")
}

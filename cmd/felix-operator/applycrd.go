package main

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"sigs.k8s.io/controller-runtime/pkg/client"
)

const crdKind = "CustomResourceDefinition"

var (
	errNewerCRD    = errors.New("the installed CRD is newer")
	errDivergedCRD = errors.New("the installed CRD and the new one each have fields that the other lacks")
)

// applyCRD applies a CRD unless the new schema lacks an installed field, because the API server would erase that field
// from every object. The apply is forced, because field managers cannot share a schema.
func applyCRD(ctx context.Context, c client.Client, crd *unstructured.Unstructured, manager string) error {
	installed := &unstructured.Unstructured{}
	installed.SetGroupVersionKind(crd.GroupVersionKind())
	if err := c.Get(ctx, client.ObjectKeyFromObject(crd), installed); client.IgnoreNotFound(err) != nil {
		return err
	}
	if err := checkUpgrade(installed, crd); err != nil {
		return err
	}
	return c.Apply(ctx, client.ApplyConfigurationFromUnstructured(crd.DeepCopy()), client.FieldOwner(manager), client.ForceOwnership)
}

// checkUpgrade returns errNewerCRD or errDivergedCRD if the installed CRD has a field that the new CRD lacks. Releases
// only add fields, so applying the new CRD would not be an upgrade.
func checkUpgrade(installed, next *unstructured.Unstructured) error {
	have, want := crdFields(installed), crdFields(next)
	removed := slices.IndexFunc(have, func(field string) bool { return !slices.Contains(want, field) })
	switch {
	case removed < 0:
		return nil
	case slices.ContainsFunc(want, func(field string) bool { return !slices.Contains(have, field) }):
		return fmt.Errorf("%w; to erase %s from all objects, apply the CRD with kubectl", errDivergedCRD, have[removed])
	default:
		return fmt.Errorf("%w: it has the field %s", errNewerCRD, have[removed])
	}
}

// crdFields returns the sorted paths of all fields in all versions of a CRD.
func crdFields(crd *unstructured.Unstructured) (fields []string) {
	var walk func(path string, schema any)
	walk = func(path string, schema any) {
		if schema == nil {
			return
		}
		properties, _ := jsonMember(schema, "properties").(map[string]any)
		for name, property := range properties {
			fields = append(fields, path+"."+name)
			walk(path+"."+name, property)
		}
		walk(path+"[]", jsonMember(schema, "items"))
		walk(path+".*", jsonMember(schema, "additionalProperties"))
	}
	versions, _ := jsonMember(crd.Object["spec"], "versions").([]any)
	for _, version := range versions {
		walk(fmt.Sprint(jsonMember(version, "name")), jsonMember(jsonMember(version, "schema"), "openAPIV3Schema"))
	}
	slices.Sort(fields)
	return fields
}

func jsonMember(object any, name string) any {
	members, _ := object.(map[string]any)
	return members[name]
}

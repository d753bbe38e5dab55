package kube

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"

	apierrors "k8s.io/apimachinery/pkg/api/errors"

	"felix.dev/felix/api/v1alpha1"
)

// Denied is the error for a missing RBAC permission. A retry cannot succeed until the permission is granted.
type Denied struct {
	Verb        string
	Group       string // API group of the resource; empty for the core group
	Resource    string // resource with any subresource, such as pods/log
	Name        string // name of the object; empty for a request on the collection
	Namespace   string
	Explanation string // the API server's message
}

// Error names the missing permission.
func (d *Denied) Error() string {
	object := d.Resource
	if d.Group != "" {
		object += "." + d.Group
	}
	if d.Name != "" {
		object += " " + d.Name
	}
	return fmt.Sprintf("missing permission to %s %s in namespace %s", d.Verb, object, d.Namespace)
}

// Remedy returns advice that includes the Role rule for the permission.
func (d *Denied) Remedy() string {
	group := `""`
	if d.Group != "" {
		group = d.Group
	}
	rule := fmt.Sprintf("{apiGroups: [%s], resources: [%s], verbs: [%s]}", group, d.Resource, d.Verb)
	return "to grant it, bind a Role with the rule " + rule
}

// MissingError reports that an object does not exist. Namespace is empty for a cluster-scoped object.
type MissingError struct{ Kind, Name, Namespace string }

// Error names the object and its namespace, if it has one.
func (m *MissingError) Error() string {
	if m.Namespace == "" {
		return fmt.Sprintf("there is no %s %s", m.Kind, m.Name)
	}
	return fmt.Sprintf("there is no %s %s in namespace %s", m.Kind, m.Name, m.Namespace)
}

var kindByResource = map[string]string{
	brokers: "FelixBroker", streams: "FelixStream", caches: "FelixCache", pods: "pod", claims: "PersistentVolumeClaim",
	secrets: "Secret", configMaps: "ConfigMap", accounts: "ServiceAccount", events: "Event",
	volumes: "PersistentVolume", jobs: "Job", cronJobs: "CronJob", services: "Service",
}

var errInvalidResponse = errors.New("unexpected response from the API server")

// isMissing reports whether the API server confirmed that an object does not exist. client-go also returns NotFound for a
// proxy's error page, and for a resource type that is not served.
func isMissing(err error) bool {
	return apierrors.IsNotFound(err) && !apierrors.IsUnexpectedServerError(err)
}

// translateError converts an API server error to a typed error or a clearer message.
func (a *API) translateError(verb string, t target, err error) error {
	switch {
	case err == nil:
		return nil
	case apierrors.IsForbidden(err) && !strings.Contains(err.Error(), "cannot "+verb):
		// This is an admission error, such as from a quota, a policy or a missing ServiceAccount. No Role would fix it.
		return err
	case apierrors.IsForbidden(err):
		resource := t.resource
		if t.subresource != "" {
			resource += "/" + t.subresource
		}
		return &Denied{Verb: verb, Group: t.group(), Resource: resource, Name: t.name, Namespace: a.Namespace, Explanation: err.Error()}
	case apierrors.IsNotFound(err) && !isMissing(err):
		if t.group() == v1alpha1.GroupVersion.Group {
			return fmt.Errorf("%w: resource type %s not found: install the Felix operator and its CRDs", errInvalidResponse, t.resource)
		}
		return fmt.Errorf("%s %s: %w: status 404", verb, t, errInvalidResponse)
	case apierrors.IsNotFound(err) && t.name != "":
		if status, ok := errors.AsType[*apierrors.StatusError](err); ok && status.ErrStatus.Details != nil && status.ErrStatus.Details.Name == "" && t.group() != "" {
			return fmt.Errorf("resource type %s not found: install the Felix operator and its CRDs", t.resource)
		}
		return &MissingError{Kind: kindByResource[t.resource], Name: t.name, Namespace: a.namespaceOf(t)}
	case apierrors.IsNotFound(err) && t.group() != "":
		return fmt.Errorf("resource type %s not found: install the Felix operator and its CRDs", t.resource)
	case apierrors.IsUnauthorized(err):
		return &UnauthenticatedError{err}
	case errors.Is(err, context.DeadlineExceeded):
		return fmt.Errorf("%s %s: the API server did not respond within %s (see --request-timeout): %w", verb, t, a.timeout, err)
	}
	return fmt.Errorf("%s %s: %w", verb, t, err)
}

// String formats the target as RESOURCE/SUBRESOURCE NAME.
func (t target) String() string {
	text := t.resource
	if t.subresource != "" {
		text += "/" + t.subresource
	}
	if t.name != "" {
		text += " " + t.name
	}
	return text
}

// UnauthenticatedError reports that the API server rejected the user's credentials. The user must log in again.
type UnauthenticatedError struct{ err error }

// Error includes the API server's message.
func (e *UnauthenticatedError) Error() string {
	return "authentication to the API server failed: " + e.err.Error()
}

// Unwrap returns the API server's error.
func (e *UnauthenticatedError) Unwrap() error { return e.err }

// IsTransient reports whether a retry may succeed, because the API server is restarting, overloaded or unreachable. A
// rejection by the API server is not transient.
func IsTransient(err error) bool {
	if status, ok := errors.AsType[*apierrors.StatusError](err); ok {
		code := status.ErrStatus.Code
		return code >= http.StatusInternalServerError || code == http.StatusTooManyRequests
	}
	if _, ok := errors.AsType[*tls.CertificateVerificationError](err); ok {
		return false
	}
	_, ok := errors.AsType[net.Error](err)
	return ok || errors.Is(err, io.ErrUnexpectedEOF) || errors.Is(err, errInvalidResponse)
}

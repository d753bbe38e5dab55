package kube

import (
	"context"
	"fmt"
	"io"
	"net/http"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/client-go/tools/remotecommand"
)

// Logs opens a container's log. The caller must close it.
func (a *API) Logs(ctx context.Context, pod string, o corev1.PodLogOptions) (io.ReadCloser, error) {
	t := target{resource: pods, subresource: "log", name: pod}
	body, err := a.withTarget(a.restClient(t).Get(), t).VersionedParams(&o, a.paramCodec).Stream(ctx)
	return body, a.translateError("get", t, err)
}

// Feed attaches to a container, copies the reader to the container's standard input, and then closes that input.
func (a *API) Feed(ctx context.Context, pod, container string, in io.Reader) error {
	t := target{resource: pods, subresource: "attach", name: pod}
	u := a.withTarget(a.restClient(t).Post(), t).VersionedParams(&corev1.PodAttachOptions{Container: container, Stdin: true}, a.paramCodec).URL()
	web, err := remotecommand.NewWebSocketExecutor(a.config, http.MethodGet, u.String())
	if err != nil {
		return fmt.Errorf("kube: attach: %w", err)
	}
	legacy, err := remotecommand.NewSPDYExecutor(a.config, http.MethodPost, u)
	if err != nil {
		return fmt.Errorf("kube: attach: %w", err)
	}
	executor, err := remotecommand.NewFallbackExecutor(web, legacy, websocketsUnavailable)
	if err != nil {
		return fmt.Errorf("kube: attach: %w", err)
	}
	if err := executor.StreamWithContext(ctx, remotecommand.StreamOptions{Stdin: in}); err != nil {
		return a.translateError("create", t, normalizeForbidden(err))
	}
	return nil
}

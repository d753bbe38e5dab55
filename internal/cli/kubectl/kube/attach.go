package kube

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/client-go/tools/remotecommand"
	"k8s.io/client-go/util/exec"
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
	return a.connectStreams(ctx, t, &corev1.PodAttachOptions{Container: container, Stdin: true}, remotecommand.StreamOptions{Stdin: in})
}

// Exec runs a command in a container and returns its exit status. If in is nil, the command has no standard input.
func (a *API) Exec(ctx context.Context, pod, container string, command []string, in io.Reader, out, errOut io.Writer) (int, error) {
	t := target{resource: pods, subresource: "exec", name: pod}
	options := &corev1.PodExecOptions{Container: container, Command: command, Stdin: in != nil, Stdout: true, Stderr: true}
	err := a.connectStreams(ctx, t, options, remotecommand.StreamOptions{Stdin: in, Stdout: out, Stderr: errOut})
	if exit, ok := errors.AsType[exec.CodeExitError](err); ok {
		return exit.Code, nil
	}
	return 0, err
}

func (a *API) connectStreams(ctx context.Context, t target, options runtime.Object, stdio remotecommand.StreamOptions) error {
	u := a.withTarget(a.restClient(t).Post(), t).VersionedParams(options, a.paramCodec).URL()
	web, err := remotecommand.NewWebSocketExecutor(a.config, http.MethodGet, u.String())
	if err != nil {
		return fmt.Errorf("kube: %s: %w", t.subresource, err)
	}
	legacy, err := remotecommand.NewSPDYExecutor(a.config, http.MethodPost, u)
	if err != nil {
		return fmt.Errorf("kube: %s: %w", t.subresource, err)
	}
	executor, err := remotecommand.NewFallbackExecutor(web, legacy, websocketsUnavailable)
	if err != nil {
		return fmt.Errorf("kube: %s: %w", t.subresource, err)
	}
	if err := executor.StreamWithContext(ctx, stdio); err != nil {
		return a.translateError("create", t, normalizeForbidden(err))
	}
	return nil
}

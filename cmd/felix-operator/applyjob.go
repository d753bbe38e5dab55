package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"time"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/controller-runtime/pkg/client"
)

// Helm deletes a hook Job before it runs the next one. kubectl neither deletes a Job, nor runs it again, nor changes its
// image. In the output of helm template, the Job's name therefore ends with a hash of the objects and the pod's settings,
// and the ConfigMap with the objects names the current Job. Two problems remain, which this file solves:
//
//   - A return to earlier values would find their finished Job, so each Job deletes the others.
//   - An earlier Job may still be waiting for brokers, and would then apply outdated streams. A Job therefore stops once
//     the ConfigMap names another.

// jobVariable names the environment variable that has a renderedJob, as a JSON object.
const jobVariable = "FELIX_APPLY_JOB"

// currentJobKey is the key of the ConfigMap that names the current Job.
const currentJobKey = "job"

var errSuperseded = errors.New("superseded")

// renderedJob is the Job that runs this process, if it comes from helm template.
type renderedJob struct {
	Namespace string `json:"namespace"`
	Name      string `json:"name"`
	ConfigMap string `json:"configMap"`
	// Selector has the labels that the Jobs of all versions of the values share.
	Selector map[string]string `json:"selector"`
}

// jobFromEnvironment returns nil if jobVariable is not set.
func jobFromEnvironment() (job *renderedJob, err error) {
	text := os.Getenv(jobVariable)
	if text == "" {
		return job, nil
	}
	job = &renderedJob{}
	if err := json.Unmarshal([]byte(text), job); err != nil {
		return nil, fmt.Errorf("%s: %w", jobVariable, err)
	}
	if job.Namespace == "" || job.Name == "" || job.ConfigMap == "" || len(job.Selector) == 0 {
		return nil, fmt.Errorf("%s: namespace, name, configMap and selector are required", jobVariable)
	}
	return job, nil
}

// checkCurrent returns errSuperseded if other manifests have been applied since this Job's.
func (j *renderedJob) checkCurrent(ctx context.Context, c client.Reader) error {
	var objects corev1.ConfigMap
	if err := c.Get(ctx, client.ObjectKey{Namespace: j.Namespace, Name: j.ConfigMap}, &objects); err != nil {
		return fmt.Errorf("read ConfigMap %s: %w", j.ConfigMap, err)
	}
	if current := objects.Data[currentJobKey]; current != j.Name {
		return fmt.Errorf("%w: ConfigMap %s now belongs to Job %q", errSuperseded, j.ConfigMap, current)
	}
	return nil
}

// deleteJobs deletes the Jobs with the selector's labels, and their pods, for whose names selected returns true.
func (j *renderedJob) deleteJobs(ctx context.Context, c client.Client, selected func(name string) bool) error {
	var jobs batchv1.JobList
	if err := c.List(ctx, &jobs, client.InNamespace(j.Namespace), client.MatchingLabels(j.Selector)); err != nil {
		return fmt.Errorf("list earlier Jobs: %w", err)
	}
	for i := range jobs.Items {
		job := &jobs.Items[i]
		if !selected(job.Name) {
			continue
		}
		if err := c.Delete(ctx, job, client.PropagationPolicy(metav1.DeletePropagationBackground)); client.IgnoreNotFound(err) != nil {
			return fmt.Errorf("delete Job %s: %w", job.Name, err)
		}
	}
	return nil
}

// awaitTurn returns nil if this is the current Job, or if there is no renderedJob. It retries until the timeout, because a
// new permission takes time to reach all API servers.
func (o applyOptions) awaitTurn(ctx context.Context, c client.Client) error {
	if o.job == nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, o.timeout)
	defer cancel()
	for {
		err := o.job.deleteOutdated(ctx, c)
		if err == nil || errors.Is(err, errSuperseded) {
			return err
		}
		select {
		case <-time.After(o.retryInterval):
		case <-ctx.Done():
			return err
		}
	}
}

// deleteOutdated deletes the other Jobs if this one is current. Otherwise it deletes this one and returns errSuperseded.
func (j *renderedJob) deleteOutdated(ctx context.Context, c client.Client) error {
	err := j.checkCurrent(ctx, c)
	switch {
	case errors.Is(err, errSuperseded):
		return errors.Join(err, j.deleteJobs(ctx, c, func(name string) bool { return name == j.Name }))
	case err != nil:
		return err
	}
	return j.deleteJobs(ctx, c, func(name string) bool { return name != j.Name })
}

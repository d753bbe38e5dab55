package kube

import (
	"context"

	batchv1 "k8s.io/api/batch/v1"
)

// CronJob fetches the named CronJob.
func (a *API) CronJob(ctx context.Context, name string) (*batchv1.CronJob, error) {
	var c batchv1.CronJob
	return &c, a.get(ctx, target{resource: cronJobs, name: name}, &c)
}

// Job fetches the named Job.
func (a *API) Job(ctx context.Context, name string) (*batchv1.Job, error) {
	var j batchv1.Job
	return &j, a.get(ctx, target{resource: jobs, name: name}, &j)
}

// CreateJob creates a Job.
func (a *API) CreateJob(ctx context.Context, j *batchv1.Job) error {
	return a.create(ctx, target{resource: jobs}, j.Name, j, &batchv1.Job{})
}

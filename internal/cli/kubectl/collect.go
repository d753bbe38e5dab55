package kubectl

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/yaml"

	"felix.dev/felix/api/v1alpha1"
	"felix.dev/felix/broker/admin"
	"felix.dev/felix/controllers/desired"
	"felix.dev/felix/internal/cli/kubectl/kube"
	"felix.dev/felix/internal/cli/kubectl/show"
)

type collector struct {
	*archive
	api    *kube.API
	broker *v1alpha1.FelixBroker
}

// collect writes a support bundle to r. It fails only if the archive cannot be written. Cluster data that cannot be
// read is listed in the bundle as missing.
func (a *app) collect(ctx context.Context, api *kube.API, b *v1alpha1.FelixBroker, r *archive, tail int64) error {
	c := &collector{r, api, b}
	snapshot := a.gather(ctx, api, b)
	var page bytes.Buffer
	show.Page(&page, snapshot, true)
	r.gaps = append(r.gaps, snapshot.Gaps...)
	err := errors.Join(
		r.add("status.txt", page.String()),
		r.add("version.txt", "kubectl felix "+a.env.Version+"\n"),
		c.addObjects(snapshot),
		c.addConfiguration(ctx),
		c.addEvents(ctx),
	)
	if snapshot.Cluster != nil {
		err = errors.Join(err, c.addJSON("cluster.json", snapshot.Cluster))
	}
	for _, pod := range runningPods(b, snapshot.Pods) {
		err = errors.Join(err, c.addMetrics(ctx, pod))
	}
	for i := range snapshot.Pods {
		err = errors.Join(err, c.addLogs(ctx, &snapshot.Pods[i], tail))
	}
	if snapshot.Cluster != nil {
		err = errors.Join(err, a.collectFromBrokers(ctx, c, snapshot.Pods))
	}
	var gaps bytes.Buffer
	for _, g := range r.gaps {
		fmt.Fprintf(&gaps, "%s: %s\n", g.Item, g.Reason)
	}
	return errors.Join(err, r.add("not-in-it.txt", gaps.String()))
}

func (c *collector) addJSON(name string, value any) error {
	text, err := json.MarshalIndent(value, "", "  ")
	if err != nil {
		return fmt.Errorf("report: %s: %w", name, err)
	}
	return c.add(name, string(text)+"\n")
}

func (c *collector) addYAML(name string, value any) error {
	text, err := yaml.Marshal(value)
	if err != nil {
		return fmt.Errorf("report: %s: %w", name, err)
	}
	return c.add(name, string(text))
}

func (c *collector) addObjects(snapshot *show.Snapshot) error {
	b := c.broker.DeepCopy()
	show.RedactBroker(b)
	err := c.addYAML("felixbroker.yaml", b)
	for i := range snapshot.Streams {
		s := snapshot.Streams[i].DeepCopy()
		show.RedactMeta(&s.ObjectMeta)
		err = errors.Join(err, c.addYAML("streams/"+s.Name+".yaml", s))
	}
	for i := range snapshot.Caches {
		cache := snapshot.Caches[i].DeepCopy()
		show.RedactMeta(&cache.ObjectMeta)
		err = errors.Join(err, c.addYAML("caches/"+cache.Name+".yaml", cache))
	}
	for i := range snapshot.Pods {
		p := snapshot.Pods[i].DeepCopy()
		show.RedactMeta(&p.ObjectMeta)
		show.RedactPodSpec(&p.Spec)
		err = errors.Join(err, c.addYAML("pods/"+p.Name+".yaml", p))
	}
	for i := range snapshot.Claims {
		claim := snapshot.Claims[i].DeepCopy()
		show.RedactMeta(&claim.ObjectMeta)
		err = errors.Join(err, c.addYAML("claims/"+claim.Name+".yaml", claim))
	}
	return err
}

// addConfiguration adds the brokers' configuration file to the bundle. The file contains no secrets, because brokers
// read those from separate files.
func (c *collector) addConfiguration(ctx context.Context) error {
	m, err := c.api.ConfigMap(ctx, desired.ConfigMapName(c.broker))
	if err != nil {
		c.addGap(ctx, "configuration", err)
		return nil
	}
	var all error
	for name, text := range m.Data {
		all = errors.Join(all, c.add("configuration/"+name, text))
	}
	return all
}

// addEvents adds the Kubernetes events of the FelixBroker, of objects named after it, and of all FelixStreams and
// FelixCaches in the namespace.
func (c *collector) addEvents(ctx context.Context) error {
	all, err := c.api.Events(ctx)
	if err != nil {
		c.addGap(ctx, "events", err)
		return nil
	}
	var b strings.Builder
	slices.SortFunc(all, func(x, y corev1.Event) int { return eventTime(&x).Compare(eventTime(&y).Time) })
	for i := range all {
		e := &all[i]
		o := &e.InvolvedObject
		if o.Name != c.broker.Name && !strings.Contains(o.Name, c.broker.Name+"-") && o.Kind != v1alpha1.StreamKind && o.Kind != v1alpha1.CacheKind {
			continue
		}
		fmt.Fprintf(&b, "%s %s %s %s/%s: %s\n", eventTime(e).UTC().Format("2006-01-02T15:04:05Z"), e.Type, e.Reason, o.Kind, o.Name, e.Message)
	}
	return c.add("events.txt", b.String())
}

func eventTime(e *corev1.Event) metav1.Time {
	switch {
	case !e.LastTimestamp.IsZero():
		return e.LastTimestamp
	case e.Series != nil:
		return metav1.Time{Time: e.Series.LastObservedTime.Time}
	}
	return metav1.Time{Time: e.EventTime.Time}
}

func (c *collector) addMetrics(ctx context.Context, pod string) error {
	ctx, cancel := context.WithTimeout(ctx, sampleTimeout)
	defer cancel()
	m := c.api.Metrics(pod)
	defer m.Close()
	text, err := m.Read(ctx)
	if err != nil {
		c.addGap(ctx, "metrics of "+pod, err)
		return nil
	}
	return c.add("metrics/"+pod+".txt", string(text))
}

// addLogs adds the tail of a pod's log and, if the pod has restarted, of its previous log.
func (c *collector) addLogs(ctx context.Context, p *corev1.Pod, tail int64) error {
	restarted := slices.ContainsFunc(p.Status.ContainerStatuses, func(s corev1.ContainerStatus) bool { return s.RestartCount > 0 })
	var all error
	for _, previous := range []bool{false, true} {
		name := p.Name
		if previous {
			name += "-previous"
		}
		if previous && !restarted {
			continue
		}
		log, err := c.api.Logs(ctx, p.Name, corev1.PodLogOptions{Container: desired.Container, TailLines: &tail, Timestamps: true, Previous: previous})
		if err != nil {
			c.addGap(ctx, "log "+name, err)
			continue
		}
		text, err := io.ReadAll(log)
		_ = log.Close() // the log was only read, so a close error loses nothing
		if err != nil {
			c.addGap(ctx, "log "+name, err)
		}
		all = errors.Join(all, c.add("logs/"+name+".txt", string(text)))
	}
	return all
}

// collectFromBrokers adds each broker's streams and its 500 slowest subscriptions to the bundle.
func (a *app) collectFromBrokers(ctx context.Context, c *collector, pods []corev1.Pod) error {
	q, err := a.connectAdmin(ctx, c.api, c.broker, pods)
	if err != nil {
		c.addGap(ctx, "streams and subscribers", err)
		return nil
	}
	defer q.close()
	var all error
	for _, pod := range q.pods {
		_, err := q.callPod(ctx, pod, func(ctx context.Context, client *admin.Client) error {
			streams, err := client.Streams(ctx, "", "")
			if err == nil {
				all = errors.Join(all, c.addJSON("brokers/"+pod+"-streams.json", streams))
			}
			subscriptions, failed := client.Subscriptions(ctx, admin.SubscriptionQuery{Sort: admin.SortLag, Limit: 500})
			if failed == nil {
				all = errors.Join(all, c.addJSON("brokers/"+pod+"-readers.json", subscriptions))
			}
			return errors.Join(err, failed)
		})
		c.addGap(ctx, "streams and subscribers of "+pod, err)
	}
	return all
}

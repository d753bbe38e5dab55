package main

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"
	"time"

	"github.com/spf13/pflag"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/util/yaml"
	"k8s.io/client-go/rest"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"felix.dev/felix/internal/text/flagparse"
	"felix.dev/felix/internal/text/usertext"
)

// applyCommand is the subcommand that applies manifests and exits. The Helm chart runs it in a Job to create
// FelixBrokers and FelixStreams, because the operator's image has no kubectl.
const applyCommand = "apply"

// unorderedVariable names the environment variable that sets applyOptions.unordered. It is not a flag, because the chart
// may run an earlier image, which would reject one.
const unorderedVariable = "FELIX_APPLY_UNORDERED"

// previousReplicasVariable names the environment variable that sets applyOptions.previousReplicas, as a JSON object.
const previousReplicasVariable = "FELIX_APPLY_PREVIOUS_REPLICAS"

type applyOptions struct {
	files        []string
	fieldManager string
	timeout      time.Duration
	wait         time.Duration
	// unordered is set for a rollback, which applies every object and field that it can.
	unordered bool
	// previousReplicas has the request of the previous revision's values for each FelixBroker, by name.
	previousReplicas map[string]int64
	job              *renderedJob // nil unless the output of helm template runs the command
	summary          *summary     // nil if the command prints its progress
	// rejectionGrace is how long a rejected object is retried before the command fails. A new CRD or permission takes
	// time to reach all API servers.
	rejectionGrace time.Duration
	retryInterval  time.Duration
}

func (o *applyOptions) flags() *pflag.FlagSet {
	flags := pflag.NewFlagSet("felix-operator apply", pflag.ContinueOnError)
	flags.Usage = func() {}
	flags.StringVar(&o.fieldManager, "field-manager", "felix-operator-apply", "field manager name for server-side apply")
	flags.DurationVar(&o.timeout, "timeout", time.Minute, "time limit for applying each object, including the wait for its CRD")
	flags.DurationVar(&o.wait, "wait", 0, "time limit for the operator to reconcile the applied Felix objects; 0 does not wait")
	flagparse.ApplySet(flags)
	return flags
}

func applyUsage() string {
	return "Usage: felix-operator apply [flags] FILE...\n\nApply the objects in YAML or JSON files with server-side apply, retrying until their CRDs are served.\nA CRD is skipped if the installed one is newer.\n" +
		"Felix objects must all pass a dry run, and none is applied after a failure.\n" +
		"Streams and caches are applied once every FelixBroker has been applied and, with --wait, reconciled.\n" +
		"A FelixBroker keeps a scaled count until its spec.replicas in the files changes. Any other direct edit of a field in the files is an error.\n" +
		unorderedVariable + "=true is for a rollback. It applies everything that it can at once, keeps direct edits, and only warns if --wait fails.\n" +
		summaryVariable + "=true prints the result in one line, and omits the progress.\n\nFlags:\n" +
		flagsHelp(new(applyOptions).flags())
}

func parseApply(args []string) (applyOptions, error) {
	o := applyOptions{rejectionGrace: 15 * time.Second, retryInterval: time.Second, unordered: os.Getenv(unorderedVariable) == "true"}
	flags := o.flags()
	if err := flags.Parse(args); err != nil {
		return o, err
	}
	o.files = flags.Args()
	if text := os.Getenv(previousReplicasVariable); text != "" {
		if err := json.Unmarshal([]byte(text), &o.previousReplicas); err != nil {
			return o, fmt.Errorf("%s: %w", previousReplicasVariable, err)
		}
	}
	var err error
	if o.job, err = jobFromEnvironment(); err != nil {
		return o, err
	}
	switch {
	case len(o.files) == 0:
		return o, errors.New("apply: at least one file is required")
	case o.timeout <= 0:
		return o, errors.New("--timeout: must be greater than 0")
	case o.wait < 0:
		return o, errors.New("--wait: must not be negative")
	}
	return o, nil
}

// applyFiles applies the objects in the files. A conflict with another field manager is an error, except as applyCRD
// and applyShared describe.
func applyFiles(ctx context.Context, cluster *rest.Config, o applyOptions, out io.Writer) error {
	objects, err := readObjects(o.files)
	if err != nil {
		return err
	}
	c, err := client.New(cluster, client.Options{})
	if err != nil {
		return fmt.Errorf("create Kubernetes API client: %w", err)
	}
	return o.rollOut(ctx, c, objects, out)
}

func objectName(object *unstructured.Unstructured) string {
	return fmt.Sprintf("%s %s/%s", object.GetKind(), object.GetNamespace(), object.GetName())
}

// tryApply attempts to apply an object, as a dry run in phaseChecking. The change fails if the object is definitely
// rejected or its timeout has expired.
func (o applyOptions) tryApply(ctx context.Context, c client.Client, ch *change, out io.Writer) {
	if ch.began.IsZero() {
		ch.began = time.Now()
	}
	err := o.applyOnce(ctx, c, ch)
	if kept := o.keepIrreversible(ctx, c, ch.object, err); kept != "" {
		fmt.Fprintf(out, "%s: %s\n", objectName(ch.object), kept)
		err = o.applyOnce(ctx, c, ch)
	}
	switch elapsed := time.Since(ch.began); {
	case err == nil && ch.phase == phaseChecking:
		ch.phase, ch.began = phaseApplying, time.Time{}
	case err == nil:
		for _, note := range ch.notes {
			fmt.Fprintf(out, "%s: %s\n", objectName(ch.object), note)
		}
		o.printProgress(out, objectName(ch.object)+" applied")
		ch.phase = phaseWaiting
	case errors.Is(err, errNewerCRD):
		fmt.Fprintf(out, "%s skipped: %v\n", objectName(ch.object), err)
		ch.phase = phaseDone
	case apierrors.IsConflict(err):
		ch.fail(fmt.Errorf("%w; the field was edited directly, so give it the same value in both places, or remove it from the values", err))
	case errors.Is(err, errEdited), errors.Is(err, errDivergedCRD), isRejection(err) && elapsed >= o.rejectionGrace, elapsed >= o.timeout:
		ch.fail(err)
	}
}

func (o applyOptions) applyOnce(ctx context.Context, c client.Client, ch *change) error {
	switch {
	case ch.object.GetKind() == crdKind:
		return applyCRD(ctx, c, ch.object, o.fieldManager)
	case isFelix(ch.object):
		return o.applyShared(ctx, c, ch)
	default:
		return o.send(ctx, c, ch, ch.object.DeepCopy())
	}
}

// send applies a version of a change's object, and overwrites that version with the response.
func (o applyOptions) send(ctx context.Context, c client.Client, ch *change, object *unstructured.Unstructured, options ...client.ApplyOption) error {
	options = append(options, client.FieldOwner(o.fieldManager))
	if ch.phase == phaseChecking {
		options = append(options, client.DryRunAll)
	}
	err := c.Apply(ctx, client.ApplyConfigurationFromUnstructured(object), options...)
	ch.appliedState = specState(object)
	return err
}

// isRejection reports whether the API server evaluated the object and rejected it. The API server reports an unknown
// field as an internal error, so that error counts as a rejection too.
func isRejection(err error) bool {
	return apierrors.IsInvalid(err) || apierrors.IsBadRequest(err) || apierrors.IsForbidden(err) ||
		apierrors.IsInternalError(err) && strings.Contains(err.Error(), "field not declared in schema")
}

func readObjects(files []string) ([]unstructured.Unstructured, error) {
	var objects []unstructured.Unstructured
	for _, name := range files {
		text, err := usertext.ReadFile(name)
		if err != nil {
			return nil, err
		}
		decoder := yaml.NewYAMLOrJSONDecoder(bytes.NewReader(text), 4096)
		for {
			var u unstructured.Unstructured
			if err = decoder.Decode(&u.Object); err != nil {
				break
			}
			if len(u.Object) == 0 {
				continue
			}
			if u.GetAPIVersion() == "" || u.GetKind() == "" || u.GetName() == "" {
				err = errors.New("an object is missing apiVersion, kind or metadata.name")
				break
			}
			objects = append(objects, u)
		}
		if !errors.Is(err, io.EOF) {
			return nil, fmt.Errorf("%s: %w", name, err)
		}
	}
	return objects, nil
}

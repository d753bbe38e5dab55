package felixstream

import (
	"context"

	"k8s.io/apimachinery/pkg/api/meta"
	"k8s.io/apimachinery/pkg/runtime"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"felix.dev/felix/api/v1alpha1"
)

// resourceKind abstracts the custom resource that a Reconciler manages: FelixStream or FelixCache. The reconciler works
// on a view, which is the resource converted to a FelixStream by viewOf.
type resourceKind interface {
	name() string
	newObject() client.Object
	newList() client.ObjectList
	// object returns a resource with a copy of the view's metadata and status.
	object(view *v1alpha1.FelixStream) client.Object
	// reword adapts a message or an event reason about a stream to this kind.
	reword(text string) string
}

type streamKind struct{}

func (streamKind) name() string                                 { return "felixstream" }
func (streamKind) newObject() client.Object                     { return &v1alpha1.FelixStream{} }
func (streamKind) newList() client.ObjectList                   { return &v1alpha1.FelixStreamList{} }
func (streamKind) object(s *v1alpha1.FelixStream) client.Object { return s.DeepCopy() }
func (streamKind) reword(text string) string                    { return text }

// viewOf returns a FelixStream or FelixCache as a FelixStream. It returns nil for any other object.
func viewOf(o runtime.Object) *v1alpha1.FelixStream {
	if c, ok := o.(*v1alpha1.FelixCache); ok {
		return cacheView(c)
	}
	s, _ := o.(*v1alpha1.FelixStream)
	return s
}

// listViews returns the resources in namespace whose field index has the given value, as FelixStreams.
func (r *Reconciler) listViews(ctx context.Context, namespace, index, value string) (views []v1alpha1.FelixStream, err error) {
	list := r.kind.newList()
	if err := r.cfg.Client.List(ctx, list, client.InNamespace(namespace), client.MatchingFields{index: value}); err != nil {
		return nil, err
	}
	err = meta.EachListItem(list, func(o runtime.Object) error {
		views = append(views, *viewOf(o))
		return nil
	})
	return views, err
}

//go:build controllers

package controllers

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/go-logr/logr"
	"go.uber.org/goleak"
	storagev1 "k8s.io/api/storage/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/rest"
	ctrl "sigs.k8s.io/controller-runtime"
	"sigs.k8s.io/controller-runtime/pkg/client"
	"sigs.k8s.io/controller-runtime/pkg/envtest"

	operator "felix.dev/felix/controllers"
)

// apiServer is the configuration of the API server that all tests share.
var apiServer *rest.Config

func TestMain(m *testing.M) {
	ctrl.SetLogger(logr.Discard())
	env, err := start()
	if err != nil {
		fmt.Fprintln(os.Stderr, "test/kube/controllers:", err)
		os.Exit(1)
	}
	apiServer = env.Config
	goleak.VerifyTestMain(m, goleak.IgnoreCurrent(), goleak.Cleanup(func(code int) {
		if err := env.Stop(); err != nil && code == 0 {
			fmt.Fprintln(os.Stderr, "test/kube/controllers: stop:", err)
			code = 1
		}
		os.Exit(code)
	}),
		// controller-runtime leaks this goroutine if a manager stops before its informers have synced, as in the crash tests.
		goleak.IgnoreTopFunction("sigs.k8s.io/controller-runtime/pkg/cache.newMultiNamespaceInformerHandlerRegistration.func1"),
		// client-go caches a transport and its idle connections per configuration for the life of the process.
		goleak.IgnoreAnyFunction("net/http.(*http2clientConnReadLoop).run"),
		goleak.IgnoreAnyFunction("net/http.(*http2ClientConn).readLoop"),
		goleak.IgnoreAnyFunction("golang.org/x/net/http2.(*clientConnReadLoop).run"),
		goleak.IgnoreAnyFunction("net/http.(*persistConn).readLoop"),
		goleak.IgnoreAnyFunction("net/http.(*persistConn).writeLoop"),
	)
}

// start runs an API server with the Felix CRDs and the storage classes.
func start() (*envtest.Environment, error) {
	assets := os.Getenv("KUBEBUILDER_ASSETS")
	for _, program := range []string{"etcd", "kube-apiserver"} {
		if _, err := os.Stat(filepath.Join(assets, program)); assets == "" || err != nil {
			return nil, fmt.Errorf("KUBEBUILDER_ASSETS=%q has no %s: run `make test-controllers`", assets, program)
		}
	}
	env := &envtest.Environment{
		BinaryAssetsDirectory:    assets,
		CRDDirectoryPaths:        []string{filepath.Join("..", "..", "..", "config", "crd", "bases"), filepath.Join("..", "chart", "testdata", "monitoring.yaml"), "testdata"},
		ErrorIfCRDPathMissing:    true,
		CRDInstallOptions:        envtest.CRDInstallOptions{MaxTime: time.Minute},
		ControlPlaneStartTimeout: time.Minute,
		ControlPlaneStopTimeout:  time.Minute,
	}
	env.ControlPlane.GetAPIServer().Configure().Append("enable-admission-plugins", "OwnerReferencesPermissionEnforcement") // as OpenShift does
	if _, err := env.Start(); err != nil {
		return nil, err
	}
	if err := errors.Join(storageClasses(env.Config), grantPermissions(env.Config)); err != nil {
		_ = env.Stop()
		return nil, err
	}
	env.Config.QPS, env.Config.Burst = -1, -1
	return env, nil
}

// Only the first storage class allows volume expansion.
const (
	growing = "grows"
	fixed   = "fixed"
)

func storageClasses(config *rest.Config) error {
	scheme, err := operator.Scheme()
	if err != nil {
		return err
	}
	c, err := client.New(config, client.Options{Scheme: scheme})
	if err != nil {
		return err
	}
	for name, grows := range map[string]bool{growing: true, fixed: false} {
		class := &storagev1.StorageClass{
			ObjectMeta:  metav1.ObjectMeta{Name: name},
			Provisioner: "felix.test/none", AllowVolumeExpansion: &grows,
		}
		if err := c.Create(background(), class); err != nil {
			return err
		}
	}
	return nil
}

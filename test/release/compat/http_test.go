//go:build compat

package compat

import (
	"go/scanner"
	"go/token"
	"io/fs"
	"net/http"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"felix.dev/felix/internal/testkit"
)

// TestAdminEndpoints compares the routes and metrics that a running broker of each build serves.
func TestAdminEndpoints(t *testing.T) {
	t.Parallel()
	forEachRelease(t, func(t *testing.T, released *build) {
		paths := stringLiterals(t, `^/(v1/.*[^/]|metrics|healthz|readyz)$`, released.dir, "broker/admin")
		observe := func(b *build) (routes, series []string) {
			d := newCluster(t, released, 1)
			d.startAll(t, b)
			d.felix(t, b, "stream", "create", "orders", "--durability", "Quorum")
			d.felix(t, b, "pub", "orders", "--idempotent", "record")
			_, metrics, err := d.brokers[0].request(t.Context(), http.MethodGet, "/metrics", d.token)
			testkit.Must(t, err)
			return allowedMethods(t, d, paths), metricShapes(metrics)
		}
		routesBefore, seriesBefore := observe(released)
		routesAfter, seriesAfter := observe(current)
		t.Run("routes", func(t *testing.T) { checkKept(t, routesBefore, routesAfter) })
		t.Run("metrics", func(t *testing.T) { checkKept(t, seriesBefore, seriesAfter) })
	})
}

// TestMetricNames reads the source, to include the operator's metrics and those that an idle broker does not export.
func TestMetricNames(t *testing.T) {
	t.Parallel()
	forEachRelease(t, func(t *testing.T, released *build) {
		const name = `^felix_[a-z0-9_]+$`
		for _, dir := range []string{"broker/metrics", "controllers"} {
			checkKept(t, stringLiterals(t, name, released.dir, dir), stringLiterals(t, name, current.dir, dir))
		}
	})
}

var wildcard = regexp.MustCompile(`\{\w+\}`)

// allowedMethods lists "METHOD PATH" for each route, from the Allow header of the response to an unsupported method.
func allowedMethods(t *testing.T, d *deployment, paths []string) (routes []string) {
	t.Helper()
	for _, path := range paths {
		header, _, err := d.brokers[0].request(t.Context(), http.MethodTrace, wildcard.ReplaceAllString(path, "1"), d.token)
		if header == nil {
			t.Fatal(err)
		}
		for method := range strings.FieldsSeq(strings.ReplaceAll(header.Get("Allow"), ",", " ")) {
			routes = append(routes, method+" "+path)
		}
	}
	return routes
}

var labelName = regexp.MustCompile(`[{,](\w+)="`)

// metricShapes lists the type and the label names of each Felix metric in a scrape.
func metricShapes(scrape string) (shapes []string) {
	for line := range strings.SplitSeq(scrape, "\n") {
		if strings.HasPrefix(line, "# TYPE felix_") {
			shapes = append(shapes, line)
		}
		if name, _, _ := strings.Cut(line, "{"); strings.HasPrefix(name, "felix_") {
			for _, label := range labelName.FindAllStringSubmatch(line, -1) {
				shapes = append(shapes, name+"{"+label[1]+"}")
			}
		}
	}
	return shapes
}

// stringLiterals lists the string literals that match pattern in the non-test Go files under a directory.
func stringLiterals(t *testing.T, pattern string, dir ...string) (found []string) {
	t.Helper()
	wanted := regexp.MustCompile(pattern)
	testkit.Must(t, filepath.WalkDir(filepath.Join(dir...), func(path string, _ fs.DirEntry, err error) error {
		if err != nil || !strings.HasSuffix(path, ".go") || strings.HasSuffix(path, "_test.go") {
			return err
		}
		source := testkit.ReadFile(t, path)
		var s scanner.Scanner
		s.Init(token.NewFileSet().AddFile(path, -1, len(source)), source, nil, 0)
		for _, kind, text := s.Scan(); kind != token.EOF; _, kind, text = s.Scan() {
			if text = strings.Trim(text, "\"`"); kind == token.STRING && wanted.MatchString(text) {
				found = append(found, text)
			}
		}
		return nil
	}))
	slices.Sort(found)
	return slices.Compact(found)
}

package house

import (
	"bytes"
	"fmt"
	"net/url"
	"path"
	"regexp"
	"slices"
)

// manualPath matches a documentation path relative to the repository root, as used in comments, messages and chart
// values. It does not match the tail of a longer path or URL.
var manualPath = regexp.MustCompile(`(?:^|[^\w/.-]|\.\./)(docs/[\w/-]+\.(?:md|yaml)\b(?:#[\w-]+)?)`)

// linkTargets indexes the files, directories and headings that a link may point to.
type linkTargets struct {
	exists map[string]bool
	pages  map[string]page
}

// brokenLinks returns the relative Markdown links and manualPath matches whose file or heading does not exist. The
// files map is keyed by path from the repository root. External URLs are not fetched.
func brokenLinks(files map[string][]byte) []string {
	targets := linkTargets{exists: map[string]bool{".": true}, pages: map[string]page{}}
	for name, source := range files {
		for p := name; p != "."; p = path.Dir(p) {
			targets.exists[p] = true
		}
		if path.Ext(name) == ".md" {
			targets.pages[name] = parsePage(source)
		}
	}
	var broken []string
	for name, source := range files {
		check := func(base, link string) {
			if problem := targets.checkLink(base, link); problem != "" {
				broken = append(broken, fmt.Sprintf("%s: %s: %s", name, link, problem))
			}
		}
		for _, link := range targets.pages[name].links {
			check(name, link)
		}
		for line := range bytes.Lines(source) {
			// Skip most lines cheaply. manualPath is slow to match, because it has no literal prefix.
			if !bytes.Contains(line, []byte("docs/")) {
				continue
			}
			for _, m := range manualPath.FindAllSubmatch(line, -1) {
				check(".", string(m[1]))
			}
		}
	}
	slices.Sort(broken)
	return slices.Compact(broken)
}

// checkLink returns why a link is broken, or "" if it resolves. The base parameter is the file that contains the link.
func (t linkTargets) checkLink(base, link string) string {
	u, err := url.Parse(link)
	if err != nil {
		return "invalid URL"
	}
	if u.Scheme != "" || u.Host != "" {
		return ""
	}
	target := base
	switch {
	case path.IsAbs(u.Path):
		target = path.Join(".", u.Path)
	case u.Path != "":
		target = path.Join(path.Dir(base), u.Path)
	}
	if !t.exists[target] {
		return "no such file"
	}
	if p, ok := t.pages[target]; ok && u.Fragment != "" && !p.anchors[u.Fragment] {
		return "no such heading"
	}
	return ""
}

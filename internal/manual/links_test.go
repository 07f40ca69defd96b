package manual

import (
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

// Links within the repository point to existing files and headings.
func TestLinks(t *testing.T) {
	for _, p := range append(manual(t), pages(t, "ARCHITECTURE.md", "*/README.md", "*/*/README.md")...) {
		for _, link := range p.links {
			u, err := url.Parse(link)
			if err != nil {
				t.Errorf("%s: %v", p.path, err)
				continue
			}
			if u.Scheme != "" {
				continue
			}
			target := p
			if u.Path != "" {
				path := filepath.Join(filepath.Dir(p.path), u.Path)
				if _, err := os.Stat(filepath.Join(root, path)); err != nil {
					t.Errorf("%s links to %s, which is not there", p.path, link)
					continue
				}
				if u.Fragment != "" && strings.HasSuffix(path, ".md") {
					target = pages(t, path)[0]
				}
			}
			if u.Fragment != "" && !slices.Contains(target.headings, u.Fragment) {
				t.Errorf("%s links to %s, but %s has no such heading: %s", p.path, link, target.path, strings.Join(target.headings, ", "))
			}
		}
	}
}

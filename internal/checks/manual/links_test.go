package manual

import (
	"io/fs"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

// Links within the repository point to existing files and headings.
func TestLinks(t *testing.T) {
	others := pages(t, "ARCHITECTURE.md", "CHANGELOG.md", "CONTRIBUTING.md", "*/DESIGN.md", "*/README.md", "*/*/README.md")
	for _, p := range append(manual(t), others...) {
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

// The links of the packaged pages point to files that are packaged too.
func TestPackagedLinks(t *testing.T) {
	files := packagedFiles(t)
	for _, file := range files {
		if filepath.Ext(file) != ".md" {
			continue
		}
		for _, link := range pages(t, file)[0].links {
			u, err := url.Parse(link)
			if err != nil || u.Scheme != "" || u.Path == "" {
				continue
			}
			target := filepath.Join(filepath.Dir(file), u.Path)
			if !slices.ContainsFunc(files, func(f string) bool { return f == target || strings.HasPrefix(f, target+"/") }) {
				t.Errorf("%s links to %s, which is not in release/manual.txt", file, link)
			}
		}
	}
}

// packagedFiles returns the files that release/build.sh copies into the packaged manual.
func packagedFiles(t *testing.T) (files []string) {
	t.Helper()
	list, err := os.ReadFile(filepath.Join(root, "release/manual.txt"))
	if err != nil {
		t.Fatal(err)
	}
	repository := os.DirFS(root)
	for line := range strings.Lines(string(list)) {
		if strings.HasPrefix(line, "#") {
			continue
		}
		matches, err := fs.Glob(repository, strings.TrimSpace(line))
		if len(matches) == 0 {
			t.Fatalf("release/manual.txt: nothing matches %q: %v", line, err)
		}
		for _, match := range matches {
			err := fs.WalkDir(repository, match, func(path string, entry fs.DirEntry, err error) error {
				if err == nil && !entry.IsDir() {
					files = append(files, path)
				}
				return err
			})
			if err != nil {
				t.Fatal(err)
			}
		}
	}
	return files
}

package rules

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

const module = "kserver"

// pkg is a package in the output of go list.
type pkg struct {
	ImportPath string
	Name       string
	Dir        string
	Doc        string
	GoFiles    []string
	Imports    []string
	Deps       []string
}

// rel is the package's path within the module, "." for its root.
func (p pkg) rel() string { return relative(p.ImportPath) }

// relative returns a path within the module, or "" for a package of another module.
func relative(importPath string) string {
	if importPath == module {
		return "."
	}
	rest, ours := strings.CutPrefix(importPath, module+"/")
	if !ours {
		return ""
	}
	return rest
}

// matches reports whether a pattern of the tables matches a package.
func matches(pattern, name string) bool {
	base, tree := strings.CutSuffix(pattern, "/...")
	return name == base || tree && strings.HasPrefix(name, base+"/")
}

func matchesAny(patterns []string, name string) bool {
	return slices.ContainsFunc(patterns, func(pattern string) bool { return matches(pattern, name) })
}

// listed holds the results of packages, by its arguments.
var listed = map[[2]string][]pkg{}

// packages lists the packages that match a pattern, and those of ours that they import, as built with the given tags.
func packages(t *testing.T, tags, pattern string) []pkg {
	t.Helper()
	if list, ok := listed[[2]string{tags, pattern}]; ok {
		return list
	}
	root, err := filepath.Abs("../../..")
	if err != nil {
		t.Fatal(err)
	}
	cmd := exec.Command("go", "list", "-deps", "-tags", tags, "-json=ImportPath,Name,Dir,Doc,GoFiles,Imports,Deps", pattern)
	cmd.Dir = root
	var stderr bytes.Buffer
	cmd.Stderr = &stderr
	out, err := cmd.Output()
	if err != nil {
		t.Fatalf("go list: %v\n%s", err, stderr.String())
	}
	var list []pkg
	for dec := json.NewDecoder(bytes.NewReader(out)); ; {
		var p pkg
		if err := dec.Decode(&p); errors.Is(err, io.EOF) {
			break
		} else if err != nil {
			t.Fatal(err)
		}
		if p.rel() != "" {
			list = append(list, p)
			for _, name := range p.GoFiles {
				// Looking at the file lets the test cache notice when it changes.
				if _, err := os.Stat(filepath.Join(p.Dir, name)); err != nil {
					t.Fatal(err)
				}
			}
		}
	}
	if len(list) < 5 {
		t.Fatalf("go list found only %d packages of ours", len(list))
	}
	listed[[2]string{tags, pattern}] = list
	return list
}

// row returns the index of a package's rule in allowed, or -1.
func row(name string) int {
	if own := slices.IndexFunc(allowed, func(r rule) bool { return r.pattern == name }); own >= 0 {
		return own
	}
	return slices.IndexFunc(allowed, func(r rule) bool { return matches(r.pattern, name) })
}

// violations returns the forbidden imports of a package.
func violations(p pkg) []string {
	i := row(p.rel())
	if i < 0 {
		return []string{fmt.Sprintf("%s has no row in the import table", p.rel())}
	}
	var out []string
	for _, imported := range p.Imports {
		switch to := relative(imported); {
		case row(to) > i:
			out = append(out, fmt.Sprintf("%s imports %s, which is above it", p.rel(), imported))
		case imported == "unsafe" && !matchesAny(mayUseUnsafe, p.rel()),
			slices.Contains(clientLibraries, imported) && !matchesAny(clients, p.rel()),
			to != "" && !matchesAny(allowed[i].imports, to) && !matchesAny(shared, to):
			out = append(out, fmt.Sprintf("%s imports %s", p.rel(), imported))
		}
	}
	return out
}

// TestImports checks the import table with each set of build tags.
func TestImports(t *testing.T) {
	for _, tags := range []string{"", "invariants", "giouring"} {
		for _, p := range packages(t, tags, "./...") {
			for _, v := range violations(p) {
				t.Errorf("%s (tags %q)", v, tags)
			}
		}
	}
}

func TestLargeLibrariesStayWithTheComposers(t *testing.T) {
	list := packages(t, "", "./...")
	for library, users := range largeLibraries {
		used := false
		for _, p := range list {
			if !slices.Contains(p.Deps, library) {
				continue
			}
			used = true
			if !slices.Contains(composers, p.rel()) && !slices.Contains(users, p.rel()) {
				t.Errorf("%s depends on %s: let a composer pass it in", p.rel(), library)
			}
		}
		if !used {
			t.Errorf("no package depends on %s", library)
		}
	}
}

// TestViolations: violations finds each kind of forbidden import.
func TestViolations(t *testing.T) {
	for _, c := range []struct {
		name, imports string
		want          bool
	}{
		{"netio", "kserver/protocol", true},
		{"netio", "kserver/netio/uring", false},
		{"engine", "unsafe", true},
		{"netio/uring", "unsafe", false},
		{"cluster/coordinator/group", "kserver/cluster/control/controller", true},
		{"cluster/coordinator/group", "kserver/cluster/api/handlers", true},
		{"cluster/api/handlers", "kserver/netio", true},
		{"cluster/api/handlers", "github.com/twmb/franz-go/pkg/kgo", true},
		{"cluster/api/handlers", "github.com/twmb/franz-go/pkg/kmsg", false},
		{"cmd/kbench", "kserver/protocol/recordbatch", true},
		{"cmd/kbench", "github.com/twmb/franz-go/pkg/kgo", false},
		{"cmd/kserver", "github.com/twmb/franz-go/pkg/kgo", true},
		{"client/cli", "github.com/twmb/franz-go/pkg/kadm", false},
		{"client/cli", "kserver/protocol", true},
		{"sendfile", "fmt", false},
		{"engine", "kserver/internal/clock", false},
		{"cluster/api/front", "kserver/cluster/api/handlers", false},
		{"cluster/control", "kserver/cluster/api/handlers", true},
		{"engine/inspect", "kserver/engine", false},
		{"protocol/recordbatch", "kserver/internal/lag", true}, // shared, but above it
		{"bench/hostile/odd", "kserver/bench/hostile", true},
		{"web/console", "kserver/cluster/configs", true},
		{"web/console", "kserver/client/cli", true},
		{"unheard/of", "fmt", true},
	} {
		p := pkg{ImportPath: module + "/" + c.name, Imports: []string{c.imports}}
		if got := violations(p); (len(got) > 0) != c.want {
			t.Errorf("%s imports %s: %q", c.name, c.imports, got)
		}
	}
}

// TestApart checks that group, transaction and metadata state import neither each other nor the
// network code, even indirectly.
func TestApart(t *testing.T) {
	list := packages(t, "", "./...")
	imports := make(map[string][]string)
	for _, p := range list {
		for _, imported := range p.Imports {
			if to := relative(imported); to != "" {
				imports[p.rel()] = append(imports[p.rel()], to)
			}
		}
	}
	states := []string{"cluster/coordinator/group", "cluster/coordinator/txn", "cluster/control/controller"}
	for _, from := range states {
		forbidden := append([]string{"cluster", "cluster/api/handlers", "netio"}, states...)
		seen := map[string]bool{from: true}
		for queue := []string{from}; len(queue) > 0; queue = queue[1:] {
			for _, to := range imports[queue[0]] {
				if seen[to] {
					continue
				}
				seen[to] = true
				queue = append(queue, to)
				if slices.Contains(forbidden, to) {
					t.Errorf("%s reaches %s through %s", from, to, queue[0])
				}
			}
		}
	}
}

// TestPackageComments: every package says what it is for, in the form go doc expects.
func TestPackageComments(t *testing.T) {
	for _, p := range packages(t, "", "./...") {
		want := "Package " + p.Name + " "
		if p.Name == "main" {
			want = path.Base(p.ImportPath) + " "
		}
		if !strings.HasPrefix(strings.ToLower(p.Doc), strings.ToLower(want)) && !strings.HasPrefix(p.Doc, "Command ") {
			t.Errorf("%s: package comment %q does not begin with %q", p.rel(), p.Doc, want)
		}
	}
}

// TestArchitecture: for each package of the programs in cmd, ARCHITECTURE.md names the first two elements of its path, or
// the top-level package above it. The package comments describe the rest.
func TestArchitecture(t *testing.T) {
	text, err := os.ReadFile("../../../ARCHITECTURE.md")
	if err != nil {
		t.Fatal(err)
	}
	named := func(name string) bool { return bytes.Contains(text, []byte("`"+name+"`")) }
	product := packages(t, "", "./cmd/...")
	for _, p := range product {
		elements := strings.Split(p.rel(), "/")
		top, area := elements[0], path.Join(elements[:min(2, len(elements))]...)
		hasParent := slices.ContainsFunc(product, func(p pkg) bool { return p.rel() == top })
		if !named(area) && (!hasParent || !named(top)) {
			t.Errorf("ARCHITECTURE.md does not name `%s`", area)
		}
	}
}

// TestNamedPaths: the pages for maintainers name no package or file that does not exist.
func TestNamedPaths(t *testing.T) {
	for _, page := range []string{"ARCHITECTURE.md", "CONTRIBUTING.md", "cluster/DESIGN.md"} {
		text, err := os.ReadFile(filepath.Join("../../..", page))
		if err != nil {
			t.Fatal(err)
		}
		for _, m := range regexp.MustCompile("`([a-z]+/[a-zA-Z0-9_/*.]+)`").FindAllSubmatch(text, -1) {
			if found, _ := filepath.Glob(filepath.Join("../../..", string(m[1]))); len(found) == 0 {
				t.Errorf("%s names %s, which does not exist", page, m[1])
			}
		}
	}
}

func TestMatches(t *testing.T) {
	for _, c := range []struct {
		pattern, name string
		want          bool
	}{
		{"netio", "netio", true}, {"netio", "netio/uring", false}, {"netio/...", "netio", true},
		{"netio/...", "netio/uring", true}, {"netio/...", "netio2", false},
	} {
		if got := matches(c.pattern, c.name); got != c.want {
			t.Errorf("%s %s: %t", c.pattern, c.name, got)
		}
	}
}

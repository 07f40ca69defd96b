package rules

import (
	"io/fs"
	"os"
	"path"
	"regexp"
	"strings"
	"testing"
)

// TestStoredFiles compares the table of kserver's own files with the constants that name files: those that end in File,
// and those whose value begins with "kserver-". Any other file of a log directory is in another part of the page.
func TestStoredFiles(t *testing.T) {
	root := os.DirFS("../../..")
	page, err := fs.ReadFile(root, "engine/FORMAT.md")
	if err != nil {
		t.Fatal(err)
	}
	owners, declared := map[string]string{}, map[string]string{}
	for _, row := range regexp.MustCompile("(?m)^\\| `([^`]+)` \\| `((?:engine|cluster)[\\w/]*)` \\|").FindAllSubmatch(page, -1) {
		owners[string(row[1])] = string(row[2])
	}
	constant := regexp.MustCompile(`File += "([^"]+)"| = "(kserver-[^"]+)"`)
	visit := func(file string, _ fs.DirEntry, err error) error {
		if err != nil || path.Ext(file) != ".go" || strings.HasSuffix(file, "_test.go") || strings.HasPrefix(file, "engine/objstore/") {
			return err
		}
		source, err := fs.ReadFile(root, file)
		for _, m := range constant.FindAllStringSubmatch(string(source), -1) {
			name := m[1] + m[2]
			declared[name], _, _ = strings.Cut(path.Dir(file), "/internal/")
			if owners[name] == "" && (strings.HasPrefix(name, "kserver-") || !strings.Contains(string(page), "`"+name+"`")) {
				t.Errorf("%s names the file %s: add it to the table of kserver's own files in engine/FORMAT.md", file, name)
			}
		}
		return err
	}
	for _, dir := range []string{"engine", "cluster"} {
		if err := fs.WalkDir(root, dir, visit); err != nil {
			t.Fatal(err)
		}
	}
	for name, owner := range owners {
		if declared[name] != owner {
			t.Errorf("engine/FORMAT.md says that %s owns %s, but the package that declares it is %q", owner, name, declared[name])
		}
	}
}

// TestLocksOfLog: the engine's other files work on a view of a log, and hand their result to one of its methods.
func TestLocksOfLog(t *testing.T) {
	root := os.DirFS("../../../engine")
	files, err := fs.Glob(root, "*.go")
	if err != nil || len(files) == 0 {
		t.Fatalf("no files: %v", err)
	}
	locks := regexp.MustCompile(`\.(appendMu|viewMu|filesMu)\.\w`)
	for _, file := range files {
		source, err := fs.ReadFile(root, file)
		if err != nil {
			t.Fatal(err)
		}
		if use := locks.FindSubmatch(source); use != nil && !strings.HasPrefix(file, "log") && !strings.HasSuffix(file, "_test.go") {
			t.Errorf("engine/%s takes Log.%s: only the files log*.go may", file, use[1])
		}
	}
}

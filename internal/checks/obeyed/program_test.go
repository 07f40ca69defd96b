//go:build e2e

package obeyed

import (
	"bytes"
	"encoding/json"
	"fmt"
	"go/ast"
	"go/importer"
	"go/parser"
	"go/token"
	"go/types"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"

	"kserver/internal/testkit/slowtest"
)

// root is the directory of the module.
const root = "../../.."

// program holds the type-checked source of the server and its tests.
type program struct {
	flows
	fset     *token.FileSet
	packages map[string]*types.Package // of the module, without their tests
	others   types.Importer            // of all other packages, from the compiler's export data

	// setByTests has the struct fields that a test assigns to, and literals the strings in tests.
	setByTests map[*types.Var]bool
	literals   []string
}

// listed is a package in the output of go list.
type listed struct {
	ImportPath, Dir, Export            string
	GoFiles, TestGoFiles, XTestGoFiles []string
}

var loadOnce = sync.OnceValues(load)

// source returns the analysed program.
func source(t *testing.T) *program {
	t.Helper()
	slowtest.SkipIfShort(t)
	p, err := loadOnce()
	if err != nil {
		t.Fatal(err)
	}
	return p
}

func ours(importPath string) bool { return strings.HasPrefix(importPath, "kserver/") }

// logtest makes the settings of the engine's tests, whose types are unknown without it.
const logtest = "kserver/engine/internal/logtest"

// isServer reports whether the uses in a package count. The commands and the console are clients of the server.
func isServer(importPath string) bool {
	isCommand := strings.HasPrefix(importPath, "kserver/cmd/kserver/") && importPath != "kserver/cmd/kserver/internal/gate"
	return !isCommand && importPath != logtest
}

// testsBehaviour reports whether a test file counts. Parsing and decoding tests do not count, nor
// do tests that try all keys or fields and only check that the server survives.
func testsBehaviour(importPath, file string) bool {
	return importPath != "kserver/cluster/configs" && importPath != "kserver/protocol" &&
		!strings.HasSuffix(file, "_bounds_test.go") && !strings.HasPrefix(file, "protocol_fuzz")
}

func load() (*program, error) {
	// The clients that tests use are dependencies of the program too. Other imports of tests stay unresolved.
	cmd := exec.Command("go", "list", "-tags=e2e", "-deps", "-export", "-json=ImportPath,Dir,Export,GoFiles,TestGoFiles,XTestGoFiles",
		"./cmd/kserver", "testing", logtest)
	cmd.Dir, cmd.Stderr = root, os.Stderr
	out, err := cmd.Output()
	if err != nil {
		return nil, fmt.Errorf("go list: %w", err)
	}
	var module []listed // each package after those that it imports
	exports := make(map[string]string)
	for dec := json.NewDecoder(bytes.NewReader(out)); dec.More(); {
		var l listed
		if err := dec.Decode(&l); err != nil {
			return nil, err
		}
		if exports[l.ImportPath] = l.Export; ours(l.ImportPath) {
			module = append(module, l)
		}
	}
	p := &program{
		flows: newFlows(), fset: token.NewFileSet(), packages: make(map[string]*types.Package), setByTests: make(map[*types.Var]bool),
	}
	p.others = importer.ForCompiler(p.fset, "gc", func(path string) (io.ReadCloser, error) { return os.Open(exports[path]) })
	declared := make(map[token.Pos]*types.Var)
	sources := make(map[string][]*ast.File)
	for _, l := range module {
		files, err := p.parse(l.Dir, l.GoFiles)
		if err != nil {
			return nil, err
		}
		pkg, info, err := p.check(l.ImportPath, files)
		if err != nil {
			return nil, err
		}
		p.packages[l.ImportPath], sources[l.ImportPath] = pkg, files
		for _, o := range info.Defs {
			if v, ok := o.(*types.Var); ok && v.IsField() {
				declared[v.Pos()] = v
			}
		}
		if isServer(l.ImportPath) {
			p.add(l.ImportPath, files, info)
		}
	}
	for _, l := range module {
		for _, names := range [][]string{l.TestGoFiles, l.XTestGoFiles} {
			tests, err := p.parse(l.Dir, slices.DeleteFunc(names, func(name string) bool { return !testsBehaviour(l.ImportPath, name) }))
			if err != nil {
				return nil, err
			}
			p.addTests(l.ImportPath, sources[l.ImportPath], tests, declared)
		}
	}
	return p, nil
}

// Import implements types.Importer.
func (p *program) Import(path string) (*types.Package, error) {
	if pkg, ok := p.packages[path]; ok {
		return pkg, nil
	}
	return p.others.Import(path)
}

func (p *program) parse(dir string, names []string) (files []*ast.File, err error) {
	for _, name := range names {
		f, err := parser.ParseFile(p.fset, filepath.Join(dir, name), nil, parser.SkipObjectResolution)
		if err != nil {
			return nil, err
		}
		files = append(files, f)
	}
	return files, nil
}

// check type-checks all of the files, and returns the first error.
func (p *program) check(importPath string, files []*ast.File) (*types.Package, *types.Info, error) {
	info := &types.Info{
		Defs: make(map[*ast.Ident]types.Object), Uses: make(map[*ast.Ident]types.Object), Types: make(map[ast.Expr]types.TypeAndValue),
	}
	pkg, err := (&types.Config{Importer: p, Error: func(error) {}}).Check(importPath, p.fset, files, info)
	return pkg, info, err
}

// addTests notes what the tests of a package set. Checking them declares the package's fields a second time, so fields are
// matched by position.
func (p *program) addTests(importPath string, product, tests []*ast.File, declared map[token.Pos]*types.Var) {
	if len(tests) == 0 {
		return
	}
	if tests[0].Name.Name != product[0].Name.Name {
		importPath, product = importPath+"_test", nil
	}
	_, info, _ := p.check(importPath, slices.Concat(product, tests)) // unresolved imports are errors
	set := func(e ast.Expr) {
		if v := variable(info, e); v != nil && v.IsField() {
			if ours(v.Pkg().Path()) {
				v = declared[v.Pos()]
			}
			p.setByTests[v] = true
		}
	}
	for _, f := range tests {
		for n := range ast.Preorder(f) {
			switch n := n.(type) {
			case *ast.KeyValueExpr:
				set(n.Key)
			case *ast.AssignStmt:
				for _, e := range n.Lhs {
					set(e)
				}
			case *ast.BasicLit:
				if text, err := strconv.Unquote(n.Value); err == nil {
					p.literals = append(p.literals, text)
				}
			}
		}
	}
}

// field is a field of a named struct.
type field struct {
	of   reflect.Type
	name string
}

func (f field) String() string { return f.of.String() + "." + f.name }

// lookup finds the declaration of a field.
func (p *program) lookup(t *testing.T, f field) *types.Var {
	t.Helper()
	pkg, err := p.Import(f.of.PkgPath())
	if err != nil {
		t.Fatalf("%v: %v", f, err)
	}
	o, _, _ := types.LookupFieldOrMethod(pkg.Scope().Lookup(f.of.Name()).Type(), true, pkg, f.name)
	v, ok := o.(*types.Var)
	if !ok {
		t.Fatalf("there is no field %v", f)
	}
	return v
}

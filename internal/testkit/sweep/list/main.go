// Command list prints a pattern for "go test -run" that selects the sweeps of a package: the tests that use package sweep, directly or
// through other declarations of the package's test files. The argument is the package's directory.
//
// It follows names, and ignores types and scopes. So it may select a test too many, but none too few.
package main

import (
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"os"
	"path/filepath"
	"slices"
	"strings"
)

func main() {
	if len(os.Args) != 2 {
		fmt.Fprintln(os.Stderr, "usage: list DIRECTORY")
		os.Exit(2)
	}
	tests, err := sweeps(os.Args[1])
	if err != nil {
		fmt.Fprintln(os.Stderr, "list:", err)
		os.Exit(1)
	}
	fmt.Printf("^(%s)$\n", strings.Join(tests, "|"))
}

// sweeps returns the sorted names of the sweeps in a directory.
func sweeps(dir string) (tests []string, _ error) {
	files, err := filepath.Glob(filepath.Join(dir, "*_test.go"))
	if err != nil {
		return nil, err
	}
	users := map[string][]string{} // the declarations in which each name occurs
	for _, name := range files {
		file, err := parser.ParseFile(token.NewFileSet(), name, nil, parser.SkipObjectResolution)
		if err != nil {
			return nil, err
		}
		for _, decl := range file.Decls {
			addUses(users, decl)
		}
	}
	reached := []string{"Pick", "Full"}
	for i := 0; i < len(reached); i++ {
		for _, name := range users[reached[i]] {
			if !slices.Contains(reached, name) {
				reached = append(reached, name)
			}
		}
	}
	tests = slices.DeleteFunc(reached, func(name string) bool { return !strings.HasPrefix(name, "Test") })
	if len(tests) == 0 {
		return nil, fmt.Errorf("%s has no sweep", dir)
	}
	slices.Sort(tests)
	return tests, nil
}

// addUses adds the functions and variables of a declaration to the users of each name that occurs in them.
func addUses(users map[string][]string, decl ast.Decl) {
	add := func(user *ast.Ident, body ast.Node) {
		for node := range ast.Preorder(body) {
			if name, ok := node.(*ast.Ident); ok {
				users[name.Name] = append(users[name.Name], user.Name)
			}
		}
	}
	switch decl := decl.(type) {
	case *ast.FuncDecl:
		add(decl.Name, decl)
	case *ast.GenDecl:
		for _, spec := range decl.Specs {
			if variables, ok := spec.(*ast.ValueSpec); ok {
				for _, name := range variables.Names {
					add(name, variables)
				}
			}
		}
	}
}

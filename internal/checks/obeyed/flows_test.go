//go:build e2e

package obeyed

import (
	"go/ast"
	"go/token"
	"go/types"
	"regexp"
	"slices"
)

// flows is a data flow graph of variables. A struct field is one variable for all instances of the
// struct, and statement order is ignored.
type flows struct {
	copies map[*types.Var][]*types.Var // by assignment, also of a value that is computed from the variable
	passes map[*types.Var][]*types.Var // to the parameters of functions of the module
	usedIn map[*types.Var][]string     // the packages that read the variable for anything else
}

func newFlows() flows {
	return flows{make(map[*types.Var][]*types.Var), make(map[*types.Var][]*types.Var), make(map[*types.Var][]string)}
}

// reach returns v and the variables that its value flows to, without entering the excluded
// packages.
func reach(v *types.Var, excluded []string, edges ...map[*types.Var][]*types.Var) []*types.Var {
	found, seen := []*types.Var{v}, map[*types.Var]bool{v: true}
	for i := 0; i < len(found); i++ {
		for _, edge := range edges {
			for _, next := range edge[found[i]] {
				if !seen[next] && !slices.Contains(excluded, next.Pkg().Path()) {
					found, seen[next] = append(found, next), true
				}
			}
		}
	}
	return found
}

// used reports whether the value of v is used without passing through the excluded packages.
func (f flows) used(v *types.Var, excluded ...string) bool {
	return slices.ContainsFunc(reach(v, excluded, f.copies, f.passes), func(v *types.Var) bool {
		return slices.ContainsFunc(f.usedIn[v], func(pkg string) bool { return !slices.Contains(excluded, pkg) })
	})
}

const configsPackage = "kserver/cluster/configs"

// preparesConfig matches the methods that fill in the defaults of a configuration or check its bounds. They read every
// field, whether or not anything else does.
var preparesConfig = regexp.MustCompile(`(Config|Options)\)\.([eE]nsureDefaults|Validate|check)$`)

// add records the flows in the files of a package. Reads within cluster/configs do not count as
// uses.
func (f flows) add(importPath string, files []*ast.File, info *types.Info) {
	if importPath == configsPackage {
		return
	}
	w := &walker{flows: f, pkg: importPath, info: info}
	for _, file := range files {
		for _, d := range file.Decls {
			if fn, ok := d.(*ast.FuncDecl); !ok || !preparesConfig.MatchString(info.Defs[fn.Name].(*types.Func).FullName()) {
				w.walk(d, w.use)
			}
		}
	}
}

// walker adds the flows of one package.
type walker struct {
	flows
	pkg  string
	info *types.Info
}

// A sink is called for each variable that an expression reads.
type sink func(*types.Var)

func discard(*types.Var) {}

func (w *walker) use(v *types.Var) {
	if !slices.Contains(w.usedIn[v], w.pkg) {
		w.usedIn[v] = append(w.usedIn[v], w.pkg)
	}
}

// into is the sink of a value that is stored in a variable. Storing it in anything else, such as a map or a field of a
// response, is a use.
func (w *walker) into(edges map[*types.Var][]*types.Var, to *types.Var) sink {
	if to == nil || !ours(to.Pkg().Path()) || to.Kind() == types.ResultVar {
		return w.use
	}
	return func(from *types.Var) { edges[from] = append(edges[from], to) }
}

// variable returns the variable or field that an expression names, or nil.
func variable(info *types.Info, e ast.Expr) *types.Var {
	if s, ok := e.(*ast.SelectorExpr); ok {
		e = s.Sel
	}
	if id, ok := e.(*ast.Ident); ok {
		if v, ok := info.ObjectOf(id).(*types.Var); ok {
			return v.Origin()
		}
	}
	return nil
}

// walk passes the variables that a node reads to the sink, except those that flow to another
// destination within the node.
func (w *walker) walk(node ast.Node, to sink) {
	ast.Inspect(node, func(n ast.Node) bool {
		switch n := n.(type) {
		case *ast.Ident:
			if v, ok := w.info.Uses[n].(*types.Var); ok {
				to(v.Origin())
			}
		case *ast.FuncLit:
			w.walk(n.Body, w.use)
		case *ast.AssignStmt:
			w.assign(n)
		case *ast.CompositeLit:
			return !w.structLiteral(n)
		case *ast.CallExpr:
			w.call(n, to)
		default:
			return true
		}
		return false
	})
}

func (w *walker) assign(n *ast.AssignStmt) {
	for i, left := range n.Lhs {
		right := n.Rhs[min(i, len(n.Rhs)-1)]
		v := variable(w.info, left)
		switch id, _ := left.(*ast.Ident); {
		case id != nil && id.Name == "_":
			w.walk(right, discard)
		case id != nil && n.Tok == token.DEFINE && v == nil: // of a type switch
			w.walk(right, w.use)
		case v == nil:
			w.walk(left, w.use)
			fallthrough
		default:
			w.walk(right, w.into(w.copies, v))
		}
	}
}

// structLiteral reports whether the literal is of a struct, and if so follows its elements into the fields.
func (w *walker) structLiteral(n *ast.CompositeLit) bool {
	s := asStruct(w.info.TypeOf(n))
	if s == nil {
		return false
	}
	for i, e := range n.Elts {
		to := s.Field(i).Origin()
		if pair, ok := e.(*ast.KeyValueExpr); ok {
			to, e = variable(w.info, pair.Key), pair.Value
		}
		w.walk(e, w.into(w.copies, to))
	}
	return true
}

func asStruct(t types.Type) *types.Struct {
	if p, ok := t.(*types.Pointer); ok {
		t = p.Elem()
	}
	s, _ := t.Underlying().(*types.Struct)
	return s
}

// computes matches the functions whose only effect is their result.
var computes = regexp.MustCompile(`^(min|max|append|cmp\.Or|\(time\.Duration\)\..*|(math|strconv|strings)\..*|(bytes|slices|maps)\.Clone)$`)

// logs matches the functions that write log lines.
var logs = regexp.MustCompile(`^\(?\*?log/slog\.`)

func (w *walker) call(n *ast.CallExpr, to sink) {
	var fn *types.Func
	name, callee := "", n.Fun
	if s, ok := callee.(*ast.SelectorExpr); ok {
		callee = s.Sel
	}
	if id, ok := callee.(*ast.Ident); ok {
		name = id.Name
		if fn, ok = w.info.Uses[id].(*types.Func); ok {
			fn, name = fn.Origin(), fn.FullName()
		}
	}
	switch {
	case w.info.Types[n.Fun].IsType():
		if target, from := asStruct(w.info.TypeOf(n)), asStruct(w.info.TypeOf(n.Args[0])); target != nil && from != nil {
			for i := range target.NumFields() {
				w.into(w.copies, target.Field(i))(from.Field(i))
			}
		}
	case computes.MatchString(name):
	case logs.MatchString(name):
		to = discard
	default:
		to = w.use
	}
	w.walk(n.Fun, to)
	for i, arg := range n.Args {
		if fn != nil && followed(fn) {
			params := fn.Signature().Params()
			to = w.into(w.passes, params.At(min(i, params.Len()-1)))
		}
		w.walk(arg, to)
	}
}

// followed reports whether the body of a function is known, so that an argument counts as used only if the parameter is.
func followed(fn *types.Func) bool {
	if recv := fn.Signature().Recv(); recv != nil && types.IsInterface(recv.Type()) {
		return false
	}
	return fn.Pkg() != nil && ours(fn.Pkg().Path()) && isServer(fn.Pkg().Path()) && fn.Pkg().Path() != configsPackage
}

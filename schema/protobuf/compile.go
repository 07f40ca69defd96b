package protobuf

import (
	"bytes"
	_ "embed"
	"encoding/base64"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"

	"github.com/bufbuild/protocompile/linker"
	"github.com/bufbuild/protocompile/options"
	"github.com/bufbuild/protocompile/parser"
	"github.com/bufbuild/protocompile/reporter"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protodesc"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"
	"google.golang.org/protobuf/types/descriptorpb"
	"google.golang.org/protobuf/types/gofeaturespb"

	"kserver/schema/format"
)

const (
	// rootPath is the file name of every schema, as in Confluent's descriptors.
	rootPath = "default"
	metaPath = "confluent/meta.proto"
)

// builtins holds the imports that clients do not upload. Each follows a line "-- PATH".
//
//go:embed builtin.txt
var builtins string

func builtin(path string) (text string, ok bool) {
	if path == validatePath {
		return validateFile(), true
	}
	if path == "confluent/types/decimal.proto" { // its name in some of Confluent's clients
		path = "confluent/type/decimal.proto"
	}
	_, text, ok = strings.Cut(builtins, "\n-- "+path+"\n")
	text, _, _ = strings.Cut(text, "\n-- ")
	return text, ok && !strings.Contains(path, "\n")
}

// goFeatures holds the only custom option that the library must understand in a descriptor. By default, it would decode all
// options that are linked into the program, whose numbers a schema may have given to its own.
var goFeatures = sync.OnceValue(func() *protoregistry.Types {
	types := new(protoregistry.Types)
	_ = types.RegisterExtension(gofeaturespb.E_Go) // only a second one could conflict
	return types
})

// compiler compiles one schema and the files that it imports.
type compiler struct {
	texts   map[string]string    // the dependencies, by path
	units   map[string]*unit     // by path; nil while the file's imports are compiled
	files   *protoregistry.Files // the descriptors of units
	symbols linker.Symbols
	budget  budget
	remarks
}

// remarks is what the compiler has noticed in its input.
type remarks struct {
	// flaw is the first mistake that it has tolerated in the schema's own file.
	flaw error
	// isDescriptor means that this file was not given as text.
	isDescriptor bool
	// ambiguous holds the result of ambiguousMessages, by path.
	ambiguous map[string][]protoreflect.FullName
	// escapedPackages says whether any package has a mark; see escape.go.
	escapedPackages bool
	escapedValues   escapedValues
}

// unescape is like the function, but certainly leaves the strings of an ordinary schema alone.
func (r *remarks) unescape(text string) string {
	if r.escapedPackages || len(r.escapedValues) > 0 {
		return unescape(text)
	}
	return text
}

func (r *remarks) noteFlaw(path string, err error) {
	if r.flaw == nil && path == rootPath {
		r.flaw = inFile(path, err)
	}
}

// unit is a compiled file.
type unit struct {
	linked linker.File
	// descriptor is built from linked. It is validated again, has indexes for its fields, and keeps no syntax tree.
	descriptor protoreflect.FileDescriptor
	// searchCost is the work to search a name in the file and its public imports.
	searchCost float64
}

func newCompiler(dependencies []format.Dependency) *compiler {
	c := &compiler{texts: map[string]string{}, units: map[string]*unit{rootPath: nil}, files: new(protoregistry.Files)}
	c.ambiguous, c.escapedValues = map[string][]protoreflect.FullName{}, escapedValues{}
	for _, d := range dependencies {
		c.texts[d.Name] = d.Text
	}
	return c
}

// load returns the file that an import names.
func (c *compiler) load(path string) (u *unit, err error) {
	if u, seen := c.units[path]; seen {
		if u == nil {
			return nil, fmt.Errorf("%q imports itself, directly or through other files", path)
		}
		return u, nil
	}
	c.units[path] = nil
	defer func() { c.units[path] = u }()

	// Options are decoded with the library's types, so a reference cannot replace the files that define them.
	for _, f := range []protoreflect.FileDescriptor{
		descriptorpb.File_google_protobuf_descriptor_proto, gofeaturespb.File_google_protobuf_go_features_proto,
	} {
		if f.Path() == path {
			linked, err := linker.NewFileRecursive(f)
			return &unit{linked: linked, descriptor: f, searchCost: fileSearchCost}, errors.Join(err, c.files.RegisterFile(f))
		}
	}
	text, ok := c.texts[path]
	if !ok {
		if text, ok = builtin(path); !ok {
			return nil, fmt.Errorf("the import %.200q is not built in, and no reference has that name", path)
		}
	}
	return c.compile(path, text)
}

func (c *compiler) compile(path, text string) (*unit, error) {
	parsed, err := c.decode(path, text)
	if err != nil {
		return nil, inFile(path, err)
	}
	file := parsed.FileDescriptorProto()
	imports, err := c.loadImports(file)
	if err != nil {
		return nil, err
	}
	c.escapedPackages = c.escapedPackages || strings.Contains(file.GetPackage(), mark)
	c.escapeEnumValues(file)
	u := new(unit)
	if u.searchCost, err = c.budget.chargeLinking(file, imports); err != nil {
		return nil, err
	}
	if u.linked, err = c.link(parsed, imports); err != nil {
		return nil, inFile(path, err)
	}
	if u.descriptor, err = c.register(file); err != nil {
		return nil, inFile(path, err)
	}
	return u, nil
}

// inFile says where an error is, and limits how much of the user's text it repeats.
func inFile(path string, err error) error {
	if errors.Is(err, format.ErrTooComplex) {
		return err
	}
	where := ""
	if path != rootPath {
		where = fmt.Sprintf("import %.200q: ", path)
	}
	if e, ok := errors.AsType[reporter.ErrorWithPos](err); ok {
		if at := e.GetPosition(); at.Line > 0 {
			where += fmt.Sprintf("line %d, column %d: ", at.Line, at.Col)
		}
		err = e.Unwrap()
	}
	return fmt.Errorf("%s%.1000s", where, libraryText(err))
}

// libraryText returns the text of an error without the prefix of the Protobuf library, which varies by build.
func libraryText(err error) string {
	return strings.TrimLeft(strings.TrimPrefix(unescape(err.Error()), "proto:"), " \u00a0")
}

// decode parses either form of a file, and checks its size.
func (c *compiler) decode(path, text string) (parser.Result, error) {
	// No declaration consists of the characters of base64 only.
	if b, err := base64.StdEncoding.DecodeString(strings.TrimSpace(text)); err == nil {
		return c.decodeDescriptor(path, b)
	}
	source, err := prepare(text)
	if err != nil {
		return nil, err
	}
	tree, syntaxErr := parser.Parse(path, bytes.NewReader(source), reporter.NewHandler(nil))
	if syntaxErr != nil {
		fixed, flawed := fixSyntax(string(source))
		if tree, err = parser.Parse(path, bytes.NewReader(fixed), reporter.NewHandler(nil)); err != nil {
			return nil, err
		}
		if flawed {
			c.noteFlaw(path, syntaxErr)
		}
	}
	// Validation is not linear, so the limits are checked on a first result without it.
	unchecked, err := parser.ResultFromAST(tree, false, reporter.NewHandler(nil))
	if err != nil {
		return nil, err
	}
	file := unchecked.FileDescriptorProto()
	if err := c.budget.chargeFile(file); err != nil {
		return nil, err
	}
	for name, element := range elements(file) {
		if syntaxErr != nil && element != proto.Message(file) && strings.Contains(string(name.Name()), mark) {
			return nil, syntaxErr // even in Java, only a package may have such a name
		}
	}
	c.ambiguous[path] = ambiguousMessages(file)
	// Confluent stores the maps of its Java and Python clients as messages with the option map_entry. Karapace drops
	// the label "optional" in proto2, and the option allow_alias.
	parsed, err := parser.ResultFromAST(tree, true, c.tolerating(path,
		[]string{"field has no label", "use allow_alias option"}, "map_entry option should not be set", "was already imported"))
	return parsed, unlessTolerated(err)
}

func (c *compiler) decodeDescriptor(path string, b []byte) (parser.Result, error) {
	file := new(descriptorpb.FileDescriptorProto)
	if err := (proto.UnmarshalOptions{Resolver: goFeatures(), RecursionLimit: format.MaxDepth}).Unmarshal(b, file); err != nil {
		return nil, fmt.Errorf("neither .proto text nor a FileDescriptorProto in base64: %s", libraryText(err))
	}
	if file.GetSyntax() == "editions" && file.GetEdition() != descriptorpb.Edition_EDITION_2023 {
		return nil, fmt.Errorf("%v is not supported: use proto2, proto3 or edition 2023", file.GetEdition())
	}
	file.Name, file.SourceCodeInfo = &path, nil
	if err := c.budget.chargeFile(file); err != nil {
		return nil, err
	}
	for _, element := range elements(file) {
		if err := c.budget.checkAggregates(element); err != nil {
			return nil, err
		}
		// Generated code often leaves out json_name, and the linker would take that for an empty name.
		if f, ok := element.(*descriptorpb.FieldDescriptorProto); ok && f.GetJsonName() == "" {
			f.JsonName = new(defaultJSONName(protoreflect.Name(f.GetName())))
		}
	}
	changePackages(file, escape)
	c.isDescriptor = c.isDescriptor || path == rootPath
	return parser.ResultWithoutAST(file), nil
}

// tolerating returns a handler that stops at the first error that contains none of the phrases in flaws and harmless.
// The library has no error codes.
func (c *compiler) tolerating(path string, flaws []string, harmless ...string) *reporter.Handler {
	return reporter.NewHandler(reporter.NewReporter(func(err reporter.ErrorWithPos) error {
		text := err.Unwrap().Error()
		matches := func(phrase string) bool { return strings.Contains(text, phrase) }
		if slices.ContainsFunc(flaws, matches) {
			c.noteFlaw(path, err)
		} else if !slices.ContainsFunc(harmless, matches) {
			return err
		}
		return nil
	}, nil))
}

// unlessTolerated drops the error that a handler gives when it has tolerated all errors.
func unlessTolerated(err error) error {
	if errors.Is(err, reporter.ErrInvalidSource) {
		return nil
	}
	return err
}

// loadImports returns the imports of file in their order, after it has removed repeated ones.
func (c *compiler) loadImports(file *descriptorpb.FileDescriptorProto) ([]*unit, error) {
	paths, public := file.Dependency, map[string]bool{}
	for _, i := range file.PublicDependency {
		if i < 0 || int(i) >= len(paths) {
			return nil, fmt.Errorf("the descriptor has no import %d that could be public", i)
		}
		public[paths[i]] = true
	}
	file.Dependency, file.PublicDependency, file.WeakDependency = nil, nil, nil
	var imports []*unit
	add := func(path string) error {
		u, err := c.load(path)
		if err != nil || slices.Contains(imports, u) {
			return err
		}
		if public[path] {
			file.PublicDependency = append(file.PublicDependency, int32(len(imports)))
		}
		file.Dependency, imports = append(file.Dependency, path), append(imports, u)
		return nil
	}
	for _, path := range paths {
		if err := add(path); err != nil {
			return nil, err
		}
	}
	// Kafka Connect and ksqlDB use Confluent's options without importing them.
	if _, err := c.files.FindDescriptorByName("confluent.Meta"); err != nil && file.GetName() == rootPath && usesMeta(file) {
		if err := add(metaPath); err != nil {
			return nil, err
		}
	}
	return imports, nil
}

// link resolves the names and interprets the options, in the descriptor of parsed.
func (c *compiler) link(parsed parser.Result, imports []*unit) (linker.File, error) {
	var files linker.Files
	for _, u := range imports {
		files = append(files, u.linked)
	}
	isText, path := parsed.AST() != nil, parsed.FileDescriptorProto().GetName()
	handler := reporter.NewHandler(nil)
	if isText {
		handler = c.tolerating(path, nil, "unknown extension")
	}
	linked, err := linker.Link(parsed, files, &c.symbols, handler)
	if err := unlessTolerated(err); err != nil {
		return nil, err
	}
	if isText { // in a descriptor, an uninterpreted option could hold any text
		defer setAsideUndefinedOptions(linked)()
	}
	c.fixOptions(linked)
	if _, err := options.InterpretOptions(linked, reporter.NewHandler(nil)); err != nil {
		return nil, err
	}
	if isText {
		allowAliases(linked.FileDescriptorProto())
	}
	// Kafka Connect names fields after columns, such as line_1 and line1, which have one default JSON name.
	handler = c.tolerating(path, []string{"custom JSON name"}, " JSON name of field ")
	if err := unlessTolerated(linked.ValidateOptions(handler, &c.symbols)); err != nil {
		return nil, err
	}
	linked.RemoveAST()
	return linked, nil
}

// register builds the descriptor of a linked file. That checks every name in it to be an identifier.
func (c *compiler) register(file *descriptorpb.FileDescriptorProto) (protoreflect.FileDescriptor, error) {
	// The values of custom options refer to the linker's descriptors. As bytes they do not.
	b, err := proto.MarshalOptions{Deterministic: true}.Marshal(file)
	if err != nil {
		return nil, err
	}
	file = new(descriptorpb.FileDescriptorProto)
	if err := (proto.UnmarshalOptions{Resolver: goFeatures()}).Unmarshal(b, file); err != nil {
		return nil, err
	}
	fillPlaceholders(file)
	descriptor, err := protodesc.NewFile(file, c.files)
	if err != nil {
		return nil, err
	}
	return descriptor, c.files.RegisterFile(descriptor)
}

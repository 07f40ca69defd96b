package protobuf

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
	"unicode"
	"unicode/utf8"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/descriptorpb"

	"kserver/schema/format"
)

// option is a name and the function that writes its value.
type option struct {
	name  string
	value func()
}

func optionName(o option) string { return o.name }

// options lists the options of a declaration in the scope in. Fields that no import defines have no name, and
// are left out.
func (p *printer) options(encoded proto.Message, in protoreflect.FullName) []option {
	if p.err != nil || !encoded.ProtoReflect().IsValid() {
		return nil
	}
	m := encoded.ProtoReflect().New()
	b, err := proto.Marshal(encoded)
	if err == nil {
		err = proto.UnmarshalOptions{Resolver: p.types, RecursionLimit: format.MaxDepth}.Unmarshal(b, m.Interface())
	}
	if err != nil {
		p.fail(fmt.Errorf("invalid options in %q: %s", in, libraryText(err)))
		return nil
	}
	return sorted(p, p.optionFields("", m, in), optionName)
}

func (p *printer) optionFields(prefix string, m protoreflect.Message, in protoreflect.FullName) (options []option) {
	for _, f := range setFields(m) {
		name, v := prefix+string(f.Name()), m.Get(f)
		if f.IsExtension() {
			name = prefix + "(" + p.extensionName(f, in) + ")"
		}
		switch {
		case name == "features":
			options = append(options, p.optionFields("features.", v.Message(), in)...)
		case name == "uninterpreted_option":
			for _, o := range m.Interface().(optionsMessage).GetUninterpretedOption() {
				options = append(options, p.undefinedOption(o))
			}
		case f.IsList():
			for _, item := range all(v.List()) {
				options = append(options, option{name, func() { p.value(f, item) }})
			}
		default:
			options = append(options, option{name, func() { p.value(f, v) }})
		}
	}
	return options
}

// undefinedOption repeats an option that nothing defines. Its parts are tokens of .proto text; see compiler.link.
func (p *printer) undefinedOption(o *descriptorpb.UninterpretedOption) option {
	var parts []string
	for _, part := range o.Name {
		if part.GetIsExtension() {
			parts = append(parts, "("+part.GetNamePart()+")")
		} else {
			parts = append(parts, part.GetNamePart())
		}
	}
	var value string
	switch {
	case o.IdentifierValue != nil:
		value = *o.IdentifierValue
	case o.PositiveIntValue != nil:
		value = strconv.FormatUint(*o.PositiveIntValue, 10)
	case o.NegativeIntValue != nil:
		value = strconv.FormatInt(*o.NegativeIntValue, 10)
	case o.DoubleValue != nil:
		value = float(*o.DoubleValue, 64)
		if _, err := strconv.Atoi(value); err == nil {
			value += ".0"
		}
	case o.AggregateValue != nil:
		value = "{ " + ForJava(*o.AggregateValue) + " }"
	default:
		value = quote(string(o.StringValue))
	}
	return option{strings.Join(parts, "."), func() { p.write(value) }}
}

// fieldOptions adds the two properties of a field that are written like options.
func (p *printer) fieldOptions(f protoreflect.FieldDescriptor) []option {
	options := p.options(f.Options(), f.Parent().FullName())
	if v := f.DefaultEnumValue(); v != nil {
		options = append(options, option{"default", func() { p.write(string(v.Name())) }})
	} else if f.HasDefault() {
		options = append(options, option{"default", func() { p.value(f, f.Default()) }})
	}
	if name := f.JSONName(); !f.IsExtension() && name != "" && name != defaultJSONName(f.Name()) {
		options = append(options, option{"json_name", func() { p.write(quote(name)) }})
	}
	return sorted(p, options, optionName)
}

func (p *printer) optionSection(d protoreflect.Descriptor) {
	p.optionStatements(section(p, p.options(d.Options(), d.FullName())))
}

func (p *printer) optionStatements(options []option) {
	for _, o := range options {
		p.write("option ", o.name, " = ")
		o.value()
		p.write(";\n")
	}
}

// optionList writes options in brackets.
func (p *printer) optionList(options []option) {
	write := func(o option) {
		p.write(o.name, " = ")
		o.value()
	}
	switch len(options) {
	case 0:
	case 1:
		p.write(" [")
		write(options[0])
		p.write("]")
	default:
		lines(p, " [", options, write, "]")
	}
}

// lines writes one item on each line, with commas between them.
func lines[T any](p *printer, open string, items []T, write func(T), end string) {
	p.write(open, "\n")
	p.depth++
	for i, item := range items {
		write(item)
		if i < len(items)-1 {
			p.write(",")
		}
		p.write("\n")
	}
	p.depth--
	p.write(end)
}

// value writes a single value of a field, in Protobuf's text format.
func (p *printer) value(f protoreflect.FieldDescriptor, v protoreflect.Value) {
	switch x := v.Interface().(type) {
	case protoreflect.Message:
		lines(p, "{", setFields(x), func(f protoreflect.FieldDescriptor) { p.member(f, x.Get(f)) }, "}")
	case protoreflect.EnumNumber:
		if named := f.Enum().Values().ByNumber(x); named != nil {
			p.write(string(named.Name()))
		} else {
			p.write(number(x))
		}
	case string:
		p.write(quote(x))
	case []byte:
		p.write(quote(string(x)))
	case float32:
		p.write(float(float64(x), 32))
	case float64:
		p.write(float(x, 64))
	default:
		p.write(v.String())
	}
}

// member writes a field of a message value.
func (p *printer) member(f protoreflect.FieldDescriptor, v protoreflect.Value) {
	p.write(f.TextName(), ": ")
	switch {
	case f.IsList():
		lines(p, "[", all(v.List()), func(item protoreflect.Value) { p.value(f, item) }, "]")
	case f.IsMap():
		var keys []protoreflect.MapKey
		for key := range v.Map().Range {
			keys = append(keys, key)
		}
		slices.SortFunc(keys, func(a, b protoreflect.MapKey) int { return cmp.Compare(a.String(), b.String()) })
		lines(p, "[", keys, func(key protoreflect.MapKey) {
			entry := [...]protoreflect.Value{key.Value(), v.Map().Get(key)}
			lines(p, "{", all(f.Message().Fields()), func(f protoreflect.FieldDescriptor) { p.member(f, entry[f.Number()-1]) }, "}")
		}, "]")
	default:
		p.value(f, v)
	}
}

// setFields returns the fields that are set in m, ordered by number.
func setFields(m protoreflect.Message) (fields []protoreflect.FieldDescriptor) {
	for f := range m.Range {
		fields = append(fields, f)
	}
	slices.SortFunc(fields, func(a, b protoreflect.FieldDescriptor) int { return cmp.Compare(a.Number(), b.Number()) })
	return fields
}

func float(x float64, bits int) string {
	switch {
	case math.IsNaN(x):
		return "nan"
	case math.IsInf(x, 1):
		return "inf"
	case math.IsInf(x, -1):
		return "-inf"
	case x == 0 && math.Signbit(x):
		return "-0.0" // as an integer it would lose its sign
	case math.Abs(x) >= 1 && math.Abs(x) < 1e15:
		return strconv.FormatFloat(x, 'f', -1, bits)
	}
	return ForJava(strconv.FormatFloat(x, 'g', -1, bits))
}

// quote returns a string literal for any bytes. It does not depend on the version of Unicode, so that a
// schema has the same text in every release.
func quote(s string) string {
	b := []byte{'"'}
	for s != "" {
		r, size := utf8.DecodeRuneInString(s)
		if i := strings.IndexRune("\"\\\n\r\t", r); i >= 0 {
			b = append(b, '\\', `"\nrt`[i])
		} else if r == utf8.RuneError || unicode.IsControl(r) {
			for _, c := range []byte(s[:size]) {
				b = fmt.Appendf(b, `\%03o`, c)
			}
		} else {
			b = append(b, s[:size]...)
		}
		s = s[size:]
	}
	return string(append(b, '"'))
}

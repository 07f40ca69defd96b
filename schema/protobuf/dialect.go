package protobuf

import (
	"errors"
	"iter"
	"math"
	"strings"

	"github.com/bufbuild/protocompile/ast"
	"github.com/bufbuild/protocompile/linker"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/descriptorpb"

	"kserver/internal/lazy"
)

// Confluent's Java programs and Karapace print and read .proto text with code that derives from Square's Wire. This
// file translates between their dialect and that of protoc.

func isDigit(c byte) bool { return '0' <= c && c <= '9' }

// inWord reports whether Wire takes c for a part of a name or a number.
func inWord(c byte) bool {
	return isDigit(c) || 'a' <= c && c <= 'z' || 'A' <= c && c <= 'Z' || c == '_' || c == '-' || c == '.'
}

// words splits text into comments, strings, words and single bytes.
func words(text string) iter.Seq[string] {
	return func(yield func(string) bool) {
		for rest := text; rest != ""; {
			token, _ := nextToken(rest)
			for inWord(token[0]) && len(token) < len(rest) && inWord(rest[len(token)]) {
				token = rest[:len(token)+1]
			}
			if rest = rest[len(token):]; !yield(token) {
				return
			}
		}
	}
}

// numberWord matches a number, a sign, or a number up to the plus sign of its exponent.
var numberWord = lazy.Regexp(`^-?((\d+\.?\d*|\.\d+)([eE]-?\d*)?[fF]?|0[xX][\da-fA-F]+|(?i:inf|infinity|nan))?$`)

// ForJava returns text with its numbers spelled so that Wire reads them: without a plus sign in an exponent, and without
// a space after a minus sign. Nothing else changes. Earlier releases have stored both spellings.
func ForJava(text string) string {
	if !strings.Contains(text, "+") && !strings.Contains(text, "- ") {
		return text
	}
	var out strings.Builder
	previous := ""
	for word := range words(text) {
		inExponent := word == "+" && strings.HasSuffix(strings.ToLower(previous), "e") && numberWord().MatchString(previous)
		if !inExponent && (word != " " || previous != "-") {
			out.WriteString(word)
		}
		previous = word
	}
	return out.String()
}

// fixSyntax rewrites what only Wire parses in a text without comments. flawed means that it has found Karapace's
// statement with both reserved numbers and names.
func fixSyntax(text string) (_ []byte, flawed bool) {
	var out []byte
	previous, comma, inReservedNumbers := "", 0, false
	for word := range words(text) {
		fixed := word
		switch c := word[0]; {
		case c == '"' || c == '\'':
			if inReservedNumbers && previous == "," {
				out, flawed = append(out[:comma], "; reserved "...), true
			}
			inReservedNumbers = false
		case c == ',':
			comma = len(out)
		case c == ';':
			inReservedNumbers = false
		case isDigit(c) && previous == "reserved":
			inReservedNumbers = true
		case word == "-Infinity":
			fixed = "-inf"
		case inWord(c) && (previous == "package" || !numberWord().MatchString(word)):
			fixed = escape(word)
		}
		if out = append(out, fixed...); word[0] > ' ' {
			previous = word
		}
	}
	return out, flawed
}

// fixOptions rewrites the values of options that are printed in Java's or Karapace's way, and those that name an escaped
// enum value. It is called between linking and interpreting the options.
func (c *compiler) fixOptions(file linker.Result) {
	resolver := linker.ResolverFromFile(file)
	find := func(in protoreflect.MessageDescriptor, name string, isExtension bool) (f protoreflect.FieldDescriptor) {
		if isExtension {
			d, _ := resolver.FindDescriptorByName(protoreflect.FullName(strings.TrimPrefix(name, ".")))
			f, _ = d.(protoreflect.FieldDescriptor)
		} else if in != nil {
			f = in.Fields().ByName(protoreflect.Name(name))
		}
		return f
	}
	var fix func(v ast.ValueNode, f protoreflect.FieldDescriptor) ast.ValueNode
	fix = func(v ast.ValueNode, f protoreflect.FieldDescriptor) ast.ValueNode {
		if f == nil {
			return v
		}
		switch v := v.(type) {
		case *ast.ArrayLiteralNode:
			for i := range v.Elements {
				v.Elements[i] = fix(v.Elements[i], f)
			}
		case *ast.MessageLiteralNode:
			for _, member := range v.Elements {
				name := string(member.Name.Name.AsIdentifier())
				if member.Name.IsExtension() {
					name = file.ResolveMessageLiteralExtensionName(member.Name.Name)
				}
				member.Val = fix(member.Val, find(f.Message(), name, member.Name.IsExtension()))
			}
		}
		return c.fixScalar(v, f)
	}
	for name, element := range elements(file.FileDescriptorProto()) {
		var enum protoreflect.EnumDescriptor // of a field that may have a default
		if field, ok := element.(*descriptorpb.FieldDescriptorProto); ok && len(c.escapedValues) > 0 {
			if enum = find(nil, string(name), true).Enum(); enum != nil && field.DefaultValue != nil {
				field.DefaultValue = new(c.escapedValues.name(enum, *field.DefaultValue))
			}
		}
		for _, o := range uninterpretedOf(element) {
			node, isText := file.OptionNode(o).(*ast.OptionNode)
			if !isText {
				continue
			}
			var f protoreflect.FieldDescriptor
			in := optionsField(element).Message()
			for _, part := range o.Name {
				if f = find(in, part.GetNamePart(), part.GetIsExtension()); f == nil {
					break
				}
				in = f.Message()
			}
			switch n, isNumber := node.Val.(*ast.UintLiteralNode); {
			case enum != nil && o.Name[0].GetNamePart() == "default" && o.IdentifierValue != nil:
				node.Val = ast.NewIdentNode(c.escapedValues.name(enum, *o.IdentifierValue), node.Val.Start())
			case isNumber && f != nil && f.Name() == "optimize_for" && !f.IsExtension() && n.Val >= 1 && n.Val <= 3:
				node.Val = ast.NewIdentNode(descriptorpb.FileOptions_OptimizeMode(n.Val).String(), n.Start())
				c.noteFlaw(file.Path(), errors.New("option optimize_for: expecting enum name, got integer"))
			default:
				node.Val = fix(node.Val, f)
			}
		}
	}
}

// fixScalar translates a value of f as Java prints it. Java has no unsigned numbers.
func (c *compiler) fixScalar(node ast.ValueNode, f protoreflect.FieldDescriptor) ast.ValueNode {
	switch v := node.Value().(type) {
	case int64:
		switch kind := f.Kind(); {
		case (kind == protoreflect.Uint32Kind || kind == protoreflect.Fixed32Kind) && v >= math.MinInt32:
			return ast.NewUintLiteralNode(uint64(uint32(v)), node.Start())
		case kind == protoreflect.Uint64Kind || kind == protoreflect.Fixed64Kind:
			return ast.NewUintLiteralNode(uint64(v), node.Start())
		}
	case ast.Identifier:
		switch {
		case f.Enum() != nil:
			return ast.NewIdentNode(c.escapedValues.name(f.Enum(), string(v)), node.Start())
		case v == "Infinity" || v == "NaN":
			return ast.NewIdentNode(strings.ToLower(string(v[:3])), node.Start())
		}
	}
	return node
}

// allowAliases sets the option that Karapace drops from an enum in which two values have one number.
func allowAliases(file *descriptorpb.FileDescriptorProto) {
	for s := range scopes(file) {
		for _, enum := range s.enums {
			numbers := map[int32]bool{}
			for _, v := range enum.Value {
				numbers[v.GetNumber()] = true
			}
			if len(numbers) < len(enum.Value) {
				if enum.Options == nil {
					enum.Options = new(descriptorpb.EnumOptions)
				}
				enum.Options.AllowAlias = new(true)
			}
		}
	}
}

package protobuf

import (
	"fmt"
	"strings"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/descriptorpb"

	"kserver/schema/format"
)

// The libraries cannot be interrupted, and some of their steps are not linear. So their work is estimated
// before they start.
const (
	// maxNameBytes limits a full name. Each declaration has a copy of the names around it.
	maxNameBytes = 1024
	// maxOptionNameParts limits the nesting that an option gets from its name, as in (a).b.c.
	maxOptionNameParts = 32
	// maxElements limits the declarations and options in a schema with its imports.
	maxElements = 200_000
	// maxExpandedBytes limits the full names and the options of all declarations. They can be much longer than the
	// text, in which declarations share the names around them, and extension ranges share their options.
	maxExpandedBytes = 16 << 20
	// elementBytes is the memory of a compiled declaration or option, apart from that.
	elementBytes = 600
	// maxWork is in steps of a linear search, which take a few nanoseconds.
	maxWork = 1e9
	// fileSearchCost is the work to search a name in one file.
	fileSearchCost = 200
	// rangeSearchCost is the work to compare an extension with one extension range. The linker allocates for that.
	rangeSearchCost = 100
	// longLineBytes is the length from which a line is broken. Errors then have other line numbers.
	longLineBytes = 4096
)

// budget counts what a schema and its imports have used.
type budget struct {
	elements int
	expanded int // bytes
	work     float64
	// optionParts counts the names and values in options. Each is searched in a list of fields or enum values,
	// and longestList is the longest of those.
	optionParts, longestList int
	// Each of the extensions is searched in the extension ranges of a message, which may be in another file.
	// mostRanges is the largest number of those.
	extensions, mostRanges int
}

func tooComplex(why string, args ...any) error {
	return fmt.Errorf("%w: %s", format.ErrTooComplex, fmt.Sprintf(why, args...))
}

// chargeFile accounts for the declarations of a file.
func (b *budget) chargeFile(file *descriptorpb.FileDescriptorProto) error {
	for name, element := range elements(file) {
		if len(name) > maxNameBytes {
			return tooComplex("the full name %.60q... has more than %d bytes", name, maxNameBytes)
		}
		options := uninterpretedOf(element)
		b.elements += 1 + len(options)
		b.expanded += len(name)
		b.chargePairs(10, len(options))
		for _, o := range options {
			if len(o.Name) > maxOptionNameParts {
				return tooComplex("the name of an option has more than %d parts", maxOptionNameParts)
			}
			tokens := strings.Count(o.GetAggregateValue(), " ")
			// A message takes some kilobytes, and all fields of its type are visited several times. A name such as (a).b
			// implies one, too.
			messages := messagesIn(o)
			b.elements += tokens/4 + 3*messages + 2*max(len(o.Name)-1, 0)
			b.optionParts += len(o.Name) + tokens + 15*messages
			// The linker qualifies the names of extensions.
			b.expanded += proto.Size(o) + len(name)*(len(o.Name)+strings.Count(o.GetAggregateValue(), "["))
		}
		switch e := element.(type) {
		case *descriptorpb.DescriptorProto:
			members := len(e.Field) + len(e.ExtensionRange)
			b.longestList = max(b.longestList, members)
			b.mostRanges = max(b.mostRanges, len(e.ExtensionRange))
			// Each map and each oneof is compared with all fields.
			b.work += float64(members) * float64(20*len(e.NestedType)+8*len(e.OneofDecl)+len(e.ExtensionRange)+len(e.ReservedRange))
			b.chargePairs(10, len(e.ReservedName))
		case *descriptorpb.EnumDescriptorProto:
			b.longestList = max(b.longestList, len(e.Value))
			b.chargePairs(10, len(e.ReservedName))
		case *descriptorpb.DescriptorProto_ExtensionRange:
			b.chargePairs(200, len(options)) // the linker looks for the position of each declaration
		case *descriptorpb.FieldDescriptorProto:
			b.expanded += len(e.GetExtendee())
			if e.Extendee != nil {
				b.extensions++
			}
			if e.Extendee != nil || e.DefaultValue != nil {
				b.optionParts++
			}
		}
		if b.elements > maxElements {
			return tooComplex("with its imports, it has more than %d declarations and options", maxElements)
		}
		if b.expanded > maxExpandedBytes {
			return tooComplex("with its imports, its full names and options have more than %d bytes", maxExpandedBytes)
		}
	}
	return b.checkWork()
}

// messagesIn returns an upper bound for the messages inside the value of an option.
func messagesIn(o uninterpreted) int {
	return strings.Count(o.GetAggregateValue(), "{") + strings.Count(o.GetAggregateValue(), "<")
}

// checkAggregates limits the message values of the uninterpreted options in a descriptor. prepare has not seen them,
// and their tokens need not have spaces between them. Compilers leave no such options.
func (b *budget) checkAggregates(element proto.Message) error {
	for _, o := range uninterpretedOf(element) {
		if messagesIn(o) > format.MaxDepth {
			return tooComplex("an uninterpreted option has more than %d messages", format.MaxDepth)
		}
		b.optionParts += len(o.GetAggregateValue()) / 2
	}
	return b.checkWork()
}

// chargePairs accounts for a list whose n items are compared with each other.
func (b *budget) chargePairs(weight float64, n int) { b.work += weight * float64(n) * float64(n) }

// chargeLinking accounts for the search of the names that a file uses. The linker searches a file once for
// each path of public imports that leads to it. The result is the searchCost of the file.
func (b *budget) chargeLinking(file *descriptorpb.FileDescriptorProto, imports []*unit) (searchCost float64, _ error) {
	step := 5 * float64(len(imports)) // to find an import in the list
	inside := float64(fileSearchCost)
	for _, u := range imports {
		inside += step + u.searchCost
	}
	searchCost = fileSearchCost + step
	for _, i := range file.PublicDependency {
		searchCost += step + imports[i].searchCost
	}
	names := 1
	for _, element := range elements(file) {
		for _, o := range uninterpretedOf(element) {
			names += len(o.Name) + strings.Count(o.GetAggregateValue(), "[")
		}
		switch e := element.(type) {
		case *descriptorpb.FieldDescriptorProto:
			if e.TypeName != nil || e.Extendee != nil {
				names++
			}
		case *descriptorpb.MethodDescriptorProto:
			names += 2
		}
	}
	scopes := 2 + strings.Count(file.GetPackage(), ".")
	b.work += float64(names) * float64(scopes) * inside
	return searchCost, b.checkWork()
}

func (b *budget) checkWork() error {
	searches := float64(b.optionParts)*float64(b.longestList) + rangeSearchCost*float64(b.extensions)*float64(b.mostRanges)
	if b.work+searches > maxWork {
		return tooComplex("it would take too long to compile it; use smaller messages, or fewer imports, options or extensions")
	}
	return nil
}

// prepare refuses .proto text whose brackets are nested too deeply. It blanks the comments and breaks very long
// lines, because the library scans a line from its start for each comment, import and reserved name in it, and
// for each warning that refers to it.
func prepare(text string) ([]byte, error) {
	out := make([]byte, 0, len(text))
	depth, lineStart := 0, 0
	for text != "" {
		token, isComment := nextToken(text)
		text = text[len(token):]
		for _, c := range []byte(token) {
			if c == '\n' {
				lineStart = len(out)
			} else if isComment {
				c = ' '
			}
			out = append(out, c)
		}
		switch token {
		case "{", "[", "<":
			if depth++; depth > format.MaxDepth {
				return nil, tooComplex("it is nested more than %d levels deep", format.MaxDepth)
			}
		case "}", "]", ">":
			depth = max(depth-1, 0)
		}
		if len(out)-lineStart > longLineBytes && (isComment || token[0] <= ' ' || strings.Contains(";,{}", token)) {
			out, lineStart = append(out, '\n'), len(out)
		}
	}
	return out, nil
}

// nextToken returns the comment or the string at the start of text, or else its first byte.
func nextToken(text string) (token string, isComment bool) {
	switch {
	case strings.HasPrefix(text, "//"):
		token, _, _ = strings.Cut(text, "\n")
		return token, true
	case strings.HasPrefix(text, "/*"):
		if content, _, closed := strings.Cut(text[2:], "*/"); closed {
			return text[:len(content)+4], true
		}
		return text, false // the parser reports it
	case text[0] == '"' || text[0] == '\'':
		for i := 1; i < len(text); i++ {
			switch text[i] {
			case '\\':
				i++
			case text[0]:
				return text[:i+1], false
			}
		}
		return text, false
	}
	return text[:1], false
}

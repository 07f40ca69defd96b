package protocol

import (
	"errors"
	"fmt"
	"reflect"
	"strings"
	"sync"
	"unicode/utf8"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// ErrLongString says that a response has a string that is too long for the 16-bit length of its version.
var ErrLongString = errors.New("protocol: string too long for this version")

// AppendResponse appends the header and body of resp, in resp's version.
//
// kmsg writes only the lower 16 bits of a non-flexible string's length, so a longer string would
// corrupt the rest of the response. Error messages longer than MaxStringBytes, which quote a long
// name, are therefore truncated in resp. Other strings are never changed, because a truncated name
// would refer to something else.
//
// Errors: ErrLongString, with dst unchanged.
func AppendResponse(dst []byte, correlationID int32, resp kmsg.Response) ([]byte, error) {
	out := AppendResponseHeader(dst, resp.Key(), resp.GetVersion(), correlationID)
	header := len(out)
	if out = resp.AppendTo(out); len(out)-header <= MaxStringBytes {
		return out, nil
	}
	var found longStrings
	found.visit(reflect.ValueOf(resp), "")
	switch {
	case found.field != "" && !resp.IsFlexible():
		return dst, fmt.Errorf("%w: %s of %s version %d", ErrLongString, found.field, APIName(resp.Key()), resp.GetVersion())
	case found.shortened:
		out = resp.AppendTo(out[:header])
	}
	return out, nil
}

// shorten truncates a message to at most MaxStringBytes, at a character boundary, and ends it with "...".
func shorten(message string) string {
	const mark = "..."
	if len(message) <= MaxStringBytes {
		return message
	}
	end := MaxStringBytes - len(mark)
	for i := 1; i < utf8.UTFMax && !utf8.RuneStart(message[end]); i++ {
		end--
	}
	return message[:end] + mark
}

// longStrings finds the strings of a response that are longer than MaxStringBytes.
type longStrings struct {
	shortened bool   // an error message was truncated
	field     string // name of an overlong field that is not an error message, "" for none
}

// visit searches v for overlong strings. field is the name of the struct field that holds v.
func (l *longStrings) visit(v reflect.Value, field string) {
	switch s := reflect.Indirect(v); s.Kind() {
	case reflect.Struct:
		for _, f := range stringFields(s.Type()) {
			l.visit(s.Field(f.Index[0]), f.Name)
		}
	case reflect.Slice:
		for i := range s.Len() {
			l.visit(s.Index(i), field)
		}
	case reflect.String:
		switch {
		case s.Len() <= MaxStringBytes:
		case !strings.HasSuffix(field, "Message") && field != "StatusDetail":
			l.field = field
		case v.Kind() == reflect.Pointer: // the string that it points to may be shared
			v.Set(reflect.ValueOf(new(shorten(s.String()))))
			l.shortened = true
		default:
			v.SetString(shorten(s.String()))
			l.shortened = true
		}
	}
}

// stringFieldsByType caches the results of stringFields.
var stringFieldsByType sync.Map

// stringFields lists the fields of a structure that can hold strings. Skipping the others makes the
// search cheap: most of a large response is partitions, which have none.
func stringFields(t reflect.Type) []reflect.StructField {
	if cached, ok := stringFieldsByType.Load(t); ok {
		return cached.([]reflect.StructField)
	}
	var fields []reflect.StructField
	for f := range t.Fields() {
		elem := f.Type
		for elem.Kind() == reflect.Pointer || elem.Kind() == reflect.Slice {
			elem = elem.Elem()
		}
		if f.IsExported() && (elem.Kind() == reflect.String || elem.Kind() == reflect.Struct && len(stringFields(elem)) > 0) {
			fields = append(fields, f)
		}
	}
	stringFieldsByType.Store(t, fields)
	return fields
}

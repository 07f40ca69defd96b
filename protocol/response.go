package protocol

import (
	"cmp"
	"errors"
	"fmt"
	"reflect"
	"strings"
	"unicode/utf8"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// ErrLongString says that a message has a string of more than MaxStringBytes, which neither kmsg nor Kafka can write or read.
var ErrLongString = errors.New("protocol: string too long")

// AppendResponse appends the header and body of resp, in resp's version.
//
// Error messages longer than MaxStringBytes, which quote a long name, are truncated in resp. Other strings are never changed,
// because a truncated name would refer to something else.
//
// Errors: ErrLongString, with dst unchanged.
func AppendResponse(dst []byte, correlationID int32, resp kmsg.Response) ([]byte, error) {
	header := AppendResponseHeader(dst, resp.Key(), resp.GetVersion(), correlationID)
	if out := resp.AppendTo(header); out != nil {
		return out, nil
	}
	field := shortenMessages(reflect.ValueOf(resp), "")
	if out := resp.AppendTo(header); out != nil {
		return out, nil
	}
	return dst, fmt.Errorf("%w: %s of %s version %d", ErrLongString, field, APIName(resp.Key()), resp.GetVersion())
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

// shortenMessages truncates the overlong error messages in v, the value of the named field. It returns the name of a field
// with another overlong string, or "".
func shortenMessages(v reflect.Value, field string) (overlong string) {
	switch s := reflect.Indirect(v); s.Kind() {
	case reflect.Struct:
		for f, value := range s.Fields() {
			overlong = cmp.Or(overlong, shortenMessages(value, f.Name))
		}
	case reflect.Slice:
		for i := 0; i < s.Len() && s.Type().Elem().Kind() != reflect.Uint8; i++ {
			overlong = cmp.Or(overlong, shortenMessages(s.Index(i), field))
		}
	case reflect.String:
		switch {
		case s.Len() <= MaxStringBytes:
		case !strings.HasSuffix(field, "Message") && field != "StatusDetail":
			return field
		case v.Kind() == reflect.Pointer: // the string that it points to may be shared
			v.Set(reflect.ValueOf(new(shorten(s.String()))))
		default:
			v.SetString(shorten(s.String()))
		}
	}
	return overlong
}

package protocol

import (
	"bytes"
	"errors"
	"reflect"
	"testing"
	"time"
)

func TestPrincipal(t *testing.T) {
	p := Principal{Type: "User", Name: "ann", TokenAuthenticated: true}
	b := p.Append(nil)
	if want := []byte{0, 0, 5, 'U', 's', 'e', 'r', 4, 'a', 'n', 'n', 1, 0}; !bytes.Equal(b, want) {
		t.Errorf("% x, want % x", b, want)
	}
	if got, err := ParsePrincipal(b); got != p || err != nil {
		t.Errorf("%v, %v", got, err)
	}
	newer := bytes.Clone(b)
	newer[1] = 1
	for _, bad := range [][]byte{nil, b[:5], newer} {
		if got, err := ParsePrincipal(bad); !errors.Is(err, ErrMalformed) {
			t.Errorf("% x: %v, %v", bad, got, err)
		}
	}
	if s := Anonymous.String(); s != "User:ANONYMOUS" {
		t.Error(s)
	}
}

// TestSenderWithGroups: a controller that knows no groups must refuse the request, and not ignore them.
func TestSenderWithGroups(t *testing.T) {
	ann := Principal{Type: UserType, Name: "ann"}
	if b := (&Sender{Principal: ann}).Append(nil); !bytes.Equal(b, ann.Append(nil)) {
		t.Errorf("without groups: %x", b)
	}
	want := Sender{ann, []string{"shop", "a,b"}, time.UnixMilli(1e12)}
	b := want.Append(nil)
	if got, err := ParseSender(b); err != nil || !reflect.DeepEqual(got, want) {
		t.Errorf("got %+v, %v", got, err)
	}
	if p, err := ParsePrincipal(b); !errors.Is(err, ErrMalformed) {
		t.Errorf("it reads as the principal %v", p)
	}
	for n := range b {
		if got, err := ParseSender(b[:n]); !errors.Is(err, ErrMalformed) {
			t.Errorf("the first %d bytes: %+v, %v", n, got, err)
		}
	}
}

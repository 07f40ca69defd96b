package protocol

import (
	"encoding/binary"
	"errors"
	"math/rand/v2"
	"reflect"
	"slices"
	"testing"
)

// Each shape takes exactly what kmsg encodes.
func TestForeignShapes(t *testing.T) {
	rnd := rand.New(rand.NewPCG(5, 6))
	for _, api := range ForeignAPIs() {
		for version := api.Min; version <= api.Max; version++ {
			for range 20 {
				resp := NewRequest(api.Key, api.Max).ResponseKind()
				resp.SetVersion(version)
				fill(reflect.ValueOf(resp).Elem(), rnd)
				var header []byte
				if resp.IsFlexible() && api.Key != KeyApiVersions {
					header = []byte{0}
				}
				body := resp.AppendTo(header)
				if err := CheckForeign(api.Key, version, body); err != nil {
					t.Fatal(err)
				}
				if CheckForeign(api.Key, version, body[:len(body)-1]) == nil {
					t.Fatalf("%s version %d: a byte less is accepted", APIName(api.Key), version)
				}
			}
		}
	}
}

func TestCostlyForeignResponses(t *testing.T) {
	const listGroups, groups = 16, 1 << 20
	// kmsg would allocate about twenty times the size of this response.
	many := slices.Concat(make([]byte, 6), binary.BigEndian.AppendUint32(nil, groups), make([]byte, 4*groups))
	for what, err := range map[string]error{
		"a million empty groups":       CheckForeign(listGroups, 1, many),
		"billions of tags in a header": CheckForeign(listGroups, 3, []byte{0xff, 0xff, 0xff, 0xff, 0x0f, 0, 0, 0, 0, 0, 0, 1, 0}),
		"a response to Produce":        CheckForeign(0, 3, make([]byte, 8)),
	} {
		if !errors.Is(err, ErrMalformed) {
			t.Errorf("%s: %v", what, err)
		}
	}
}

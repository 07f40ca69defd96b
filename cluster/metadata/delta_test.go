package metadata

import (
	"fmt"
	"runtime"
	"testing"
)

// TestLargeBatchIsLinear checks that applying a batch copies the image once and not for each record, and that the
// images handed out before stay as they are.
func TestLargeBatchIsLinear(t *testing.T) {
	const n, bytesPerRecord = 3000, 3000
	for kind, record := range map[string]func(name string) Record{
		"settings of many resources": func(name string) Record {
			return &ConfigRecord{Resource: ConfigResource{ResourceGroup, name}, Name: "k", Value: &name}
		},
		"settings of one resource": func(name string) Record {
			return &ConfigRecord{Resource: ConfigResource{Type: ResourceBroker}, Name: name, Value: &name}
		},
		"credentials": func(name string) Record { return &UserScramCredentialRecord{ScramCredential{User: name}} },
		"tokens":      func(name string) Record { return &DelegationTokenRecord{DelegationToken{ID: name}} },
	} {
		var records []Record
		for i := range n {
			records = append(records, record(fmt.Sprint(i)))
		}
		d := NewDelta(NewImage(""))
		if err := d.ApplyAll(records[:10]); err != nil {
			t.Fatal(err)
		}
		early := d.Image()
		d.Continue()
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		if err := d.ApplyAll(records[10:]); err != nil {
			t.Fatal(err)
		}
		runtime.ReadMemStats(&after)
		if each := (after.TotalAlloc - before.TotalAlloc) / n; each > bytesPerRecord {
			t.Errorf("%s: %d bytes allocated for each record", kind, each)
		}
		if added := len(Difference(early, d.Image())); added != n-10 {
			t.Errorf("%s: the images differ by %d records, want %d", kind, added, n-10)
		}
	}
}

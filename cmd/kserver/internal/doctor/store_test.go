package doctor

import (
	"cmp"
	"context"
	"fmt"
	"path/filepath"
	"strings"
	"testing"

	"kserver/cluster/tier/bucket"
	"kserver/engine/objstore"
	"kserver/engine/objstore/objstoretest"
)

func TestStoreSettings(t *testing.T) {
	dir := t.TempDir()
	for url, want := range map[string]string{
		"":                                      "[]",
		"file://" + dir:                         "[{ok object store",
		"file://" + filepath.Join(dir, "other"): "[{problem object store get owner: the bucket does not exist",
	} {
		findings := examine(t, "log.dirs", t.TempDir(), "listeners", "PLAINTEXT://127.0.0.1:0", "remote.log.storage.url", url)
		if got := fmt.Sprint(find(findings, storeCheck)); !strings.HasPrefix(got, want) {
			t.Errorf("%q: %s", url, got)
		}
	}
}

func TestStore(t *testing.T) {
	for _, test := range []struct {
		owner, cluster string
		outage         error
		ignores        bool
		level          Level
		text           string
	}{
		{level: OK, text: "none yet"},
		{cluster: "A", level: Warning, text: "mount the store"},
		{owner: "A@17", cluster: "A", level: OK, text: "cluster A,"},
		{owner: "A", level: Warning, text: "unless this node joins"},
		{owner: "A@17", cluster: "B", level: Problem, text: "a prefix of its own"},
		{ignores: true, level: Problem, text: "ignored If-None-Match"},
		{outage: objstore.ErrDenied, level: Problem, text: "check the credentials"},
		{outage: context.DeadlineExceeded, level: Problem, text: "did not respond in time"},
	} {
		store := objstoretest.New(nil)
		if test.owner != "" {
			if _, err := bucket.WriteOwner(t.Context(), store, bucket.Owner{Cluster: test.owner, Generation: 1}, ""); err != nil {
				t.Fatal(err)
			}
		}
		store.SetOutage(test.outage)
		store.IgnoreConditions(test.ignores)
		findings := examineStore(t.Context(), store, test.cluster)
		if last := findings[len(findings)-1]; last.Level != test.level || !strings.Contains(last.Result+last.Advice, test.text) {
			t.Errorf("%+v: %+v", test, last)
		}
		if left := cmp.Or(store.Keys("probes/")...); left != "" {
			t.Errorf("%+v: %s is left", test, left)
		}
	}
}

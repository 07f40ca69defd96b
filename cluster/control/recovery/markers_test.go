package recovery

import (
	"errors"
	"syscall"
	"testing"

	"kserver/engine/vfs"
)

func TestCheck(t *testing.T) {
	for name, c := range map[string]struct {
		written, want   Marker // in /b
		failing         string
		offline, broker bool
		err             error
	}{
		"no marker":                  {},
		"fenced":                     {written: Fenced, want: Fenced},
		"rejoin":                     {written: Rejoin, want: Rejoin},
		"second cluster":             {written: SecondCluster, want: SecondCluster},
		"second cluster on a broker": {written: SecondCluster, broker: true},
		"hidden fence":               {written: Fenced, failing: "/b/kserver-fenced", err: syscall.EIO},
		"hidden rejoin":              {written: Rejoin, failing: "/b/kserver-rejoin", err: syscall.EIO},
		"failed disk":                {failing: "/a/*", offline: true},
		"failed disk and a marker":   {written: Fenced, failing: "/a/*", want: Fenced},
	} {
		m := Markers{FS: vfs.NewMem(), Dirs: []string{"/a", "/b"}, Controller: !c.broker}
		err := m.FS.MkdirAll("/b")
		if c.written != "" {
			err = errors.Join(err, m.Write(c.written, "/b", "why"))
		}
		if err != nil {
			t.Fatal(err)
		}
		if c.failing != "" {
			m.FS = vfs.NewFault(m.FS, vfs.Rule{Glob: c.failing, Err: syscall.EIO})
		}
		if c.offline {
			m.Offline = m.Dirs[:1]
		}
		var want Mark
		if c.want != "" {
			want = Mark{c.want, "/b", "why"}
		}
		if got, err := m.Check(); got != want || !errors.Is(err, c.err) {
			t.Errorf("%s: got %v, %v; want %v, %v", name, got, err, want, c.err)
		}
	}
}

func TestEmptyMarkerCounts(t *testing.T) {
	m := Markers{FS: vfs.NewMem(), Dirs: []string{"/a"}}
	if err := errors.Join(m.FS.MkdirAll("/a"), m.Write(Fenced, "/a", "")); err != nil {
		t.Fatal(err)
	}
	if got, err := m.Check(); got.Marker != Fenced || got.Reason == "" || err != nil {
		t.Errorf("got %v, %v; want Fenced with a reason", got, err)
	}
}

package adopt

import (
	"path/filepath"
	"testing"

	"kserver/engine/vfs"
)

// Kafka keeps only meta.properties and the metadata log in a separate metadata.log.dir.
func TestSeparateMetadataDir(t *testing.T) {
	fsys := goldenFS(t)
	identity, err := vfs.ReadFile(fsys, filepath.Join(goldenDir, "meta.properties"), 1<<10)
	must(t, err)
	must(t, fsys.MkdirAll("/meta"))
	must(t, vfs.WriteFile(fsys, "/meta/meta.properties", identity))
	must(t, fsys.Rename(filepath.Join(goldenDir, metadataDir), filepath.Join("/meta", metadataDir)))
	for _, direction := range []func(Options) (*Plan, error){Adopt, GiveBack} {
		p, err := direction(Options{FS: fsys, Dirs: []string{goldenDir, "/meta"}})
		must(t, err)
		if !p.Done || p.Dirs[0].MetadataOnly || !p.Dirs[1].MetadataOnly {
			t.Fatalf("%s: %+v, %+v", p.Action, p.Dirs, p.Findings)
		}
	}
}

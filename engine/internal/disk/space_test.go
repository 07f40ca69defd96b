package disk

import (
	"testing"

	"kserver/engine/vfs"
)

// sizedFS has the free space that a test sets.
type sizedFS struct {
	vfs.FS
	free int64
}

func (s *sizedFS) FreeBytes(string) (free, total int64, err error) { return s.free, 1 << 40, nil }

func (s *sizedFS) Allocate(path string, size int64) error {
	return vfs.WriteFile(s, path, make([]byte, size))
}

func sizedDir(t *testing.T, free, reserve int64) (*testDir, *sizedFS) {
	fsys := &sizedFS{vfs.NewMem(), free}
	d := startDir(t, fsys, "/")
	d.reserve = reserve
	d.CheckSpace()
	return d, fsys
}

func TestEachClassLeavesItsPartOfTheReserve(t *testing.T) {
	for _, c := range []struct {
		free  int64
		bytes int
		first Class // that has room
	}{
		{1000, 750, ForRecords}, {999, 1, ForFollowers}, {750, 1, ForFollowers}, {749, 1, ForUpkeep}, {251, 1, ForUpkeep},
		{250, 1, ForMetadata}, {1000, 751, ForMetadata}, {0, 1, ForMetadata},
	} {
		d, _ := sizedDir(t, c.free, 1000)
		for class := range ForMetadata + 1 {
			if got := d.HasRoom(c.bytes, class); got != (class >= c.first) {
				t.Errorf("%+v: class %d has room: %v", c, class, got)
			}
		}
	}
}

func TestSpaceIsMeasuredAgain(t *testing.T) {
	for name, pass := range map[string]func(*testDir){
		"after some bytes": func(d *testDir) { d.Wrote(spaceCheckBytes) },
		"after some time":  func(d *testDir) { d.clock.Advance(SpaceCheckInterval); d.Step() },
	} {
		d, fsys := sizedDir(t, 1<<30, 1000)
		if fsys.free = 0; !d.HasRoom(1, ForRecords) {
			t.Errorf("%s: the space was measured before that", name)
		}
		if pass(d); d.HasRoom(1, ForRecords) || !d.Full() {
			t.Errorf("%s: the full disk was not noticed", name)
		}
		if fsys.free = 1 << 30; !d.HasRoom(1, ForRecords) || d.Full() {
			t.Errorf("%s: appends do not resume at once", name)
		}
	}
}

func TestBallastIsNotCreatedOnlyToBeDeleted(t *testing.T) {
	d, fsys := sizedDir(t, ballastFloor, ballastFloor/2)
	d.TendBallast(nil)
	if _, err := fsys.Stat("/" + BallastFile); !vfs.IsNotExist(err) {
		t.Errorf("the ballast: %v, want none", err)
	}
}

func TestBallastIsDeletedFirstOnAFullDisk(t *testing.T) {
	const reserve = 1 << 20
	d, fsys := sizedDir(t, 0, reserve)
	for i, want := range []struct {
		free              int64
		ballast, madeRoom bool
	}{
		{2 * reserve, true, false}, {ballastFloor, true, false}, {0, false, false}, {0, false, true}, {reserve, false, false},
		{2 * reserve, true, false}, {minFreeBytes, false, false}, {minFreeBytes, false, false},
	} {
		fsys.free = want.free
		madeRoom := false
		d.TendBallast(func() { madeRoom = true })
		if _, err := fsys.Stat("/" + BallastFile); (err == nil) != want.ballast || madeRoom != want.madeRoom {
			t.Errorf("step %d: the ballast: %v; made room: %v; want %+v", i, err, madeRoom, want)
		}
	}
}

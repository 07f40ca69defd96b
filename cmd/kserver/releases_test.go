//go:build e2e

package main

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"kserver/cluster/adopt/adopttest"
	"kserver/cluster/tier/bucket"
	"kserver/engine/objstore/filestore"
)

// Each release with tiered storage has two archives of a node's log directory and bucket, made by TestFreezeRelease: one
// after a clean stop, and one after a kill. cluster/format_test.go has the archives of all that a node stores on its disks.
var releaseEnds = []string{"stopped", "killed"}

// frozenValues are the committed values of the topics "orders" and "prices" in each archive.
const frozenValues = "plain\ncommitted\n"

func releaseArchive(version, end string) string {
	return filepath.Join("testdata", "release-"+version+"-"+end+".tar.gz")
}

// releasesWithBuckets returns the versions in release/releases.txt, from the first with tiered storage on.
func releasesWithBuckets(t *testing.T) (versions []string) {
	list, err := os.ReadFile("../../release/releases.txt")
	if err != nil {
		t.Fatal(err)
	}
	_, later, _ := strings.Cut(string(list), " 0.2.0\n")
	for line := range strings.Lines(later) {
		versions = append(versions, strings.Fields(line)[1])
	}
	if len(versions) == 0 {
		t.Fatal("no releases are listed")
	}
	return versions
}

// TestStoredByReleases continues on the disk and the bucket of each release, and restores a new cluster from the bucket alone.
func TestStoredByReleases(t *testing.T) {
	t.Parallel()
	for _, version := range releasesWithBuckets(t) {
		for _, end := range releaseEnds {
			t.Run(version+"/"+end+"/continued", func(t *testing.T) {
				t.Parallel()
				u, dir := thaw(t, releaseArchive(version, end))
				node := releaseProcess(t, "", dir)
				u.start([]*process{node})
				u.abortOpenTransaction(node)
				u.checkFrozen()
				u.checkFrozenLink()
			})
			t.Run(version+"/"+end+"/restored", func(t *testing.T) {
				t.Parallel()
				u, _ := thaw(t, releaseArchive(version, end))
				u.startOne()
				_, warnings := u.run(exitOK, words("restore cluster --accept-empty")...)
				tookNoPoints := version == "0.3.0" || version == "0.4.0"
				if strings.Contains(warnings, "no recovery point") != tookNoPoints {
					t.Errorf("the restore warns: %q", warnings)
				}
				u.checkFrozen()
			})
		}
	}
}

// thaw unpacks an archive, and returns the user of its bucket, and its log directory.
func thaw(t *testing.T, archive string) (_ *bucketUser, logDir string) {
	root := t.TempDir()
	u := &bucketUser{user{t: t}, filepath.Join(root, "bucket")}
	u.must(adopttest.Unpack(archive, root))
	store := filestore.New(u.dir)
	owner, version, err := bucket.ReadOwner(t.Context(), store)
	u.must(err)
	owner.Heartbeat, owner.Places = time.Unix(0, 0), nil // the node has long stopped, and need not return to the same path
	_, err = bucket.WriteOwner(t.Context(), store, owner, version)
	u.must(err)
	return u, filepath.Join(root, "data")
}

// checkFrozen checks that the cluster has what fillRelease has stored, and extends the bucket.
func (u *bucketUser) checkFrozen() {
	u.prints(frozenValues, words("consume orders --exit-at-end")...)
	u.prints(frozenValues, words("consume prices --exit-at-end")...)
	u.prints("committed\n", words("consume orders --group app --exit-at-end")...)
	u.says("ann", "user", "list")
	u.says("User:ann", words("acl list --topic orders")...)
	u.run(exitOK, words("produce prices --key later --value later")...)
	u.awaitStored("prices", 6)
	u.run(exitOK, "restore", "verify")
}

// checkFrozenLink checks the topics of fillLink, if the release had links.
func (u *bucketUser) checkFrozenLink() {
	if topics, _ := u.run(exitOK, "topic", "list"); !strings.Contains(topics, "promoted") {
		return
	}
	u.says("paused", "link", "status", "old")
	u.prints("copied\n", words("consume mirrored --exit-at-end")...)
	u.run(exitOK, words("produce promoted --value later")...)
	u.prints("copied\nlater\n", words("consume promoted --exit-at-end")...)
}

// TestFreezeRelease makes the archives of a release:
//
//	FREEZE_RELEASE=0.10.0=/path/to/kserver go test -tags e2e ./cmd/kserver -run TestFreezeRelease
func TestFreezeRelease(t *testing.T) {
	version, binary, ok := strings.Cut(os.Getenv("FREEZE_RELEASE"), "=")
	if !ok {
		t.Skip("FREEZE_RELEASE=VERSION=BINARY makes testdata/release-VERSION-*.tar.gz")
	}
	for _, end := range releaseEnds {
		root := t.TempDir()
		u := &bucketUser{user{t: t}, filepath.Join(root, "bucket")}
		u.must(os.Mkdir(u.dir, 0o700))
		node := releaseProcess(t, binary, filepath.Join(root, "data"))
		node.args = append(node.args, "--log.retention.check.interval.ms", "100")
		u.start([]*process{node})
		u.fillLink(releaseProcess(t, binary, t.TempDir()))
		u.fillRelease(node)
		if end == "stopped" {
			u.must(node.running.Terminate(time.Minute))
		}
		node.kill()
		tar := exec.Command("tar", "-C", root, "--exclude=.lock", "-czf", releaseArchive(version, end), "data", "bucket")
		if out, err := tar.CombinedOutput(); err != nil {
			t.Fatalf("%v: %s", err, out)
		}
	}
}

// releaseProcess configures a single node. An empty binary stands for the code under test.
func releaseProcess(t *testing.T, binary, logDir string) *process {
	p := newProcesses(t)[0]
	p.binary, p.dir = binary, logDir
	p.args = words("--node.id 1 --listeners PLAINTEXT://" + p.address + " --num.network.threads 1 --offsets.topic.num.partitions 1")
	p.args = append(p.args, "--log.dirs", logDir)
	return p
}

// fillLink stores a paused link with a mirror and a promoted topic.
func (u *bucketUser) fillLink(source *process) {
	startAll(source)
	for _, topic := range []string{"mirrored", "promoted"} {
		u.run(exitOK, "topic", "create", topic, "--config", "retention.ms=-1", "-b", source.address)
		u.run(exitOK, "produce", topic, "--value", "copied", "-b", source.address)
	}
	u.run(exitOK, "link", "create", "old", "--source", source.address, "--topics", "mirrored|promoted")
	u.awaitOutput("copied", words("consume mirrored --exit-at-end")...)
	u.awaitOutput("copied", words("consume promoted --exit-at-end")...)
	u.run(exitOK, words("link promote old --topics promoted")...)
	u.run(exitOK, words("link pause old")...)
}

// fillRelease stores a user, an ACL, a group's offset, a compacted topic, and a tiered one whose first records are only in the bucket.
// Both topics get an aborted and a committed transaction, and the tiered one ends in an open one.
func (u *bucketUser) fillRelease(node *process) {
	u.run(exitOK, "user", "add", "ann", "--password-file", u.file("secret\n"))
	u.run(exitOK, words("acl add --user ann --topic orders read")...)
	u.run(exitOK, words("topic create orders -c remote.storage.enable=true -c retention.ms=-1 -c local.retention.ms=1")...)
	u.run(exitOK, words("topic create prices -c cleanup.policy=compact")...)
	u.run(exitOK, words("produce orders --value plain")...)
	u.run(exitOK, words("produce prices --key plain --value plain")...)
	u.prints("plain\n", words("consume orders --group app -n 1")...)
	for _, value := range []string{"aborted", "committed"} {
		cl := transact(u.t, node.address, "writer", value)
		u.must(cl.ProduceSync(u.t.Context(), &kgo.Record{Topic: "prices", Key: []byte(value), Value: []byte(value)}).FirstErr())
		u.must(cl.EndTransaction(u.t.Context(), value == "committed"))
	}
	u.awaitStored("orders", 5)
	u.awaitStored("prices", 5)
	u.await("the group's offset", func() bool { return u.storedOffset("app", true) == 1 })
	u.await("the deletion of the first local segment", func() bool {
		_, err := os.Stat(filepath.Join(u.dir, "../data/orders-0/00000000000000000000.log"))
		return os.IsNotExist(err)
	})
	transact(u.t, node.address, "hangs", "open")
}

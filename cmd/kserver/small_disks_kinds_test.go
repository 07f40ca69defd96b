//go:build e2e

package main

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"kserver/internal/testkit"
)

// aloneOn starts a single node on a new file system, and returns a function that writes to all partitions of a topic.
func aloneOn(t *testing.T, mib int64, mkfs string, args ...string) (p *process, cl *kgo.Client, write func(bytes int) error) {
	const partitions = 8
	dir := mountDisk(t, mib, mkfs, "-q")
	p = processesOf(t, testkit.AllCombined(1))[0]
	p.dir, p.args[slices.Index(p.args, "--log.dirs")+1] = dir, dir
	p.args = append(p.args, args...)
	startAll(p)
	cl, err := kgo.NewClient(kgo.SeedBrokers(p.address), kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.DisableIdempotentWrite(),
		kgo.ProducerBatchCompression(kgo.NoCompression()), kgo.RecordRetries(5), kgo.MetadataMinAge(200*time.Millisecond))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(cl.Close)
	if _, err := kadm.NewClient(cl).CreateTopic(t.Context(), partitions, 1, nil, "t"); err != nil {
		t.Fatal(err)
	}
	return p, cl, func(bytes int) error {
		var records []*kgo.Record
		for i := range int32(partitions) {
			records = append(records, &kgo.Record{Topic: "t", Partition: i, Value: make([]byte, bytes/partitions)})
		}
		return cl.ProduceSync(t.Context(), records...).FirstErr()
	}
}

// fillDisk takes all free space beside a log directory, as another program might.
func fillDisk(dir string) {
	for i := range 3 { // a sync frees what was reserved
		filler := fmt.Sprint("of=", filepath.Dir(dir), "/filler", i)
		_ = exec.Command("dd", "if=/dev/zero", filler, "bs=64K", "conv=fsync").Run() // it ends with an error
		_ = exec.Command("sync", "-f", dir).Run()
	}
}

// The space that XFS preallocates behind growing files counts as free, and the reserve still holds.
func TestSmallDiskWithXFS(t *testing.T) {
	p, _, write := aloneOn(t, 1024, "mkfs.xfs")
	mib := 0
	for write(4<<20) == nil {
		if mib += 4; mib == 20 || mib == 540 { // XFS trims a file only when it is closed for the first time
			p.kill()
			startAll(p)
		}
	}
	if mib < 750 || mib > 880 { // of 960, less a reserve of 96 and the file system's own
		t.Errorf("the disk is full with %d MiB of records", mib)
	}
}

// A full XFS refuses even an empty file, and local retention needs one.
func TestSmallDiskFreesUploadedSegments(t *testing.T) {
	p, cl, write := aloneOn(t, 320, "mkfs.xfs", "--metadata.log.dir", t.TempDir(), "--remote.log.storage.url", "file://"+t.TempDir(),
		"--log.retention.check.interval.ms", "1000", "--remote.log.manager.task.interval.ms", "1000", "--log.segment.bytes", "1048576")
	set := func(name, value string) {
		done, err := kadm.NewClient(cl).AlterTopicConfigs(t.Context(), []kadm.AlterConfig{{Name: name, Value: &value}}, "t")
		if err != nil || done[0].Err != nil {
			t.Fatal(done, err)
		}
	}
	set("remote.storage.enable", "true")
	for range 3 {
		if err := write(4 << 20); err != nil {
			t.Fatal(err)
		}
	}
	testkit.Slow.Eventually(t, "the ballast", func() error {
		_, err := os.Stat(filepath.Join(p.dir, "kserver-ballast"))
		return err
	})
	pause := p.running.Signal(syscall.SIGSTOP) // or the filler might get the ballast's space too
	fillDisk(p.dir)
	if err := errors.Join(pause, p.running.Signal(syscall.SIGCONT)); err != nil {
		t.Fatal(err)
	}
	set("local.retention.ms", "1")
	testkit.Slow.Eventually(t, "the deletion of each partition's first segment", func() error {
		if left, err := filepath.Glob(filepath.Join(p.dir, "t-*", "00000000000000000000.log")); err != nil || len(left) > 0 {
			return fmt.Errorf("%v, %v", left, err)
		}
		return nil
	})
	p.logs("deleting the ballast file", 1)
}

// Another program fills a copy-on-write file system while records are in the journal, and the node is killed.
func TestSmallDiskWithBtrfs(t *testing.T) {
	const rounds = 200
	p, cl, write := aloneOn(t, 512, "mkfs.btrfs")
	for range rounds {
		if err := write(64 << 10); err != nil {
			t.Fatal(err)
		}
	}
	p.kill()
	if err := os.Remove(filepath.Join(p.dir, "kserver-ballast")); err != nil { // as the node would have
		t.Fatal(err)
	}
	fillDisk(p.dir)
	startAll(p)
	p.logs("replayed the commit journal", 1)
	ends, err := kadm.NewClient(cl).ListEndOffsets(t.Context(), "t")
	if end, _ := ends.Lookup("t", 7); err != nil || end.Offset != rounds {
		t.Errorf("%+v, %v", end, err)
	}
}

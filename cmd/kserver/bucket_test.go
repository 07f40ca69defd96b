//go:build e2e

package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// awaitHealth waits until kserver cluster health says something, whatever its exit code.
func (u *bucketUser) awaitHealth(text string) {
	u.t.Helper()
	u.await("health to say "+text, func() bool {
		_, stdout, _ := u.execute("cluster", "health")
		return strings.Contains(stdout, text)
	})
}

func (u *bucketUser) must(err error) {
	u.t.Helper()
	if err != nil {
		u.t.Fatal(err)
	}
}

// withOrders starts a single node, and waits until the bucket has the records a and b.
func withOrders(t *testing.T) (*process, *bucketUser) {
	nodes, u := singleProcess(t, "1"), newBucketUser(t)
	u.start(nodes)
	u.run(exitOK, words("topic create orders --config remote.storage.enable=true")...)
	u.run(exitOK, "produce", "orders", "--file", u.file("a\nb\n"))
	u.awaitStored("orders", 2)
	return nodes[0], u
}

func TestStartBeforeTheShareIsMounted(t *testing.T) {
	t.Parallel()
	node, u := withOrders(t)
	node.kill()
	u.must(os.Rename(u.dir, u.dir+".share"))
	u.must(os.Mkdir(u.dir, 0o700))
	startAll(node)
	u.run(exitOK, "produce", "orders", "--file", u.file("c\n"))
	u.awaitHealth("it is empty or not mounted")
	u.run(exitFailed, "cluster", "health")
	u.must(os.Remove(u.dir)) // it fails unless the directory is empty
	u.must(os.Rename(u.dir+".share", u.dir))
	u.ageHeartbeat()
	u.awaitStored("orders", 3)
}

func TestStartFromAnOldCopy(t *testing.T) {
	t.Parallel()
	node, u := withOrders(t)
	node.kill()
	u.must(os.CopyFS(node.dir+".old", os.DirFS(node.dir)))
	u.ageHeartbeat()
	startAll(node)
	u.run(exitOK, "produce", "orders", "--file", u.file("c\nd\n"))
	u.run(exitOK, words("topic create later --config remote.storage.enable=true")...)
	u.run(exitOK, "produce", "later", "--file", u.file("x\n"))
	u.awaitStored("orders", 4)
	u.awaitStored("later", 1)
	node.kill()
	u.must(os.RemoveAll(node.dir))
	u.must(os.Rename(node.dir+".old", node.dir))
	u.ageHeartbeat()
	startAll(node)
	u.run(exitOK, "produce", "orders", "--file", u.file("other\n"))
	u.awaitHealth("another copy of this cluster")
	u.awaitStored("orders", 4)

	u.leavesBucket(func() {
		u.fails(exitFailed, "another copy of this cluster", words("restore topic orders --as saved")...)
	})
	u.fails(exitFailed, "confirm with --give-up-newer-records", words("restore claim")...)
	u.leavesBucket(func() { u.says("could claim", words("restore claim --dry-run")...) })
	u.run(exitOK, words("restore claim --give-up-newer-records")...)
	u.awaitStored("orders", 3)
	u.awaitOutput("unknown", "restore", "list")
	u.says("could be removed", words("restore forget later --dry-run")...)
	u.says("unknown", "restore", "list")
	u.awaitOutput("Restored.", words("restore topic later")...)
	u.prints("x\n", words("consume later -n 1")...)
}

func TestRestoreWithoutTheManifest(t *testing.T) {
	t.Parallel()
	node, u := withOrders(t)
	u.run(exitOK, words("topic delete orders")...)
	u.await("the mark", func() bool { return u.has("backup/deleted/*", "orders") })
	manifests, _ := filepath.Glob(filepath.Join(u.dir, "topics/*/*/manifest"))
	u.must(os.Remove(manifests[0]))
	u.run(exitOK, words("restore topic orders")...)
	u.run(exitOK, "produce", "orders", "--file", u.file("c\n"))
	u.prints("a\nb\nc\n", words("consume orders -n 3")...)
	u.awaitStored("orders", 3)
	node.kill()
}

func TestUnprotectedTopics(t *testing.T) {
	t.Parallel()
	u := newBucketUser(t)
	node := u.startOne("--log.remote.storage.enable", "false")
	u.run(exitOK, words("topic create forgotten")...)
	u.run(exitOK, words("topic create scratch --config remote.storage.enable=false")...)
	u.run(exitOK, words("topic create prices --config cleanup.policy=compact")...)
	u.run(exitOK, "produce", "forgotten", "--file", u.file("a\n"))
	u.contains(exitOK, "cluster health", "forgotten, scratch", "set log.remote.storage.enable=true", "age of the backup")
	u.await("doctor", func() bool {
		_, stdout, _ := u.execute("doctor", "--log.dirs", node.dir)
		return strings.Contains(stdout, "all but 2: forgotten, scratch")
	})

	node.kill()
	u.ageHeartbeat()
	node.args = node.args[:len(node.args)-2]
	startAll(node)
	u.run(exitOK, words("topic create later")...)
	u.awaitHealth("forgotten, scratch") // the default leaves older topics as they are

	node.kill()
	u.ageHeartbeat()
	node.args = append(node.args, "--log.remote.storage.enable", "true")
	startAll(node)
	u.run(exitOK, words("topic create new")...)
	u.run(exitOK, "produce", "new", "--file", u.file("a\n"))
	u.awaitStored("forgotten", 1)
	u.awaitStored("new", 1)
	if health, _ := u.run(exitOK, "cluster", "health"); strings.Contains(health, "forgotten") || !strings.Contains(health, "scratch") {
		t.Errorf("health:\n%s", health)
	}
}

func TestClaimOfANewBucket(t *testing.T) {
	t.Parallel()
	_, u := withOrders(t)
	u.run(exitOK, words("topic create prices --config cleanup.policy=compact")...)
	u.run(exitOK, "produce", "prices", "--key", "k", "--file", u.file("1\n"))
	u.awaitStored("prices", 1)
	elsewhere := "--remote.log.storage.url=file://" + t.TempDir()
	u.fails(exitFailed, "reads another bucket", "restore", "claim", "--give-up-newer-records", elsewhere)

	id, err := os.ReadFile(filepath.Join(u.dir, "id"))
	u.must(err)
	u.must(os.Rename(u.dir, u.dir+".lost"))
	u.must(os.Mkdir(u.dir, 0o700))
	u.awaitHealth("it is empty or not mounted")
	u.run(exitOK, words("restore claim --give-up-newer-records")...)
	u.awaitStored("orders", 2)
	u.awaitStored("prices", 1)
	if u.has("id", string(id)) {
		t.Error("two stores have the same id")
	}
}

//go:build e2e

package main

import (
	"crypto/tls"
	"crypto/x509"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"kserver/cluster/adopt/adopttest"
	"kserver/cluster/tier/bucket"
	"kserver/engine/objstore/filestore"
	"kserver/internal/testkit/testport"
	"kserver/security/certificates/certificatestest"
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
	versions := releasesWithBuckets(t)
	for i, version := range versions {
		// These releases have sealed secrets, default backups and links that forward.
		recent := i >= slices.Index(versions, "0.9.0")
		for _, end := range releaseEnds {
			t.Run(version+"/"+end+"/continued", func(t *testing.T) {
				t.Parallel()
				u, dir := thaw(t, releaseArchive(version, end))
				node := releaseProcess(t, "", dir)
				secure := node.addTLSListener()
				u.start([]*process{node})
				u.abortOpenTransaction(node)
				u.checkFrozen()
				u.checkFrozenLink()
				if recent {
					u.checkSealedKey(secure)
					u.checkDefaultBackup()
					u.checkForwarding()
				}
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
				if recent {
					u.checkDefaultBackup()
				}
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

// checkSealedKey checks that a listener uses the key store of fillSealedKey, instead of the one in the node's settings.
func (u *bucketUser) checkSealedKey(address string) {
	conn, err := tls.Dial("tcp", address, &tls.Config{InsecureSkipVerify: true}) // the handshake still needs the private key
	u.must(err)
	defer conn.Close()
	if hosts := conn.ConnectionState().PeerCertificates[0].DNSNames; !slices.Contains(hosts, "sealed.example") {
		u.t.Errorf("the listener has a certificate for %q", hosts)
	}
}

// checkDefaultBackup checks that the topic "events" has its record, and is still backed up.
func (u *bucketUser) checkDefaultBackup() {
	u.prints("backed up\n", words("consume events --exit-at-end")...)
	u.run(exitOK, words("produce events --value later")...)
	u.awaitStored("events", 2)
}

// checkForwarding checks that the link of fillLink still forwards the topic "forwarded", and no other.
func (u *bucketUser) checkForwarding() {
	u.contains(exitOK, "link status old", "forward forwarded")
	u.prints("copied\nforwarded\n", words("consume forwarded --exit-at-end")...)
	u.contains(exitFailed, "produce mirrored --value refused", "read-only mirror")
	u.run(exitOK, words("topic delete forwarded")...)
	u.contains(exitFailed, "topic create forwarded", "Link old forwards topics of this name")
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
		secure := node.addTLSListener()
		u.start([]*process{node})
		u.fillSealedKey(node, secure)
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

// addTLSListener gives a node of releaseProcess the listener SSL with a new certificate, and returns its address.
func (p *process) addTLSListener() string {
	address, pair := testport.Address(p.t), certificatestest.New(p.t, "CA").Issue(p.t, "node", nil)
	p.args[slices.Index(p.args, "--listeners")+1] += ",SSL://" + address
	for _, setting := range []string{"type=PEM", "key=" + pair.Key, "certificate.chain=" + pair.Certificate} {
		p.args = append(p.args, "--override", "ssl.keystore."+setting)
	}
	return address
}

// fillSealedKey stores a dynamic key store for the listener SSL, whose address is secure.
func (u *bucketUser) fillSealedKey(node *process, secure string) {
	lasting := func(c *x509.Certificate) { c.NotAfter = c.NotAfter.AddDate(100, 0, 0) }
	pair := certificatestest.New(u.t, "CA").Issue(u.t, "node", lasting, "sealed.example")
	results, err := kadm.NewClient(u.client(node)).AlterBrokerConfigs(u.t.Context(), []kadm.AlterConfig{
		{Name: "listener.name.ssl.ssl.keystore.key", Value: &pair.Key},
		{Name: "listener.name.ssl.ssl.keystore.certificate.chain", Value: &pair.Certificate},
	}, 1)
	u.must(err)
	if results[0].Err != nil {
		u.t.Fatal(results[0].Err, results[0].ErrMessage)
	}
	u.checkSealedKey(secure)
	const metadataLog = "../data/__cluster_metadata-0/*.log"
	if !u.has(metadataLog, "sealed.box:") || u.has(metadataLog, "PRIVATE KEY") {
		u.t.Fatal("the release has not sealed the key")
	}
}

// fillLink stores a paused link with a read-only mirror, a mirror that has forwarded a record, and a promoted topic.
func (u *bucketUser) fillLink(source *process) {
	startAll(source)
	for _, topic := range []string{"mirrored", "forwarded", "promoted"} {
		u.run(exitOK, "topic", "create", topic, "--config", "retention.ms=-1", "-b", source.address)
		u.run(exitOK, "produce", topic, "--value", "copied", "-b", source.address)
	}
	u.run(exitOK, words("link create old --topics mirrored|forwarded|promoted --forward forwarded --source "+source.address)...)
	u.awaitOutput("copied", words("consume mirrored --exit-at-end")...)
	u.awaitOutput("copied", words("consume forwarded --exit-at-end")...)
	u.run(exitOK, words("produce forwarded --value forwarded")...)
	u.awaitOutput("copied", words("consume promoted --exit-at-end")...)
	u.run(exitOK, words("link promote old --topics promoted")...)
	u.run(exitOK, words("link pause old")...)
}

// fillRelease stores a user, an ACL, a group's offset, a compacted topic, and a tiered one whose first records are only in the bucket.
// Both topics get an aborted and a committed transaction, and the tiered one ends in an open one.
// The topic "events" has the default backup.
func (u *bucketUser) fillRelease(node *process) {
	u.run(exitOK, "user", "add", "ann", "--password-file", u.file("secret\n"))
	u.run(exitOK, words("acl add --user ann --topic orders read")...)
	u.run(exitOK, words("topic create orders -c remote.storage.enable=true -c retention.ms=-1 -c local.retention.ms=1")...)
	u.run(exitOK, words("topic create prices -c cleanup.policy=compact")...)
	u.run(exitOK, words("topic create events -c retention.ms=-1")...)
	u.run(exitOK, "produce", "events", "--value", "backed up")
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
	u.awaitStored("events", 1)
	u.await("the group's offset", func() bool { return u.storedOffset("app", true) == 1 })
	u.await("the deletion of the first local segment", func() bool {
		_, err := os.Stat(filepath.Join(u.dir, "../data/orders-0/00000000000000000000.log"))
		return os.IsNotExist(err)
	})
	transact(u.t, node.address, "hangs", "open")
}

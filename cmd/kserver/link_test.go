//go:build e2e

package main

import (
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"kserver/client"
	"kserver/client/cli"
	"kserver/cluster/configs"
	"kserver/internal/testkit"
	"kserver/internal/testkit/testport"
	"kserver/protocol/operations"
)

// linkSource starts a broker with the topics orders and users, which have three records each.
func linkSource(t *testing.T) (source user, address string, stop func()) {
	address, stop = startNode(t)
	source = user{t, []string{cli.EnvBootstrap + "=" + address}}
	source.run(exitOK, words("topic create orders")...)
	source.run(exitOK, words("topic create users -c cleanup.policy=compact")...)
	for _, topic := range words("orders users") {
		source.run(exitOK, "produce", topic, "-k", "k", "--file", source.file("a\nb\nc\n"))
	}
	return source, address, stop
}

// awaitMirrored waits until the link prod has copied this many offsets, and has no lag.
func (u user) awaitMirrored(want int64) {
	u.t.Helper()
	testkit.Slow.Eventually(u.t, "the mirrors", func() error {
		var l operations.LinkStatus
		_, stdout, stderr := u.execute(words("link status prod --partitions -o json")...)
		err, copied := json.Unmarshal([]byte(stdout), &l), int64(0)
		for _, m := range l.Mirrors {
			copied += m.Partitions[0].End
		}
		if err != nil || copied != want || l.Records != 0 {
			return fmt.Errorf("%s%s", stdout, stderr)
		}
		return nil
	})
}

func TestLinkFromCreateToDelete(t *testing.T) {
	t.Parallel()
	source, address, _ := linkSource(t)
	source.run(exitOK, words("topic create local")...)
	source.run(exitOK, words("topic delete-records orders --before 1")...)
	u := user{t, []string{cli.EnvBootstrap + "=" + startBroker(t)}}
	u.run(exitOK, words("topic create local")...)

	create := "link create prod --topics .* --rate 5MiB --source " + address
	u.contains(exitOK, create+" --dry-run", "could be created", "mirrors 2 topics: orders, users", "not copied: topic local: ",
		"Before you switch")
	u.prints("[]\n", words("link list -o json")...)
	u.contains(client.ExitNotFound, "link status prod", "there is no link prod")
	u.contains(exitOK, create, "link prod created")
	u.awaitMirrored(6)
	u.contains(exitOK, "__complete link status p", "prod")
	u.contains(exitOK, "link alter prod --rate= --groups a{1,2}", "rate 5.0 MiB/s -> none", "groups none -> a{1,2}")
	u.contains(exitOK, "link status prod", "topics .* groups a{1,2} lag in records")
	u.contains(exitOK, "link list", "prod active "+address+" 2")
	u.contains(exitOK, "topic describe orders", "mirror of link prod")
	u.contains(exitOK, "link verify prod", "orders 0 equal 2 3 0", "users 0 equal 3 3 0")
	u.contains(client.ExitNotFound, "link verify prod --topics order", "no mirror of link prod matches order")

	u.contains(exitOK, "link pause prod", "link prod paused")
	u.contains(exitOK, "link resume prod", "link prod resumed")
	u.awaitMirrored(6)
	u.contains(exitOK, "link promote prod --topics orders", "1 topic promoted", "orders 0 3")
	u.run(exitOK, words("produce orders -v d")...)
	u.contains(exitOK, "link verify prod --topics orders", "orders 0 equal 2 3 0")
	if text, _ := u.run(exitOK, words("topic describe orders")...); strings.Contains(text, "mirror") {
		t.Error(text)
	}

	u.run(exitFailed, words("link delete prod")...)
	u.prints("link prod could be deleted\n  topic users  mirror -> none\n", words("link delete prod --delete-mirrors --dry-run")...)
	u.contains(exitOK, "link list", "prod active")
	u.prints("link prod deleted\n  topic users  mirror -> none\n", words("link delete prod --delete-mirrors")...)
	u.run(client.ExitNotFound, words("topic describe users")...)
	u.prints("1\tb\n2\tc\n3\td\n", words("consume orders -e --columns offset,value")...)
}

func TestLinkFailover(t *testing.T) {
	t.Parallel()
	_, address, stop := linkSource(t)
	producer, err := kgo.NewClient(kgo.SeedBrokers(address), kgo.TransactionalID("open"), kgo.TransactionTimeout(10*time.Minute))
	if err != nil {
		t.Fatal(err)
	}
	defer producer.Close()
	err = errors.Join(producer.BeginTransaction(), producer.ProduceSync(t.Context(), &kgo.Record{Topic: "orders"}).FirstErr())
	if err != nil {
		t.Fatal(err)
	}
	u := user{t, []string{cli.EnvBootstrap + "=" + startBroker(t)}}
	u.run(exitOK, words("link create prod --topics orders --source "+address)...)
	u.awaitMirrored(4)
	u.contains(exitFailed, "link promote prod -o json", `"done": "refused"`, "the promotion is refused", "topic orders: ", "transaction")

	stop()
	u.contains(exitFailed, "link verify prod --timeout 3s", "orders 0 not verified", "cannot read the source")
	u.contains(exitOK, "link failover prod --dry-run", "1 topic could be promoted", "orders 0 4 0 1")
	u.contains(exitOK, "link status prod", "orders 1 mirroring")
	u.contains(exitOK, "link failover prod", "1 topic promoted", "orders 0 4 0 1",
		"s ago records that", "group offsets: ", "aborted in one partition")
	u.contains(exitOK, "link status prod", "state ended", "promoted by failover")
	u.run(exitOK, words("produce orders -v d")...)
}

// The source returns to an earlier copy of its data, and takes another record.
func TestLinkVerifyFindsADifference(t *testing.T) {
	t.Parallel()
	address, dir, earlier := testport.Address(t), t.TempDir(), t.TempDir()
	source := user{t, []string{cli.EnvBootstrap + "=" + address}}
	startAndProduce := func(dir, value string) (stop func()) {
		_, stop = startNode(t, configs.FlagSetting("listeners", "PLAINTEXT://"+address), configs.FlagSetting("log.dirs", dir))
		source.run(exitOK, words("topic create orders --if-not-exists")...)
		source.run(exitOK, "produce", "orders", "-v", value)
		return stop
	}
	startAndProduce(dir, "a")()
	if err := os.CopyFS(earlier, os.DirFS(dir)); err != nil {
		t.Fatal(err)
	}
	stop := startAndProduce(dir, "b")
	u := user{t, []string{cli.EnvBootstrap + "=" + startBroker(t)}}
	u.run(exitOK, words("link create prod --topics orders --source "+address)...)
	u.awaitMirrored(2)

	stop() // neither the link nor the comparison minds a restart
	var during sync.WaitGroup
	during.Go(func() { u.contains(exitOK, "link verify prod", "orders 0 equal") })
	stop = startAndProduce(dir, "c")
	during.Wait()
	u.awaitMirrored(3)

	u.run(exitOK, words("link pause prod")...)
	stop()
	startAndProduce(earlier, "x")
	source.run(exitOK, words("produce orders -v c")...)
	u.contains(exitFailed, "link verify prod -o json", `"result": "different"`, "topic orders, partition 0: offset 1: the record differs")
	u.run(exitOK, words("link resume prod")...)
	u.awaitOutput("1 stopped", words("link status prod")...)
	u.contains(exitFailed, "link verify prod", "orders 0 not verified", "it has stopped")
}

func TestLinkWithoutPermissions(t *testing.T) {
	t.Parallel()
	_, address, _ := linkSource(t)
	admin, ann := adminAndAnn(t)
	admin.run(exitOK, words("link create prod --topics .* --source "+address)...)
	admin.awaitMirrored(6)
	needs := func(line, acl string) {
		t.Helper()
		ann.contains(exitFailed, line, "kserver acl add --user ann "+acl)
		admin.run(exitOK, words("acl add --user ann "+acl)...)
	}
	needs("link list", "--cluster describe")
	admin.run(exitOK, words("acl add --user ann --topic orders describe")...)
	needs("link verify prod --topics orders", "--topic orders read describe_configs")
	ann.contains(exitFailed, "link verify prod --topics orders", "ask an administrator to run this command")
	admin.run(exitOK, words("acl add --user ann --cluster alter")...)
	ann.contains(exitOK, "link verify prod --topics orders", "orders 0 equal")
	for _, line := range []string{"verify prod", "verify prod --topics .*", "delete prod --delete-mirrors"} {
		ann.contains(exitFailed, "link "+line, "1 topic that you may not describe")
	}
	admin.run(exitOK, words("acl add --user ann --topic users describe")...)
	needs("link delete prod --delete-mirrors", "--topic orders delete")
	admin.contains(exitOK, "link list", "prod active")
}

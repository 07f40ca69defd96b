//go:build e2e

package main

import (
	"encoding/json"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/client/cli"
	"kserver/cluster/configs"
)

func TestChangesOfOffsetsAreAudited(t *testing.T) {
	t.Parallel()
	file := filepath.Join(t.TempDir(), "audit.json")
	address, stop := startNode(t, configs.FlagSetting("audit.log", file))
	u := user{t, []string{cli.EnvBootstrap + "=" + address}}
	must := func(_ any, err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	connect := func() *kgo.Client {
		cl, err := kgo.NewClient(kgo.SeedBrokers(address))
		must(cl, err)
		t.Cleanup(cl.Close)
		return cl
	}
	commit := func(cl *kgo.Client, group string, offsets ...int64) {
		for _, at := range offsets {
			var o kadm.Offsets
			o.AddOffset("t", 0, at, -1)
			must(nil, kadm.NewClient(cl).CommitAllOffsets(t.Context(), group, o))
		}
	}
	u.run(exitOK, "produce", "t", "--file", u.file("1\n2\n3\n4\n5\n"))
	u.run(exitOK, words("consume t -n 1 -g members")...)
	commit(connect(), "members", 2, 3, 4) // a tool, or a consumer that takes over
	cl := connect()
	commit(cl, "alone", 1, 2, 3, 3, 2) // a consumer that assigns its partitions, and then rewinds
	tool := connect()
	must(kadm.NewClient(tool).DescribeGroups(t.Context(), "members", "alone"))
	commit(tool, "one", 1)
	commit(tool, "two", 1, 2)
	commit(tool, "one", 2)
	for at := range int64(50) { // commits that overtake each other
		commit(cl, "disorderly", at+1, at)
	}
	u.run(exitOK, words("group reset-offsets alone -t t --to-latest --execute")...)
	must(kadm.NewClient(cl).DeleteOffsets(t.Context(), "alone", kadm.TopicsSet{"t": {0: {}}}))
	u.run(exitOK, words("group delete members")...)

	start := func(offset int64) {
		topic := kmsg.AlterShareGroupOffsetsRequestTopic{Topic: "t"}
		topic.Partitions = []kmsg.AlterShareGroupOffsetsRequestTopicPartition{{StartOffset: offset}}
		must(cl.Request(t.Context(), &kmsg.AlterShareGroupOffsetsRequest{GroupID: "q", Topics: append(
			[]kmsg.AlterShareGroupOffsetsRequestTopic{}, topic)}))
	}
	start(1)
	start(2)
	topics := []kmsg.DeleteShareGroupOffsetsRequestTopic{{Topic: "t"}}
	must(cl.Request(t.Context(), &kmsg.DeleteShareGroupOffsetsRequest{GroupID: "q", Topics: topics}))
	start(3)
	u.run(exitOK, words("group delete q")...)
	stop()

	text, err := os.ReadFile(file)
	must(text, err)
	var got []string
	disorderly := 0
	for line := range strings.Lines(string(text)) {
		var e map[string]any
		must(nil, json.Unmarshal([]byte(line), &e))
		field := func(name string) string { text, _ := e[name].(string); return text }
		if field("resource") == "GROUP disorderly" {
			disorderly++
		} else if strings.HasPrefix(field("resource"), "GROUP ") {
			got = append(got, strings.Join([]string{field("request"), field("resource"), field("old_offsets"), field("values")}, "|"))
		}
	}
	if disorderly != 16 {
		t.Errorf("%d of 50 rewinds are audited", disorderly)
	}
	want := []string{
		"OffsetCommit|GROUP members|t,0,1|topic t: 0=2",
		"OffsetCommit|GROUP alone|t,0,3|topic t: 0=2",
		"OffsetCommit|GROUP one||topic t: 0=1",
		"OffsetCommit|GROUP two||topic t: 0=1",
		"OffsetCommit|GROUP alone|t,0,2|topic t: 0=5",
		"OffsetDelete|GROUP alone|t,0,5|topic t: 0=[unset]",
		"DeleteGroups|GROUP members|t,0,4|topic t: 0=[unset]",
		"AlterShareGroupOffsets|GROUP q||topic t: 0=1",
		"AlterShareGroupOffsets|GROUP q|t,0,1|topic t: 0=2",
		"DeleteShareGroupOffsets|GROUP q|t,0,2|topic t: 0=[unset]",
		"AlterShareGroupOffsets|GROUP q||topic t: 0=3",
		"DeleteGroups|GROUP q|t,0,3|topic t: 0=[unset]",
	}
	if !slices.Equal(got, want) {
		t.Errorf("got:\n%s\nwant:\n%s", strings.Join(got, "\n"), strings.Join(want, "\n"))
	}
}

func TestGroupCommandsPrintTheWayBack(t *testing.T) {
	t.Parallel()
	u := user{t, []string{cli.EnvBootstrap + "=" + startBroker(t)}}
	u.run(exitOK, "produce", "t", "--file", u.file("1\n2\n3\n"))
	u.run(exitOK, words("consume t -n 2 -g g")...)
	for _, line := range []string{"group reset-offsets g -t t --to-latest --execute", "group delete g"} {
		_, notes := u.run(exitOK, words(line)...)
		_, saved, found := strings.Cut(notes, "kserver group reset-offsets g --execute --from-file\n")
		if !found {
			t.Fatalf("%s: %s", line, notes)
		}
		u.run(exitOK, append(words("group reset-offsets g --execute --from-file"), u.file(saved))...)
		u.prints("t,0,2\n", words("group reset-offsets g --all-topics --to-current --export")...)
	}
}

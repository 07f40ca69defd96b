//go:build e2e

package main

import (
	"encoding/binary"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"io"
	"net/http"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"kserver/client/cli"
	"kserver/cluster/metrics"
	"kserver/internal/testkit/testport"
)

var siteDuration = flag.Duration("site.duration", 0, "run TestSecondSite for this long, at least 10m")

// linkedSite is a process with a schema registry, whose groups expire after a minute.
type linkedSite struct {
	user
	node              *process
	registry, metrics string
	cl                *kgo.Client
}

func startLinkedSite(t *testing.T) *linkedSite {
	s := &linkedSite{node: singleProcess(t, "1")[0], registry: "http://" + testport.Address(t), metrics: "http://" + testport.Address(t)}
	for _, setting := range []string{
		"schema.registry.listeners=" + s.registry, "metrics.listeners=" + s.metrics,
		"offsets.retention.minutes=1", "offsets.retention.check.interval.ms=2000",
	} {
		s.node.args = append(s.node.args, "--override", setting)
	}
	startAll(s.node)
	s.user = user{t, []string{cli.EnvBootstrap + "=" + s.node.address}}
	var err error
	if s.cl, err = kgo.NewClient(kgo.SeedBrokers(s.node.address), kgo.DefaultProduceTopic("orders")); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(s.cl.Close)
	return s
}

func (s *linkedSite) call(method, url, body string) (code int, text []byte) {
	req, _ := http.NewRequest(method, url, strings.NewReader(body))
	req.Close = true
	resp, err := http.DefaultClient.Do(req)
	if err == nil {
		text, err = io.ReadAll(resp.Body)
		err = errors.Join(err, resp.Body.Close())
	}
	if err != nil {
		s.t.Fatal(err)
	}
	return resp.StatusCode, text
}

func (s *linkedSite) gauge(name string) float64 {
	_, text := s.call("GET", s.metrics+metrics.Path, "")
	value, _ := strconv.ParseFloat(string(regexp.MustCompile(`(?m)^` + name + ` (\S+)`).FindSubmatch(text)[1]), 64)
	return value
}

// write registers a schema of that name, and produces a record with its id and name.
func (s *linkedSite) write(name string) {
	body, _ := json.Marshal(map[string]string{"schema": `{"type":"fixed","size":1,"name":"` + name + `"}`})
	var registered struct{ ID uint32 }
	if code, text := s.call("POST", s.registry+"/subjects/"+name+"/versions", string(body)); json.Unmarshal(text, &registered) != nil ||
		code != http.StatusOK {
		s.t.Fatalf("registering %s: %s", name, text)
	}
	value := append(binary.BigEndian.AppendUint32([]byte{0}, registered.ID), name...)
	if err := s.cl.ProduceSync(s.t.Context(), &kgo.Record{Value: value}).FirstErr(); err != nil {
		s.t.Fatal(err)
	}
}

func (s *linkedSite) commit(group string, offset int64) {
	offsets := kadm.Offsets{"orders": {0: {Topic: "orders", At: offset, LeaderEpoch: -1}}}
	if err := kadm.NewClient(s.cl).CommitAllOffsets(s.t.Context(), group, offsets); err != nil {
		s.t.Fatal(err)
	}
}

// The source gets a schema and five short-lived groups each second. The mirror of the schemas stops shortly before the source is lost.
func TestSecondSite(t *testing.T) {
	if *siteDuration == 0 {
		t.Skip("needs -site.duration; .ci/run link-rest sets it")
	}
	source, second := startLinkedSite(t), startLinkedSite(t)
	source.run(exitOK, words("topic create orders")...)
	source.write("first")
	second.run(exitOK, words("link create prod --topics orders --source "+source.node.address)...)
	const late, local = 5, 5
	written, seconds := 1, int(siteDuration.Seconds())
	var memory []float64
	for ticks := time.Tick(time.Second); written <= seconds; <-ticks {
		source.write(fmt.Sprint("s", written))
		written++
		source.commit("lasting", int64(written))
		for i := range 5 {
			source.commit(fmt.Sprint("brief-", written, "-", i), 1)
		}
		if memory = append(memory, second.gauge("kserver_group_memory_bytes")); written%60 == 0 {
			t.Logf("after %d s: groups take %.0f bytes, the heap %.0f", written, memory[len(memory)-1], second.gauge("go_memstats_heap_inuse_bytes"))
		}
	}
	if early, last := slices.Max(memory[:seconds/2]), slices.Min(memory[seconds*19/20:]); last > 1.25*early {
		t.Errorf("the copy's groups have grown from %.0f to %.0f bytes", early, last)
	}
	second.awaitMirrored(int64(2 * written))
	second.run(exitOK, words("link failover prod --topics _schemas")...)
	for i := range late {
		source.write(fmt.Sprint("late", i))
	}
	second.awaitMirrored(int64(2*written + late))
	source.node.kill()
	second.contains(exitOK, "link failover prod", "any schemas that the source has registered since the cut")
	for i := range local {
		second.write(fmt.Sprint("local", i))
	}
	second.contains(exitOK, "group describe lasting", "orders")

	second.cl.AddConsumeTopics("orders")
	own, unknown := 0, 0
	for read := 0; read < written+late+local; {
		fetches := second.cl.PollFetches(t.Context())
		if err := fetches.Err(); err != nil {
			t.Fatal(err)
		}
		for _, r := range fetches.Records() {
			read++
			switch code, text := second.call("GET", fmt.Sprint(second.registry, "/schemas/ids/", binary.BigEndian.Uint32(r.Value[1:])), ""); {
			case code == http.StatusNotFound:
				unknown++
			case strings.Contains(string(text), `\"`+string(r.Value[5:])+`\"`):
				own++
			default:
				t.Errorf("the record %s has the schema %s", r.Value[5:], text)
			}
		}
	}
	if own != written+local || unknown != late {
		t.Errorf("%d records have their schema, and %d none; want %d and %d", own, unknown, written+local, late)
	}
}

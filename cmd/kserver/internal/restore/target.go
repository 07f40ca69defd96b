package restore

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"kserver/client"
	"kserver/cluster/metadata"
	"kserver/cluster/tier/bucket"
	"kserver/internal/clock"
	"kserver/protocol/operations"
)

const (
	// checkedAtOnce is the number of partitions in one CheckRestore request. Each may download a chunk into the cache.
	checkedAtOnce = 32
	// stallTimeouts is how many timeouts a restore waits without progress. A leader may have to wait for its broker to
	// notice the new owner of the bucket.
	stallTimeouts = 4
)

// target is the cluster as its controller knows it. A listing would lack the topics that ACLs hide, or that a
// broker has not yet heard of.
type target struct {
	operations.Restored
	topics   map[string]metadata.UUID // by name, without the internal ones
	position metadata.Position
}

func (r *Restorer) send(ctx context.Context, subject string, what operations.Restore) (operations.Restored, error) {
	what.Rehearsal = r.Rehearse
	return ask(ctx, r, func(ctx context.Context) (operations.Restored, error) {
		return client.Restore(ctx, r.Client, subject, what)
	})
}

// inspect changes nothing.
func (r *Restorer) inspect(ctx context.Context) (*target, error) {
	result, err := r.send(ctx, "the cluster", operations.Restore{ListTopics: true, ValidateOnly: true})
	if err != nil {
		return nil, err
	}
	t := &target{Restored: result, topics: make(map[string]metadata.UUID, len(result.Topics))}
	if err := json.Unmarshal(result.Position, &t.position); err != nil {
		return nil, fmt.Errorf("the position of the metadata: %w", err)
	}
	for name, id := range result.Topics {
		if t.topics[name], err = metadata.ParseUUID(id); err != nil {
			return nil, fmt.Errorf("the id of the topic %s: %w", name, err)
		}
	}
	return t, nil
}

// askBrokers returns the answers of all running brokers, by id.
func (r *Restorer) askBrokers(ctx context.Context, what operations.CheckRestore) (map[int32]operations.RestoreChecked, error) {
	brokers, err := ask(ctx, r, kadm.NewClient(r.Client).ListBrokers)
	if err != nil {
		return nil, err
	}
	if len(brokers) == 0 {
		return nil, errors.New("the cluster has no running broker")
	}
	answers := make(map[int32]operations.RestoreChecked, len(brokers))
	for _, id := range brokers.NodeIDs() {
		answers[id], err = ask(ctx, r, func(ctx context.Context) (operations.RestoreChecked, error) {
			return client.CheckRestore(ctx, r.Client, id, what)
		})
		if err != nil {
			return nil, err
		}
	}
	return answers, nil
}

// checkBrokers fails unless all brokers read this bucket, and not a copy of it. It returns the users whose
// passwords are in the brokers' configuration.
func (r *Restorer) checkBrokers(ctx context.Context) (users []string, err error) {
	compare := func(probe string) (err error) {
		for range 3 { // a heartbeat of the owner may come between the reads
			if users, err = r.compareStores(ctx, probe); err == nil || probe != "" {
				break
			}
		}
		return err
	}
	if r.Rehearse { // it may not write a probe, and compares the heartbeat of the owner instead
		err = compare("")
	} else {
		err = bucket.WithProbe(ctx, r.Store, compare)
	}
	return users, err
}

func (r *Restorer) compareStores(ctx context.Context, probe string) (users []string, _ error) {
	want, err := bucket.Fingerprint(ctx, r.Store, probe)
	if err != nil {
		return nil, err
	}
	answers, err := r.askBrokers(ctx, operations.CheckRestore{Store: true, Probe: probe})
	if err != nil {
		return nil, err
	}
	var others []string
	for id, a := range answers {
		if users = append(users, a.ConfiguredUsers...); a.Fingerprint == "" || a.Fingerprint != want {
			others = append(others, fmt.Sprint("broker ", id))
		}
	}
	if len(others) == 0 {
		return users, nil
	}
	slices.Sort(others)
	return nil, fmt.Errorf("the cluster reads another bucket or prefix than this command, or a copy (%s): "+
		"give both the same remote.log.storage.url", strings.Join(others, ", "))
}

// awaited is a restored partition that is not yet known to be served.
type awaited struct {
	operations.RestoredPartition
	topic   string
	logEnd  int64 // the highest that a leader has reported
	served  bool
	problem string // why it is not served
}

// awaitServed returns when a leader has read the last restored record of every partition. It waits for as long as
// there is progress.
func (r *Restorer) awaitServed(ctx context.Context, topics []*Topic) error {
	var waiting []*awaited
	for _, t := range topics {
		for i := range t.Partitions {
			p := operations.RestoredPartition{TopicID: t.ID.String(), Index: i, End: t.End(i)}
			waiting = append(waiting, &awaited{RestoredPartition: p, topic: t.Name, problem: "it has no leader"})
		}
	}
	for progressed := time.Now(); len(waiting) > 0; {
		progress, err := r.checkServed(ctx, waiting[:min(len(waiting), checkedAtOnce)])
		if waiting = slices.DeleteFunc(waiting, func(p *awaited) bool { return p.served }); progress {
			progressed = time.Now()
			continue
		}
		if p := waiting[0]; time.Since(progressed) > stallTimeouts*r.Timeout {
			return errors.Join(fmt.Errorf("%s-%d was created, but is not served up to offset %d: %s\n"+
				"its leader keeps trying, and logs the cause; kserver restore verify checks the bucket", p.topic, p.Index, p.End, p.problem), err)
		}
		if err := clock.Wait(ctx, retryPause); err != nil {
			return err
		}
	}
	return nil
}

// checkServed updates the partitions with the answers of their leaders.
func (r *Restorer) checkServed(ctx context.Context, partitions []*awaited) (progress bool, _ error) {
	var what operations.CheckRestore
	for _, p := range partitions {
		what.Partitions = append(what.Partitions, p.RestoredPartition)
	}
	answers, err := r.askBrokers(ctx, what)
	for _, a := range answers {
		for i, state := range a.Partitions {
			if p := partitions[i]; state != nil && !p.served {
				progress = progress || state.Problem == "" || p.logEnd < min(state.LogEnd, p.End)
				p.logEnd, p.served, p.problem = max(p.logEnd, state.LogEnd), state.Problem == "", state.Problem
			}
		}
	}
	return progress, err
}

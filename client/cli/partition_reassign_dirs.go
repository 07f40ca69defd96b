package cli

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"

	"kserver/client"
)

// This file has the part of partition reassign that follows the "log_dirs" of a file (KIP-113). A map
// named dirs holds the log directory for each replica that the file gives one.

// unknownDirs returns a finding for each named directory that its broker does not have, or cannot use.
func (d disks) unknownDirs(dirs map[replica]string) []string {
	found := map[string]bool{}
	for r, dir := range dirs {
		var usable []string
		for _, one := range d.dirs[r.broker] {
			if one.Err == nil && (!one.IsCordoned || d.replicas[r].Dir == one.Dir) {
				usable = append(usable, one.Dir)
			}
		}
		switch {
		case len(d.dirs[r.broker]) == 0:
			found[fmt.Sprintf("broker %d does not list its log directories; give %q for it in log_dirs", r.broker, anyDir)] = true
		case !slices.Contains(usable, dir):
			found[fmt.Sprintf("broker %d has no usable log directory %.200q; it has %s", r.broker, dir, strings.Join(usable, ", "))] = true
		}
	}
	return slices.Sorted(maps.Keys(found))
}

// misplaced returns the target replicas of a move that are not in their log directory yet, or are
// moving out of it.
func (d disks) misplaced(m move, dirs map[replica]string) (list []replica) {
	for _, id := range m.to {
		r := replica{m.topicPartition, id}
		_, moving := d.futures[r]
		if dir, ok := dirs[r]; ok && (d.replicas[r].Dir != dir || moving) {
			list = append(list, r)
		}
	}
	return list
}

// startMovesInto starts the moves, and those between log directories. It names the directories first, so
// that a broker creates a new replica in the right one. A broker confirms a directory only once it has
// the replica, so the request is repeated afterwards.
func (cc *clusterClient) startMovesInto(moves []move, dirs map[replica]string) error {
	unconfirmed := maps.Clone(dirs)
	if err := requestDirs(cc, unconfirmed); err != nil {
		return err
	}
	if err := cc.startMoves(moves, assigned); err != nil {
		return err
	}
	for deadline := time.Now().Add(cc.conn.Timeout); len(unconfirmed) > 0; time.Sleep(retryPause) {
		if time.Now().After(deadline) {
			return client.Failf(client.ExitFailed, "the reassignment has started, but the log directory of %s is not confirmed; "+
				"run the command again", count(len(unconfirmed), "replica"))
		}
		if err := requestDirs(cc, unconfirmed); err != nil {
			return err
		}
	}
	return nil
}

// requestDirs asks the brokers to use the directories, and deletes those from dirs that they confirm.
func requestDirs(cc *clusterClient, dirs map[replica]string) error {
	requests := map[int32]kadm.AlterReplicaLogDirsReq{}
	for r, dir := range dirs {
		req := requests[r.broker]
		req.Add(dir, kadm.TopicsSet{r.topic: {r.index: {}}})
		requests[r.broker] = req
	}
	for _, broker := range slices.Sorted(maps.Keys(requests)) {
		ctx, cancel := cc.step()
		answers, err := cc.adm.AlterBrokerReplicaLogDirs(ctx, broker, requests[broker])
		cancel()
		if err != nil {
			return err
		}
		for _, a := range answers.Sorted() {
			r := replica{topicPartition{a.Topic, a.Partition}, broker}
			switch {
			case a.Err == nil:
				delete(dirs, r)
			case !errors.Is(a.Err, kerr.ReplicaNotAvailable):
				return client.ResponseError(fmt.Sprintf("the log directory of %s on broker %d", r.topicPartition, broker), a.Err, "")
			}
		}
	}
	return nil
}

// awaitGoals waits until the partitions have their target replicas, in the given log directories.
func awaitGoals(s *session, goals []move, dirs map[replica]string) error {
	to := map[topicPartition][]int32{}
	for _, m := range goals {
		to[m.topicPartition] = m.to
	}
	err := awaitMoves(s, cancelCommand(topicsOf(goals)), func(l *layout, p kadm.PartitionDetail) bool {
		target, ours := to[nameOf(p)]
		return ours && (l.isMoving(p) || !slices.Equal(p.Replicas, target))
	})
	if err != nil || len(dirs) == 0 {
		return err
	}
	idle := s.cluster.idleTimer()
	return s.await(task{name: "the move between log directories", unit: "replica", poll: func(ctx context.Context) (r remaining, err error) {
		l, err := s.cluster.layout(ctx)
		if err != nil {
			return r, err
		}
		goals = slices.DeleteFunc(goals, func(m move) bool { return !l.topics.Has(m.topic) })
		d, active := s.cluster.disks(ctx, l.involved(goals)), false
		for _, m := range goals {
			for _, at := range d.misplaced(m, dirs) {
				size := d.replicas[at].Size
				r.items, r.size, r.left = r.items+1, r.size+size, r.left+max(0, size-d.futures[at].Size)
				silent := len(d.dirs[at.broker]) == 0
				if reason := fmt.Sprintf("broker %d does not answer", at.broker); silent && !slices.Contains(r.waiting, reason) {
					r.waiting = append(r.waiting, reason)
				}
				active = active || silent || d.futures[at].Dir == dirs[at]
			}
		}
		if idle(active || r.items == 0) {
			return r, client.Failf(client.ExitFailed, "%s left in another log directory, but no move is in progress; see the broker's log",
				count(r.items, "replica"))
		}
		return r, nil
	}})
}

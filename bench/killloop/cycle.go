package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"kserver/bench/internal/launch"
	"kserver/cmd/kbench/wire"
)

// loop is one run.
type loop struct {
	*node
	o        *options
	rng      *rand.Rand
	promises *promises
	res      result

	connect, serving, firstAck launch.Durations
}

// run runs the whole test in a new directory and checks the result.
func run(ctx context.Context, o *options, out io.Writer) error {
	if o.nodes > 1 {
		return runCluster(ctx, o, out)
	}
	return o.InPlace("killloop", func(p *launch.Spec) error {
		l := &loop{
			node: &node{Spec: p}, o: o, rng: rand.New(rand.NewPCG(o.seed, 0)), promises: newPromises(o),
			res: result{Command: p.Command, Seed: o.seed, PowerLoss: o.powerLoss},
		}
		if err := onDisks(o, []*node{l.node}, func() error { return l.whole(ctx) }); err != nil {
			return err
		}
		l.res.Connect, l.res.Serving, l.res.FirstAck = l.connect.Summary(), l.serving.Summary(), l.firstAck.Summary()
		verdict := l.res.verdict(o)
		return errors.Join(verdict, l.res.write(out, verdict), l.res.writeJSON(o.jsonFile))
	})
}

// whole starts the broker, kills it the given number of times under load, and reads everything back.
func (l *loop) whole(ctx context.Context) (err error) {
	if err := l.start(ctx, l.createTopic); err != nil {
		return fmt.Errorf("first start: %w", err)
	}
	defer func() { err = errors.Join(err, l.process.Kill()) }()
	load, err := startProducers(ctx, l.o, l.promises, l.Addr())
	if err != nil {
		return err
	}
	defer load.close()
	churn := startChurn(ctx, l.o, l.promises, l.Addr())
	defer churn.close()
	var txns *transact
	if l.o.transactions > 0 {
		if txns, err = startTransactions(ctx, l.o, l.Addr()); err != nil {
			return err
		}
		defer txns.close()
	}
	for i := range l.o.cycles {
		if txns != nil {
			txns.replace()
		}
		if err := l.cycle(ctx, load); err != nil {
			return fmt.Errorf("cycle %d: %w", i+1, err)
		}
	}
	if txns != nil {
		if err := txns.check(ctx, &l.res); err != nil {
			return err
		}
	}
	if err := churn.check(&l.res); err != nil {
		return err
	}
	return load.check(ctx, l.o, []string{l.Addr()}, &l.res)
}

// cycle lets the broker serve for a random time, kills it and restarts it. Sometimes it also kills
// the broker during startup.
func (l *loop) cycle(ctx context.Context, load *load) error {
	up := l.o.minUp + time.Duration(l.rng.Int64N(int64(l.o.maxUp-l.o.minUp)+1))
	if err := l.serveFor(ctx, up); err != nil {
		return err
	}
	if l.o.lossy() {
		if err := errors.Join(l.promises.sync(l.disks[0].sync), l.serveFor(ctx, time.Duration(l.rng.Int64N(int64(up)+1)))); err != nil {
			return err
		}
	}
	if d, ok := load.firstAckSince(l.process.Started); ok && l.res.Kills > 0 {
		l.firstAck = append(l.firstAck, d)
	}
	if err := l.end(); err != nil {
		return err
	}
	l.res.Kills++
	if l.rng.Float64() < l.o.early {
		if err := l.killEarly(); err != nil {
			return err
		}
	}
	return l.start(ctx, func(*wire.Conn) error { return nil })
}

// end kills the broker, with a power loss if it has a disk of its own.
func (l *loop) end() error {
	defer l.promises.fault()
	if len(l.disks) == 0 {
		return l.process.Kill()
	}
	return losePower(l.rng, l.node)
}

// serveFor waits, and fails if the broker exits meanwhile.
func (l *loop) serveFor(ctx context.Context, d time.Duration) error {
	select {
	case <-time.After(d):
		return nil
	case <-l.process.Exited():
		return errors.New("the broker exited unexpectedly")
	case <-ctx.Done():
		return ctx.Err()
	}
}

// killEarly starts the broker and kills it within the time that a start has taken so far.
func (l *loop) killEarly() error {
	usual := 20 * time.Millisecond
	if n := len(l.serving); n > 0 {
		usual = l.serving[n-1]
	}
	p, err := l.Start()
	if err != nil {
		return err
	}
	time.Sleep(time.Duration(l.rng.Int64N(int64(usual) + 1)))
	l.res.EarlyKills++
	l.process = p
	return l.end()
}

// start starts the broker, calls prepare with a connection, and waits until every partition reports
// its end offset. Only restarts are counted.
func (l *loop) start(ctx context.Context, prepare func(*wire.Conn) error) (err error) {
	if l.process, err = l.Start(); err != nil {
		return err
	}
	defer func() {
		if err != nil {
			err = errors.Join(err, l.process.Kill())
		}
	}()
	conn, err := l.process.Connect(ctx, l.Addr(), l.o.startTimeout)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, conn.Close()) }()
	connected := time.Since(l.process.Started)
	if err := prepare(conn); err != nil {
		return err
	}
	err = l.process.Until(ctx, l.o.startTimeout, func() error {
		_, err := conn.Offsets(topic, l.partitions(), wire.LatestOffset)
		return err
	})
	if err != nil {
		return err
	}
	if l.res.Kills > 0 {
		l.connect = append(l.connect, connected)
		l.serving = append(l.serving, time.Since(l.process.Started))
	}
	return nil
}

func (l *loop) partitions() []int32 {
	ps := make([]int32, l.o.partitions)
	for i := range ps {
		ps[i] = int32(i)
	}
	return ps
}

func (l *loop) createTopic(conn *wire.Conn) error { return createTopic(l.process, conn, l.o) }

func createTopic(p *launch.Process, conn *wire.Conn, o *options) error {
	return p.Until(context.Background(), o.startTimeout, func() error {
		err := conn.CreateTopic(topic, o.partitions)
		if errors.Is(err, kerr.TopicAlreadyExists) {
			return nil // an attempt that timed out has succeeded
		}
		return err
	})
}

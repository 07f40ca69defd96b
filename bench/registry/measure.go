package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"sync"
	"sync/atomic"
	"time"

	"kserver/bench/internal/launch"
	"kserver/bench/internal/observe"
	"kserver/cmd/kbench/process"
)

// server is a registry under test.
type server struct {
	name  string
	place *launch.Place
	// url is the root of Confluent's API.
	url string
	// load stores all versions, and returns the id of each.
	load func(context.Context, *http.Client) (ids []int, _ error)
}

type result struct {
	start            launch.Summary
	started, used    process.Usage // after the last start, and after the lookups
	lookupsPerSecond float64
	cpuPerLookup     time.Duration
}

// measure loads a server, restarts it, and sends lookups to the last of its processes.
func (o *options) measure(ctx context.Context, s server) (*result, error) {
	client := &http.Client{Timeout: timeout, Transport: &http.Transport{MaxIdleConnsPerHost: o.clients, DisableCompression: true}}
	var ids []int
	err := s.run(client, func(p *launch.Process) error {
		err := p.Until(ctx, timeout, func() error { return get(ctx, client, s.url+"/subjects", "[]") })
		if err != nil {
			return err
		}
		began, cpu := time.Now(), observe.CPU(p.PID())
		if ids, err = s.load(ctx, client); err == nil {
			o.log("%s: loaded in %.1f s, with %.1f s of CPU", s.name, time.Since(began).Seconds(), (observe.CPU(p.PID()) - cpu).Seconds())
		}
		return err
	})
	var r result
	var starts launch.Durations
	last := version(o.versions - 1)
	lastURL := fmt.Sprintf("%s/subjects/%s/versions/%d", s.url, last.subject(), last.number())
	for err == nil && len(starts) < o.starts {
		err = s.run(client, func(p *launch.Process) error {
			if err := p.Until(ctx, timeout, func() error { return get(ctx, client, lastURL, last.marker()) }); err != nil {
				return err
			}
			starts = append(starts, time.Since(p.Started))
			if o.log("%s: started in %.3f s", s.name, starts[len(starts)-1].Seconds()); len(starts) < o.starts {
				return nil
			}
			return o.measureLookups(ctx, p.PID(), &r, func(ctx context.Context, v version) error {
				return get(ctx, client, fmt.Sprintf("%s/schemas/ids/%d", s.url, ids[v]), v.marker())
			})
		})
	}
	if err != nil {
		return nil, err
	}
	r.start = starts.Summary()
	return &r, nil
}

// run starts the server, calls f, and stops the server cleanly.
func (s server) run(client *http.Client, f func(*launch.Process) error) error {
	p, err := s.place.Start()
	if err != nil {
		return err
	}
	err = f(p)
	client.CloseIdleConnections()
	return errors.Join(err, p.Terminate(timeout))
}

// measureLookups first asks for every id once, which shows that none is lost, fills caches and lets a JVM
// compile its code. Then it counts lookups of random ids.
func (o *options) measureLookups(ctx context.Context, pid int, r *result, lookup func(context.Context, version) error) (err error) {
	if r.started, err = process.Read(pid); err != nil {
		return err
	}
	if err := o.forEach(ctx, o.versions, func(ctx context.Context, i int) error { return lookup(ctx, version(i)) }); err != nil {
		return err
	}
	before, err := process.Read(pid)
	if err != nil {
		return err
	}
	var lookups atomic.Int64
	began := time.Now()
	err = o.forEach(ctx, o.clients, func(ctx context.Context, _ int) error {
		for more := true; more; more = time.Since(began) < o.duration {
			if err := lookup(ctx, version(rand.IntN(o.versions))); err != nil {
				return err
			}
			lookups.Add(1)
		}
		return nil
	})
	if err != nil {
		return err
	}
	r.lookupsPerSecond = float64(lookups.Load()) / time.Since(began).Seconds()
	r.used, err = process.Read(pid)
	r.cpuPerLookup = (r.used.CPU() - before.CPU()) / time.Duration(lookups.Load())
	return err
}

// forEach calls f for 0 to n-1 on all clients, until the first error.
func (o *options) forEach(ctx context.Context, n int, f func(context.Context, int) error) error {
	ctx, fail := context.WithCancelCause(ctx)
	defer fail(nil)
	var next atomic.Int64
	var clients sync.WaitGroup
	for range o.clients {
		clients.Go(func() {
			for i := int(next.Add(1) - 1); i < n && ctx.Err() == nil; i = int(next.Add(1) - 1) {
				if err := f(ctx, i); err != nil {
					fail(err)
				}
			}
		})
	}
	clients.Wait()
	return context.Cause(ctx)
}

// get fails unless the response contains a text.
func get(ctx context.Context, client *http.Client, url, want string) error {
	body, err := send(ctx, client, http.MethodGet, url, "", nil)
	if err == nil && !bytes.Contains(body, []byte(want)) {
		return fmt.Errorf("GET %s: the response lacks %q: %.300s", url, want, body)
	}
	return err
}

func send(ctx context.Context, client *http.Client, method, url, contentType string, body []byte) ([]byte, error) {
	request, err := http.NewRequestWithContext(ctx, method, url, bytes.NewReader(body))
	if err != nil {
		return nil, err
	}
	if contentType != "" {
		request.Header.Set("Content-Type", contentType)
	}
	resp, err := client.Do(request)
	if err != nil {
		return nil, err
	}
	defer resp.Body.Close()
	if body, err = io.ReadAll(resp.Body); err == nil && resp.StatusCode/100 != 2 {
		err = fmt.Errorf("%s %s: %s: %.300s", method, url, resp.Status, body)
	}
	return body, err
}

package link

import (
	"testing"
	"time"
)

// kafkaQuota imitates Kafka's: it measures the bytes of the last 11 s over at least 10 s, and accepts every request.
type kafkaQuota struct {
	rate int
	at   []time.Time // of the requests, which have batchBytes each
}

const batchBytes = 16 << 10

func (k *kafkaQuota) take(now time.Time) time.Duration {
	k.at = append(k.at, now)
	for now.Sub(k.at[0]) >= 11*time.Second {
		k.at = k.at[1:]
	}
	return max(0, time.Duration(len(k.at)*batchBytes)*time.Second/time.Duration(k.rate)-max(now.Sub(k.at[0]), 10*time.Second))
}

func TestProduceQuotaHoldsWithManyProducers(t *testing.T) {
	const producers, roundTrip, warmUp, measured = 64, 10 * time.Millisecond, 2 * time.Minute, 5 * time.Minute
	for _, rate := range []int{20_000, 200_000, 5_000_000} {
		var q produceQuota
		source, began, total := kafkaQuota{rate: rate}, time.Unix(1, 0), 0
		for now := began; now.Sub(began) < warmUp+measured; now = now.Add(roundTrip) {
			sent := 0
			q.blocked = false
			for sent < producers && q.admit(new(forwardRequest), batchBytes, now) {
				sent++
			}
			for range sent {
				q.release(batchBytes)
				q.responded(batchBytes, source.take(now), now)
			}
			if now.Sub(began) >= warmUp {
				total += sent * batchBytes
			}
		}
		if share := float64(total) / measured.Seconds() / float64(rate); share < 0.9 || share > 1.2 {
			t.Errorf("%d bytes/s: the link sends %.2f times that", rate, share)
		}
	}
}

func TestProduceQuotaAdmitsWholeRequestsInOrder(t *testing.T) {
	var q produceQuota
	now, first, second, third := time.Unix(1, 0), new(forwardRequest), new(forwardRequest), new(forwardRequest)
	expect := func(of *forwardRequest, want bool, why string) {
		t.Helper()
		if q.admit(of, batchBytes, now) != want {
			t.Fatal(why)
		}
	}
	q.responded(batchBytes, time.Minute, now)
	q.responded(batchBytes, time.Second, now)
	now = now.Add(time.Second)
	expect(first, false, "a shorter pause ends a longer one")
	now = now.Add(time.Minute)
	expect(second, false, "a new request overtakes one that waits")
	q.blocked = false
	expect(first, true, "the pause does not end")
	expect(first, true, "a request is split")
	expect(second, false, "two requests are in flight after a pause")
	q.release(2 * batchBytes)
	expect(third, false, "a new request overtakes one that waits")
}

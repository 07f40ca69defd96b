package main

import (
	"encoding/binary"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/bench/hostile/malformed"
)

// garbage sends random bytes, bare or as frames, and frames whose header names a real key.
func (a *attack) garbage(n int) {
	a.each(n, func(s *session, rng *rand.Rand) {
		p := malformed.RandomBytes(rng, rng.IntN(3000))
		switch rng.IntN(3) {
		case 0:
		case 1:
			p = frame(p)
		default:
			head := binary.BigEndian.AppendUint16(nil, uint16(rng.IntN(kmsg.MaxKey+2)))
			head = binary.BigEndian.AppendUint16(head, uint16(rng.IntN(20)))
			p = frame(append(head, p...))
		}
		s.send(p)
	})
}

// damaged sends valid requests after corrupting them.
func (a *attack) damaged(n int) {
	a.each(n, func(s *session, rng *rand.Rand) {
		body := malformed.Encode(malformed.Request(rng), rng.Int32())[4:]
		const keepHead = 8 // key, version and correlation id; the garbage attack corrupts those
		p := slices.Clone(body[min(keepHead, len(body)):])
		for range 1 + rng.IntN(3) {
			p = malformed.Damage(rng, p)
		}
		s.send(frame(append(body[:min(keepHead, len(body)):min(keepHead, len(body))], p...)))
	})
}

// counts sends requests with a count that exceeds the frame, and requests with very many tiny
// elements.
func (a *attack) counts(n int) {
	a.each(n, func(s *session, rng *rand.Rand) {
		switch rng.IntN(4) {
		case 0:
			s.send(frame(malformed.ManyTags(rng)))
		case 1:
			s.send(frame(malformed.ManyElements(rng)))
		default:
			body := malformed.Encode(malformed.Request(rng), rng.Int32())[4:]
			s.send(frame(malformed.PutCount(rng, body, min(len(body)-1, 8+rng.IntN(max(1, len(body)-8))))))
		}
	})
}

// requests sends every key and version in turn, with valid, extreme and random values.
func (a *attack) requests(n int) {
	a.each(n, func(s *session, rng *rand.Rand) { s.send(malformed.Encode(malformed.Request(rng), rng.Int32())) })
}

// bombTimeout is the timeout for the response to a decompression bomb.
const bombTimeout = 5 * time.Second

// batches sends corrupt record batches in otherwise valid Produce requests.
func (a *attack) batches(n int) {
	a.each(n, func(s *session, rng *rand.Rand) {
		s.send(malformed.Encode(malformed.Produce(malformed.Topic(rng), int16(rng.IntN(3)-1), malformed.DamagedBatch(rng)), rng.Int32()))
	})
}

// bombs sends decompression bombs and batches with false declared sizes.
func (a *attack) bombs(n int) {
	malformed.Bomb(rand.New(rand.NewPCG(1, 1))) // builds the compressed batches
	a.each(n, func(s *session, rng *rand.Rand) {
		s.responseTimeout = bombTimeout // each request must get an error response
		s.send(malformed.Encode(malformed.Produce(malformed.Topic(rng), 1, malformed.Bomb(rng)), rng.Int32()))
	})
}

package quorum

import (
	"cmp"
	"encoding/binary"
	"hash/crc32"
	"slices"
)

// A batch or a snapshot may exceed the request size limit of another controller. Its Raft message is
// then split into fragments, each sent in its own Message:
//
//	0 | CRC-32 of the whole message | its size | position of the fragment | bytes
//
// The numbers are 32 bits wide. No Raft message starts with a 0 byte. If a fragment is lost, the whole
// message is lost, and Raft sends it again.
const fragmentHeaderBytes = 13

// envelopeBytes is an upper bound on the size of a request without its Raft messages.
const envelopeBytes = 1 << 10

// SetLimit records the largest request size that another controller accepts; 0 means unknown. It may
// be called from any goroutine.
func (q *Quorum) SetLimit(node int32, bytes int) { q.limits.Store(node, bytes) }

// payloadLimit returns how many bytes of Raft messages fit in one Message to node.
func (q *Quorum) payloadLimit(node int32) int {
	stored, _ := q.limits.Load(node)
	limit, _ := stored.(int)
	return max(cmp.Or(limit, q.cfg.MaxMessageBytes)-envelopeBytes, envelopeBytes)
}

// wireBytes returns an upper bound on the encoded size of Raft messages, including their length prefixes.
func wireBytes(raft [][]byte) (n int) {
	for _, b := range raft {
		n += binary.MaxVarintLen32 + len(b)
	}
	return n
}

// transmit sends m, in several parts if it is too large.
func (q *Quorum) transmit(to Member, m Message) {
	maxBytes := q.payloadLimit(to.ID)
	if wireBytes(m.Raft) <= maxBytes {
		q.cfg.Send(to, m)
		return
	}
	for _, whole := range m.Raft {
		for _, part := range fragments(whole, maxBytes) {
			q.cfg.Send(to, Message{From: m.From, Empty: m.Empty, Raft: [][]byte{part}})
		}
	}
}

// fragments splits a raft message into fragments of at most size bytes, unless it fits as it is.
func fragments(whole []byte, size int) (out [][]byte) {
	if len(whole) <= size {
		return [][]byte{whole}
	}
	header := binary.BigEndian.AppendUint32([]byte{0}, crc32.ChecksumIEEE(whole))
	header = binary.BigEndian.AppendUint32(header, uint32(len(whole)))
	position := 0
	for piece := range slices.Chunk(whole, size-fragmentHeaderBytes) {
		out = append(out, append(binary.BigEndian.AppendUint32(slices.Clone(header), uint32(position)), piece...))
		position += len(piece)
	}
	return out
}

// assembly buffers the fragments received so far. One buffer is enough, because only the leader sends fragments.
type assembly []byte

// add takes an element of Message.Raft, and returns a raft message when one is complete.
func (a *assembly) add(b []byte) (whole []byte, ok bool) {
	if len(b) < fragmentHeaderBytes || b[0] != 0 {
		return b, true
	}
	sum, size, position := binary.BigEndian.Uint32(b[1:]), binary.BigEndian.Uint32(b[5:]), binary.BigEndian.Uint32(b[9:])
	if int(position) != len(*a) {
		*a = nil
		if position > 0 {
			return nil, false
		}
	}
	if *a = append(*a, b[fragmentHeaderBytes:]...); len(*a) < int(size) {
		return nil, false
	}
	whole, *a = *a, nil
	return whole, crc32.ChecksumIEEE(whole) == sum
}

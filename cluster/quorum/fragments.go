package quorum

import (
	"cmp"
	"encoding/binary"
	"hash/crc32"
	"slices"
)

// A batch or a snapshot may be larger than the requests that another controller reads. Its raft message
// then travels in fragments, each in a Message of its own:
//
//	0 | CRC-32 of the whole message | its size | position of the fragment | bytes
//
// The numbers have 32 bits. No raft message begins with 0. If a fragment is lost, so is the message, and
// raft sends it again.
const fragmentHeaderBytes = 13

// envelopeBytes is more than a request needs around its raft messages.
const envelopeBytes = 1 << 10

// SetLimit records the size of the largest request that another controller reads; 0 means that it has not
// said so. It may be called from any goroutine.
func (q *Quorum) SetLimit(node int32, bytes int) { q.limits.Store(node, bytes) }

// room is how many bytes of raft messages fit into one Message for a node.
func (q *Quorum) room(node int32) int {
	stored, _ := q.limits.Load(node)
	limit, _ := stored.(int)
	return max(cmp.Or(limit, q.cfg.MaxMessageBytes)-envelopeBytes, envelopeBytes)
}

// wireBytes is at least what raft messages take in a request, with their lengths.
func wireBytes(raft [][]byte) (n int) {
	for _, b := range raft {
		n += binary.MaxVarintLen32 + len(b)
	}
	return n
}

// transmit sends m, in several parts if it is too large.
func (q *Quorum) transmit(to Member, m Message) {
	room := q.room(to.ID)
	if wireBytes(m.Raft) <= room {
		q.cfg.Send(to, m)
		return
	}
	for _, whole := range m.Raft {
		for _, part := range fragments(whole, room) {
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

// assembly is the start of the message whose fragments are arriving. One is enough: only the leader sends any.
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

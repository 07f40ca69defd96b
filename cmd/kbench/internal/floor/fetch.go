package floor

import (
	"encoding/binary"
	"errors"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
	"golang.org/x/sys/unix"
)

// fetchVersion is the only supported Fetch version: the last one that uses topic names.
const fetchVersion = 12

// fetch responds with the records of the first partition that has any, and with no records for the
// others. It waits for records up to the request's maximum wait time.
func (c *conn) fetch(corr uint32, body []byte) error {
	req := kmsg.NewPtrFetchRequest()
	req.Version = fetchVersion
	r := &c.reader
	r.Src = body
	kmsg.SkipTags(r)
	if err := req.ReadFrom(r.Src); err != nil {
		return err
	}
	until := time.Now().Add(time.Duration(req.MaxWaitMillis) * time.Millisecond)
	for {
		appended := c.server.appended()
		resp, found := c.look(req)
		if found.in != nil {
			return c.sendRecords(corr, resp, found)
		}
		if err := c.flush(); err != nil {
			return err
		}
		if !c.server.wait(appended, until) {
			c.answer(corr, resp)
			return nil
		}
	}
}

// records are bytes of a partition's file.
type records struct {
	in               *partition // nil when there are none
	position, length int64
}

// look builds the response to a request from the records that exist now.
func (c *conn) look(req *kmsg.FetchRequest) (*kmsg.FetchResponse, records) {
	resp := kmsg.NewPtrFetchResponse()
	resp.Version = fetchVersion
	var found records
	for _, rt := range req.Topics {
		t := kmsg.NewFetchResponseTopic()
		t.Topic = rt.Topic
		for _, rp := range rt.Partitions {
			p := kmsg.NewFetchResponseTopicPartition()
			p.Partition = rp.Partition
			log := c.server.partition(rt.Topic, rp.Partition)
			if log == nil {
				p.ErrorCode = kerr.UnknownTopicOrPartition.Code
			} else {
				at, size, next := log.find(rp.FetchOffset)
				p.HighWatermark, p.LastStableOffset, p.LogStartOffset = next, next, 0
				if found.in == nil && at < size {
					found = records{log, at, min(size-at, int64(min(rp.PartitionMaxBytes, req.MaxBytes)))}
					// The records come last in the response, so their partition and topic must also be last.
					resp.Topics = append(resp.Topics, kmsg.FetchResponseTopic{Topic: rt.Topic, Partitions: []kmsg.FetchResponseTopicPartition{p}})
					continue
				}
			}
			t.Partitions = append(t.Partitions, p)
		}
		if len(t.Partitions) > 0 {
			resp.Topics = append([]kmsg.FetchResponseTopic{t}, resp.Topics...)
		}
	}
	return resp, found
}

// fetchTail follows the records of the last partition: the empty tag sections of the partition, the topic and the response.
var fetchTail = []byte{0, 0, 0}

// sendRecords sends the response, with the found records in its last partition.
func (c *conn) sendRecords(corr uint32, resp *kmsg.FetchResponse, found records) error {
	t := &resp.Topics[len(resp.Topics)-1]
	t.Partitions[len(t.Partitions)-1].RecordBatches = nil
	start := len(c.out)
	c.answer(corr, resp)
	const none = 1 // bytes that say there are no records
	c.out = c.out[:len(c.out)-none-len(fetchTail)]
	c.out = binary.AppendUvarint(c.out, uint64(found.length)+1)
	size := len(c.out) - start - 4 + int(found.length) + len(fetchTail)
	binary.BigEndian.PutUint32(c.out[start:], uint32(size))
	raw, err := c.tcp.SyscallConn()
	if err != nil {
		return err
	}
	left := int(found.length)
	var sendErr error
	err = raw.Write(func(fd uintptr) bool {
		// The kernel holds the header back until the file data follows, so that both are sent together.
		for len(c.out) > 0 && sendErr == nil {
			var n int
			if n, sendErr = unix.SendmsgN(int(fd), c.out, nil, nil, unix.MSG_MORE|unix.MSG_NOSIGNAL); sendErr == nil {
				c.out = c.out[:copy(c.out, c.out[n:])]
			}
		}
		for left > 0 && sendErr == nil {
			var n int
			if n, sendErr = unix.Sendfile(int(fd), int(found.in.file.Fd()), &found.position, left); sendErr == nil {
				if left -= n; n == 0 {
					sendErr = errors.New("a log file is shorter than expected")
				}
			}
		}
		if sendErr == unix.EAGAIN || sendErr == unix.EINTR {
			sendErr = nil
			return false
		}
		return true
	})
	c.out = append(c.out, fetchTail...)
	return errors.Join(err, sendErr)
}

package floor

import (
	"fmt"

	"github.com/twmb/franz-go/pkg/kbin"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// served holds the lowest and highest version of each supported API.
var served = map[kmsg.Key][2]int16{
	kmsg.Produce:      {produceVersion, produceVersion},
	kmsg.Fetch:        {fetchVersion, fetchVersion},
	kmsg.ListOffsets:  {4, 7},
	kmsg.Metadata:     {5, 9},
	kmsg.ApiVersions:  {0, kmsg.NewPtrApiVersionsRequest().MaxVersion()},
	kmsg.CreateTopics: {2, 6},
	kmsg.DeleteTopics: {1, 5},
}

// admin handles all requests except Produce and Fetch.
func (c *conn) admin(key, version int16, corr uint32, body []byte) error {
	req := kmsg.RequestForKey(key)
	v, ok := served[kmsg.Key(key)]
	if !ok || version < v[0] || version > v[1] { // request has taken Produce and Fetch of their only version
		return fmt.Errorf("cannot decode a request with API key %d, version %d", key, version)
	}
	req.SetVersion(version)
	if req.IsFlexible() {
		r := kbin.Reader{Src: body}
		kmsg.SkipTags(&r)
		body = r.Src
	}
	if err := req.ReadFrom(body); err != nil {
		return err
	}
	var resp kmsg.Response
	var err error
	switch req := req.(type) {
	case *kmsg.ApiVersionsRequest:
		resp = apiVersions()
	case *kmsg.MetadataRequest:
		resp = c.server.metadata(req)
	case *kmsg.CreateTopicsRequest:
		resp, err = c.server.create(req)
	case *kmsg.DeleteTopicsRequest:
		resp, err = c.server.delete(req)
	case *kmsg.ListOffsetsRequest:
		resp = c.server.listOffsets(req)
	}
	if err != nil {
		return err
	}
	resp.SetVersion(version)
	c.answer(corr, resp)
	return nil
}

func apiVersions() *kmsg.ApiVersionsResponse {
	resp := kmsg.NewPtrApiVersionsResponse()
	for key, v := range served {
		resp.ApiKeys = append(resp.ApiKeys, kmsg.ApiVersionsResponseApiKey{ApiKey: int16(key), MinVersion: v[0], MaxVersion: v[1]})
	}
	return resp
}

func (s *Server) metadata(req *kmsg.MetadataRequest) *kmsg.MetadataResponse {
	resp := kmsg.NewPtrMetadataResponse()
	resp.Brokers = []kmsg.MetadataResponseBroker{{NodeID: 1, Host: s.Address().IP.String(), Port: int32(s.Address().Port)}}
	resp.ControllerID = 1
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, rt := range req.Topics {
		t := kmsg.NewMetadataResponseTopic()
		t.Topic = rt.Topic
		if rt.Topic == nil || s.topics[*rt.Topic] == nil {
			t.ErrorCode = kerr.UnknownTopicOrPartition.Code
		} else {
			for i := range s.topics[*rt.Topic] {
				p := kmsg.NewMetadataResponseTopicPartition()
				p.Partition, p.Leader, p.LeaderEpoch, p.Replicas, p.ISR = int32(i), 1, -1, []int32{1}, []int32{1}
				t.Partitions = append(t.Partitions, p)
			}
		}
		resp.Topics = append(resp.Topics, t)
	}
	return resp
}

func (s *Server) create(req *kmsg.CreateTopicsRequest) (*kmsg.CreateTopicsResponse, error) {
	resp := kmsg.NewPtrCreateTopicsResponse()
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, rt := range req.Topics {
		t := kmsg.NewCreateTopicsResponseTopic()
		t.Topic = rt.Topic
		if s.topics[rt.Topic] != nil {
			t.ErrorCode = kerr.TopicAlreadyExists.Code
		} else {
			made, err := newTopic(s.dir, rt.Topic, int(rt.NumPartitions))
			if err != nil {
				return nil, err
			}
			s.topics[rt.Topic] = made
		}
		resp.Topics = append(resp.Topics, t)
	}
	return resp, nil
}

// delete removes topics. A connection that still uses one of them fails.
func (s *Server) delete(req *kmsg.DeleteTopicsRequest) (*kmsg.DeleteTopicsResponse, error) {
	resp := kmsg.NewPtrDeleteTopicsResponse()
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, name := range req.TopicNames {
		t := kmsg.NewDeleteTopicsResponseTopic()
		t.Topic = &name
		deleted, ok := s.topics[name]
		if !ok {
			t.ErrorCode = kerr.UnknownTopicOrPartition.Code
		}
		delete(s.topics, name)
		if err := deleted.close(); err != nil {
			return nil, err
		}
		resp.Topics = append(resp.Topics, t)
	}
	return resp, nil
}

func (s *Server) listOffsets(req *kmsg.ListOffsetsRequest) *kmsg.ListOffsetsResponse {
	const latest = -1
	resp := kmsg.NewPtrListOffsetsResponse()
	for _, rt := range req.Topics {
		t := kmsg.NewListOffsetsResponseTopic()
		t.Topic = rt.Topic
		for _, rp := range rt.Partitions {
			p := kmsg.NewListOffsetsResponseTopicPartition()
			p.Partition, p.LeaderEpoch, p.Offset = rp.Partition, -1, 0
			switch log := s.partition(rt.Topic, rp.Partition); {
			case log == nil:
				p.ErrorCode = kerr.UnknownTopicOrPartition.Code
			case rp.Timestamp == latest:
				_, _, p.Offset = log.find(0)
			}
			t.Partitions = append(t.Partitions, p)
		}
		resp.Topics = append(resp.Topics, t)
	}
	return resp
}

package streams

import "kserver/protocol/flexible"

// This file encodes and decodes record values in Kafka's schemas, without the leading version. If a
// value is corrupt, the Read functions leave the error in the Reader.

// Append writes the value of StreamsGroupTopology.
func (t *Topology) Append(dst []byte) []byte {
	dst = flexible.AppendInt32(dst, t.Epoch)
	dst = flexible.AppendLength(dst, len(t.Subtopologies))
	for i := range t.Subtopologies {
		s := &t.Subtopologies[i]
		dst = flexible.AppendString(dst, s.ID)
		dst = flexible.AppendStrings(dst, s.SourceTopics)
		dst = flexible.AppendStrings(dst, s.SourcePatterns)
		dst = appendInternalTopics(dst, s.Changelogs)
		dst = flexible.AppendStrings(dst, s.RepartitionSinks)
		dst = appendInternalTopics(dst, s.RepartitionSources)
		dst = flexible.AppendLength(dst, len(s.Copartitioned))
		for _, g := range s.Copartitioned {
			for _, places := range [][]int16{g.SourceTopics, g.SourcePatterns, g.RepartitionSources} {
				dst = flexible.AppendLength(dst, len(places))
				for _, i := range places {
					dst = flexible.AppendInt16(dst, i)
				}
			}
			dst = flexible.NoTags(dst)
		}
		dst = flexible.NoTags(dst)
	}
	return flexible.NoTags(dst)
}

func appendInternalTopics(dst []byte, topics []InternalTopic) []byte {
	dst = flexible.AppendLength(dst, len(topics))
	for _, t := range topics {
		dst = flexible.AppendString(dst, t.Name)
		dst = flexible.AppendInt32(dst, t.Partitions)
		dst = flexible.AppendInt16(dst, t.ReplicationFactor)
		dst = AppendConfigs(dst, t.Configs)
		dst = flexible.NoTags(dst)
	}
	return dst
}

// ReadTopology reads what Append wrote. It sorts the subtopologies, because Kafka may write them in
// another order.
func ReadTopology(r *flexible.Reader) *Topology {
	t := &Topology{Epoch: r.Int32(), Subtopologies: make([]Subtopology, r.Length(8))}
	for i := range t.Subtopologies {
		s := Subtopology{ID: r.String(), SourceTopics: r.Strings(), SourcePatterns: r.Strings()}
		s.Changelogs = readInternalTopics(r)
		s.RepartitionSinks = r.Strings()
		s.RepartitionSources = readInternalTopics(r)
		for range r.Length(4) {
			s.Copartitioned = append(s.Copartitioned, CopartitionGroup{readInt16s(r), readInt16s(r), readInt16s(r)})
			r.Tags(nil)
		}
		r.Tags(nil)
		t.Subtopologies[i] = s
	}
	r.Tags(nil)
	t.order()
	return t
}

func readInternalTopics(r *flexible.Reader) (topics []InternalTopic) {
	for range r.Length(9) {
		topics = append(topics, InternalTopic{Name: r.String(), Partitions: r.Int32(), ReplicationFactor: r.Int16(), Configs: ReadConfigs(r)})
		r.Tags(nil)
	}
	return topics
}

func readInt16s(r *flexible.Reader) (list []int16) {
	for range r.Length(2) {
		list = append(list, r.Int16())
	}
	return list
}

// AppendConfigs writes pairs of keys and values.
func AppendConfigs(dst []byte, configs []Config) []byte {
	dst = flexible.AppendLength(dst, len(configs))
	for _, c := range configs {
		dst = flexible.AppendString(dst, c.Key)
		dst = flexible.AppendString(dst, c.Value)
		dst = flexible.NoTags(dst)
	}
	return dst
}

// ReadConfigs reads what AppendConfigs wrote.
func ReadConfigs(r *flexible.Reader) (configs []Config) {
	for range r.Length(3) {
		configs = append(configs, Config{Key: r.String(), Value: r.String()})
		r.Tags(nil)
	}
	return configs
}

// Append writes the value of StreamsGroupTargetAssignmentMember.
func (a Assignment) Append(dst []byte) []byte {
	return flexible.NoTags(a.appendTasks(dst, false))
}

// appendTasks writes the tasks of each role. If epochs is set, it includes the epochs of the active tasks.
func (a Assignment) appendTasks(dst []byte, epochs bool) []byte {
	dst = appendTasks(dst, a.Active, epochs)
	dst = appendTasks(dst, a.Standby, false)
	return appendTasks(dst, a.Warmup, false)
}

func appendTasks(dst []byte, tasks Tasks, epochs bool) []byte {
	n := 0
	for range tasks.BySubtopology() {
		n++
	}
	dst = flexible.AppendLength(dst, n)
	for id, tasks := range tasks.BySubtopology() {
		dst = flexible.AppendString(dst, id)
		dst = flexible.AppendLength(dst, len(tasks))
		since := flexible.AppendLength(nil, len(tasks))
		for _, t := range tasks {
			dst = flexible.AppendInt32(dst, t.Partition)
			since = flexible.AppendInt32(since, t.Epoch)
		}
		var tags flexible.TagWriter
		if epochs {
			tags.Add(0, since)
		}
		dst = tags.AppendTo(dst)
	}
	return dst
}

// ReadAssignment reads what Assignment.Append wrote.
func ReadAssignment(r *flexible.Reader) Assignment {
	a := readAssignment(r, 0)
	r.Tags(nil)
	return a
}

func readAssignment(r *flexible.Reader, memberEpoch int32) Assignment {
	return Assignment{Active: readTasks(r, memberEpoch), Standby: readTasks(r, 0), Warmup: readTasks(r, 0)}
}

// readTasks reads the tasks of one role. Tasks without a stored epoch get epoch.
func readTasks(r *flexible.Reader, epoch int32) Tasks {
	var tasks []Task
	for range r.Length(3) {
		id, partitions := r.String(), r.Int32s()
		var epochs []int32
		r.Tags(func(tag uint64, f *flexible.Reader) bool {
			if tag == 0 {
				epochs = f.NullableInt32s()
			}
			return tag == 0
		})
		for i, p := range partitions {
			t := Task{TaskID{id, p}, epoch}
			if i < len(epochs) {
				t.Epoch = epochs[i]
			}
			tasks = append(tasks, t)
		}
	}
	return NewTasks(tasks)
}

// Append writes the value of StreamsGroupCurrentMemberAssignment.
func (c Current) Append(dst []byte) []byte {
	dst = flexible.AppendInt32(dst, c.Epoch)
	dst = flexible.AppendInt32(dst, c.PreviousEpoch)
	dst = append(dst, byte(c.State))
	dst = c.Assigned.appendTasks(dst, true)
	return flexible.NoTags(c.Revoking.appendTasks(dst, true))
}

// ReadCurrent reads what Current.Append wrote.
func ReadCurrent(r *flexible.Reader) Current {
	c := Current{Epoch: r.Int32(), PreviousEpoch: r.Int32(), State: State(r.Int8())}
	c.Assigned, c.Revoking = readAssignment(r, c.Epoch), readAssignment(r, c.Epoch)
	r.Tags(nil)
	return c
}

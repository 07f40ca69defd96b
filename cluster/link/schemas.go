package link

import (
	"errors"
	"fmt"
	"slices"

	"kserver/cluster/configs"
	"kserver/cluster/metadata"
	"kserver/internal/serial"
	"kserver/protocol"
	"kserver/protocol/operations"
)

// Records name their schemas by id, so the source's _schemas gets a mirror, which the local registry serves. If it cannot, that is
// no fault of the link: the operator can import the schemas. Either way, new ids avoid the source's (catalog.Catalog.Linked).

const schemasOmitted = "schemas, if the source has any: copy them with kserver schema import, " +
	"or the ids in its records are unknown here or mean other schemas"

var errLocalSchemas = errors.New("this cluster has schemas of its own")

// surveySchemas decides whether to plan a new mirror of the source's _schemas.
func (l *link) surveySchemas(s *survey) {
	const name = protocol.SchemasTopic
	switch image := l.m.image(); {
	case l.selects.excludes(name), image.PromotedBy(&l.Link).Has(name):
		s.notice(name, "", "it is excluded, or was promoted and then deleted here")
	case !l.selects.topic(name) && !image.ServesSchemaRegistry():
		s.notice(name, "", "--topics does not name it, and no broker has schema.registry.listeners")
	default:
		s.add(name)
	}
}

// checkSchemas returns an error if want is a mirror of _schemas that the registry could not serve.
func checkSchemas(want *metadata.MirrorTopic) error {
	if want.Name == protocol.SchemasTopic && (want.Partitions != 1 || !configs.OnlyCompacts(want.Configs)) {
		return errors.New("the schema registry needs one partition and cleanup.policy=compact: " +
			"to do without the source's, use --exclude-topics and kserver schema import")
	}
	return nil
}

// planSchemas completes want for a new mirror of _schemas, or says why the registry could not serve one.
func (l *link) planSchemas(t *serial.Task, c *catalog, returning *failback, want *metadata.MirrorTopic) error {
	key := operations.Partition{Topic: want.Name}
	if local, exists := l.m.image().Topic(want.Name); exists {
		resp, err := l.m.askBroker(t, local.Partitions[0].Leader, &NodeRequest{Ends: []operations.Partition{key}})
		switch {
		case l.m.image().Mirror(local).ReadOnly():
			return errors.New("another link copies the schemas of its source")
		case err != nil:
			return err
		case resp.Ends[0] == 0 && len(local.Partitions) == 1:
			want.Adopt = local.ID
		case returning.adopt(t, local, want) != nil:
			return errLocalSchemas
		}
	}
	r, err := c.route(key, want.SourceID)
	if err != nil {
		return err
	}
	start, err := l.source.listOffsets(t, "offsets", []route{r}, protocol.EarliestTimestamp).get(key)
	if err == nil && start > 0 {
		return fmt.Errorf("the source has deleted its records before offset %d", start)
	}
	return err
}

// excuseSchemas turns the reasons against a new mirror of _schemas into notices.
func (s *survey) excuseSchemas() {
	if !slices.Contains(s.fresh, protocol.SchemasTopic) {
		return
	}
	s.faults = slices.DeleteFunc(s.faults, func(r operations.Reason) bool {
		if r.Topic == protocol.SchemasTopic {
			s.notices = append(s.notices, r)
		}
		return r.Topic == protocol.SchemasTopic
	})
}

// missingSchemas says so if the schemas do not follow the source. It needs only the metadata, so it holds after any restart.
func (l *link) missingSchemas(o *omissions) {
	var m metadata.Mirror
	if t, exists := l.m.image().Topic(protocol.SchemasTopic); exists {
		m = l.m.image().Mirror(t)
	}
	switch {
	case m.State == "" || m.SourceCluster != l.SourceCluster:
		o.notice("", "", schemasOmitted)
	case m.State != operations.Mirroring:
		o.notice(protocol.SchemasTopic, "", "any schemas that the source has registered since the cut: kserver schema import copies them")
	}
}

// takesSchemas reports whether a promotion of some topics includes _schemas, because it leaves no other mirror.
func (l *link) takesSchemas(only patterns) bool {
	stays := func(m *mirror) bool { return m.Name != protocol.SchemasTopic && !only.match(m.Name) }
	return !slices.ContainsFunc(l.mirrorsIn(operations.Mirroring), stays)
}

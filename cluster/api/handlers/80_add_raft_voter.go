package handlers

import (
	"cmp"
	"fmt"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/cluster/control/quorum"
	"kserver/cluster/metadata"
	"kserver/protocol"
)

// AddRaftVoter (key 80), versions 0-1 (KIP-853).
//
// Promotes a controller that already replicates the metadata log to a voter.
// v1 whether to wait for the commit; kserver always waits.
func handle80AddRaftVoter(b *Broker, r *Request) {
	var req kmsg.AddRaftVoterRequest
	if !r.Decode(&req) {
		return
	}
	resp := kmsg.NewPtrAddRaftVoterResponse()
	member := quorum.Member{ID: req.VoterID, Directory: req.VoterDirectoryID}
	err := b.checkVoter("Add", req.ClusterID, member)
	if err == nil {
		listeners := make([]raftListener, len(req.Listeners))
		for i, l := range req.Listeners {
			listeners[i] = raftListener{l.Name, l.Host, l.Port}
		}
		err = b.setAddress(&member, listeners)
	}
	b.changeVoters(r, quorum.Change{Kind: quorum.AddVoter, Member: member}, err, func(err *protocol.Error) kmsg.Response {
		resp.ErrorCode, resp.ErrorMessage = codeAndMessage(err)
		return resp
	})
}

// checkVoter validates the cluster id and the voter of a voter change request.
func (b *Broker) checkVoter(verb string, cluster *string, m quorum.Member) *protocol.Error {
	switch {
	case cluster != nil && *cluster != b.ClusterID():
		return protocol.Errorf(protocol.InconsistentClusterID, "The given id %q doesn't match the cluster id %q", *cluster, b.ClusterID())
	case m.ID < 0 || m.Directory.IsZero() && !b.directoryUnknown(m.ID):
		return protocol.Errorf(protocol.InvalidRequest, "%s voter request didn't include a valid voter", verb)
	}
	return nil
}

// directoryUnknown reports whether id is a voter without a directory id, which is the case for a
// voter known only from the configuration.
func (b *Broker) directoryUnknown(id int32) bool {
	for _, v := range b.Quorum().Voters {
		if v.ID == id {
			return v.Directory.IsZero()
		}
	}
	return false
}

// raftListener is a listener of a controller in a request.
type raftListener struct {
	Name, Host string
	Port       uint16
}

// setAddress sets m's address from the controller listener in listeners. It fails if that listener is
// missing.
func (b *Broker) setAddress(m *quorum.Member, listeners []raftListener) *protocol.Error {
	first := b.controllerListener()
	var given []string
	for _, l := range listeners {
		if l.Name == first {
			m.Host, m.Port = strings.Clone(l.Host), int32(l.Port)
			return nil
		}
		given = append(given, fmt.Sprintf("ListenerName(%s)=%s:%d", l.Name, l.Host, l.Port))
	}
	return protocol.Errorf(protocol.InvalidRequest,
		"Add voter request didn't include the endpoint (Endpoints(endpoints={%s})) for the default listener ListenerName(%s)",
		strings.Join(given, ", "), first)
}

// controllerListener is the name of the listener that controllers use among themselves.
func (b *Broker) controllerListener() string {
	names, _ := b.Configs.Value("controller.listener.names")
	first, _, _ := strings.Cut(names, ",")
	return first
}

// changeVoters submits a voter change and responds when it is committed. If refused is not nil, it
// responds with that error at once.
func (b *Broker) changeVoters(r *Request, c quorum.Change, refused *protocol.Error, response func(*protocol.Error) kmsg.Response) {
	if refused != nil {
		r.Reply(response(refused))
		return
	}
	r.Async()
	b.Control.ChangeControllers(c, func(refused, err error) {
		switch {
		case err != nil:
			r.Reply(response(&protocol.Error{Code: protocol.CodeOf(err)}))
		case refused != nil:
			r.Reply(response(protocol.Errorf(cmp.Or(refusedChanges[refused], protocol.InvalidRequest), "Controller %d (directory %s): %v",
				c.Member.ID, metadata.UUID(c.Member.Directory), refused)))
		default:
			r.Reply(response(nil))
		}
	})
}

// refusedChanges maps the errors of a voter change to Kafka's codes, except INVALID_REQUEST. REQUEST_TIMED_OUT makes clients retry.
var refusedChanges = map[error]protocol.ErrorCode{
	quorum.ErrChanging: protocol.RequestTimedOut, quorum.ErrLagging: protocol.RequestTimedOut, quorum.ErrNoMajority: protocol.RequestTimedOut,
	quorum.ErrIsVoter: protocol.DuplicateVoter, quorum.ErrNoVoter: protocol.VoterNotFound,
}

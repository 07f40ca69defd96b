package control

import (
	"context"
	"errors"
	"fmt"

	"kserver/cluster/control/quorum"
	"kserver/cluster/metadata"
)

// errNoQuorum is returned when a starting node does not reach a quorum in time.
var errNoQuorum = errors.New("could not reach a majority of the controllers within initial.broker.registration.timeout.ms: " +
	"start them, or correct their addresses in controller.quorum.voters or controller.quorum.bootstrap.servers; " +
	"a new cluster needs all of its controllers, listed in one of these settings or in cluster.initial.controllers")

// Start begins to follow the metadata log and to join the cluster. It does not block.
func (p *Plane) Start() {
	p.Quorum.start()
	if p.standby != nil {
		p.standby.Start()
	}
}

// Serving returns a channel that is closed when this broker is ready for client requests.
func (p *Plane) Serving() <-chan struct{} { return p.serving }

// Join calls Start and blocks until this broker is ready for client requests, or startup fails.
// failed delivers the errors passed to Config.Fail.
func (p *Plane) Join(ctx context.Context, failed <-chan error) error {
	p.Start()
	finding := ctx
	if !p.Quorum.soleVoter() && p.standby == nil { // a standby may wait for the operator's next step
		var cancel context.CancelFunc
		finding, cancel = context.WithTimeoutCause(ctx, p.cfg.Broker.Session.RegistrationTimeout, errNoQuorum)
		defer cancel()
	}
	if err := awaitStep(finding, p.current, failed); err != nil {
		if errors.Is(err, errNoQuorum) {
			err = fmt.Errorf("%w; it was %s; kserver doctor checks the controllers", err, p.awaitedQuorum())
			return errors.Join(err, p.missingLog, p.checks.clusterRejection())
		}
		return err
	}
	return awaitStep(ctx, p.serving, failed)
}

// awaitStep blocks until a startup step is complete, the node fails or ctx ends.
func awaitStep(ctx context.Context, step <-chan struct{}, failed <-chan error) error {
	select {
	case <-step:
		return nil
	case err := <-failed:
		return err
	case <-ctx.Done():
		return fmt.Errorf("this broker has not finished starting: %w", context.Cause(ctx))
	}
}

// register joins the cluster once the metadata has caught up. Only a broker registers with the controller.
func (p *Plane) register() {
	if p.registering.Swap(true) { // a standby catches up twice: with Kafka, and after the takeover
		return
	}
	p.Access.stored.Store(nil)
	p.checks.checkVoters()
	p.checks.warnIfNoOtherController()
	if !p.cfg.Broker.Roles.Broker {
		p.startDedicated()
		return
	}
	m, err := p.newMember()
	if err != nil {
		p.cfg.Fail(err)
		return
	}
	p.member.Store(m)
	if p.Quorum.raft == nil {
		p.cfg.checkRelease(p.loader.Latest, p.Quorum.activeController, m.Start)
	} else {
		m.Start()
	}
	close(p.current)
}

// checkFeatures returns an error if the cluster uses a feature level that this release does not support.
func (p *Plane) checkFeatures(image *metadata.MetadataImage) error {
	if p.Quorum.observer == nil {
		return nil
	}
	return image.CheckSupported()
}

// startDedicated publishes the metadata of a dedicated controller, which has just become current.
//
// A dedicated controller (process.roles=controller) applies the settings, ACLs and quotas of the
// metadata. It does not register as a broker, so it gets no replicas and clients do not see it.
func (p *Plane) startDedicated() {
	image := p.loader.Latest()
	if err := p.cfg.checkClusterID(image.ClusterID); err != nil {
		p.cfg.Fail(err)
		return
	}
	close(p.current)
	p.loader.OpenAt(image.Version)
	p.serveDedicated(image.Version)
}

// serveDedicated completes startup when the image has reached offset and has a cluster id. In a new
// cluster, the first active controller must write that id first.
func (p *Plane) serveDedicated(offset int64) {
	p.loader.Await(offset, func(err error) {
		switch image := p.Image(); {
		case err != nil:
			p.cfg.Fail(err)
		case image.ClusterID == "":
			p.serveDedicated(image.Version + 1)
		default:
			close(p.serving)
		}
	})
}

// Unready returns the reason why this node is not a working member of its cluster, or "" if it is.
func (p *Plane) Unready() string {
	switch m := p.member.Load(); {
	case m != nil:
		return m.Unready(p.cfg.Broker.Session.Timeout)
	case p.cfg.Broker.Roles.Broker:
		return "no controller has been found yet"
	case p.Quorum.leadership().Leader == quorum.NoLeader:
		return "the quorum has no leader"
	case !closed(p.serving):
		return "this controller is catching up with the cluster metadata"
	}
	return ""
}

// closed reports whether a startup step is complete.
func closed(step <-chan struct{}) bool {
	select {
	case <-step:
		return true
	default:
		return false
	}
}

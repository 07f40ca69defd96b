package command

// Denied is an authorization error with the permission that is missing. A Runner returns it.
type Denied struct {
	Needs string // such as "Read on the topic orders"
	// WholeCluster is set if that permission amounts to the whole cluster, so that nobody should ask for it.
	WholeCluster bool
	Cause        error
}

func (d *Denied) Error() string {
	if d.WholeCluster {
		return "You are not authorized: ask an administrator to make this change for you. It requires " + d.Needs +
			", which amounts to the whole cluster."
	}
	return "You are not authorized: this requires " + d.Needs + ". An administrator can grant access with kserver acl add."
}

func (d *Denied) Unwrap() error { return d.Cause }

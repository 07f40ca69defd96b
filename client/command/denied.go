package command

// Denied is an authorization error with the permission that is missing. A Runner returns it.
type Denied struct {
	Needs string // such as "Read on the topic orders"
	Cause error
}

func (d *Denied) Error() string {
	return "You are not authorized: this requires " + d.Needs + ". An administrator can grant access with kserver acl add."
}

func (d *Denied) Unwrap() error { return d.Cause }

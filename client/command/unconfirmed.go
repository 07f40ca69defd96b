package command

// Unconfirmed is the error of a write that got no response, so that it may have taken effect.
type Unconfirmed struct{ Cause error }

func (u *Unconfirmed) Error() string { return u.Cause.Error() }
func (u *Unconfirmed) Unwrap() error { return u.Cause }

package catalog

import (
	"slices"
	"strings"
)

// Mode says which changes are allowed in a subject or a context.
type Mode string

// The modes.
const (
	ReadWrite Mode = "READWRITE"
	ReadOnly  Mode = "READONLY"
	// ReadOnlyOverride in a context also holds for the subjects that have a mode of their own.
	ReadOnlyOverride Mode = "READONLY_OVERRIDE"
	// Import lets the client choose ids and versions, and does not check compatibility.
	Import Mode = "IMPORT"
)

func (m Mode) known() bool {
	return m == ReadWrite || m == ReadOnly || m == ReadOnlyOverride || m == Import
}

func (c *Catalog) effectiveMode(subject string) Mode {
	effective := ReadWrite
	for _, scope := range scopes(subject) {
		if mode, ok := c.modes.get(scope); ok && effective != ReadOnlyOverride {
			effective = mode
		}
	}
	return effective
}

// checkWritable also refuses the modes that only another registry knows.
func (c *Catalog) checkWritable(subject string) error {
	mode := c.effectiveMode(subject)
	switch {
	case mode == ReadWrite || mode == Import:
		return nil
	case subject == "":
		return refuse(NotPermitted, "The registry is in read-only mode (%s).", mode)
	}
	return refuse(NotPermitted, "Subject '%s' is in read-only mode (%s).", subject, mode)
}

// Mode returns the mode of a subject or a context. Unless inherit is set, it returns their own, and fails if there
// is none. The default context always has a mode.
func (c *Catalog) Mode(subject string, inherit bool) (Mode, error) {
	subject = canonical(subject)
	own, ok := c.modes.get(subject)
	switch {
	case inherit || !ok && isTop(subject):
		return c.effectiveMode(subject), nil
	case !ok:
		return "", refuse(ModeNotFound, "Subject '%s' has no mode of its own.", subject)
	}
	return own, nil
}

// SetMode plans a change of the mode of a subject or a context, and returns the mode in capitals. Without force, a
// change to IMPORT needs all their versions to be deleted, and deletes them permanently.
func (c *Catalog) SetMode(subject string, mode Mode, force bool) (Mode, []Record, error) {
	subject, err := qualifyNew(subject, true)
	if err != nil {
		return "", nil, err
	}
	mode = Mode(strings.ToUpper(string(mode)))
	if !mode.known() {
		return "", nil, refuse(InvalidMode, "Invalid mode %.100q: use READWRITE, READONLY, READONLY_OVERRIDE or IMPORT.", mode)
	}
	var records []Record
	if mode == Import && !force && c.effectiveMode(subject) != Import {
		entries := slices.Collect(c.inScope(subject))
		if slices.ContainsFunc(entries, Live.admits) || subject == ":"+globalContext+":" && c.versions.len > 0 {
			return "", nil, refuse(NotPermitted, "Cannot import beside existing subjects without force=true.")
		}
		if err := c.checkUnreferenced(entries, true); err != nil {
			return "", nil, err
		}
		slices.Reverse(entries)
		records = c.hardDelete(entries)
	}
	return mode, append(records, key{Type: keyMode, Subject: subject}.record(subjectValue{Subject: subject, Mode: mode})), nil
}

// DeleteMode plans the removal of the mode of a subject or a context, and returns it.
func (c *Catalog) DeleteMode(subject string) (Mode, []Record, error) {
	subject = canonical(subject)
	old, err := c.Mode(subject, false)
	if err != nil {
		return "", nil, subjectNotFound(subject)
	}
	return old, c.unset(key{Type: keyMode, Subject: subject}), nil
}

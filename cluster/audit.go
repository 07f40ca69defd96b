package cluster

import (
	"encoding/json"
	"fmt"

	"kserver/cluster/configs"
	"kserver/security/audit"
)

// openAudit starts the audit log, if one is configured. It records logins, denied requests and
// metadata changes.
func (b *Node) openAudit() error {
	write := func(line []byte) { b.logger.Info("audit", "event", json.RawMessage(line[:len(line)-1])) }
	switch a := b.cfg.Broker.Audit; a.File {
	case "":
		return nil
	case configs.AuditToLog:
	default:
		f, err := audit.OpenFile(a.File, a.MaxBytes, b.logger)
		if err != nil {
			return fmt.Errorf("audit.log: %w", err)
		}
		write, b.auditFile = f.Write, f
	}
	b.audit = audit.New(b.env.Clock, write)
	return nil
}

// closeAudit flushes and closes the audit log.
func (b *Node) closeAudit() error {
	b.audit.Close()
	if b.auditFile == nil {
		return nil
	}
	return b.auditFile.Close()
}

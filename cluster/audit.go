package cluster

import (
	"encoding/json"
	"fmt"

	"kserver/cluster/configs"
	"kserver/security/audit"
)

// openAudit starts the audit log, if one is configured. It records logins, denied requests and
// metadata changes.
func (n *Node) openAudit() error {
	write := func(line []byte) { n.logger.Info("audit", "event", json.RawMessage(line[:len(line)-1])) }
	switch a := n.cfg.Broker.Audit; a.File {
	case "":
		return nil
	case configs.AuditToLog:
	default:
		f, err := audit.OpenFile(a.File, a.MaxBytes, n.logger)
		if err != nil {
			return fmt.Errorf("audit.log: %w", err)
		}
		write, n.auditFile = f.Write, f
	}
	n.audit = audit.New(n.env.Clock, write)
	return nil
}

// closeAudit flushes and closes the audit log.
func (n *Node) closeAudit() error {
	n.audit.Close()
	if n.auditFile == nil {
		return nil
	}
	return n.auditFile.Close()
}

package daemon

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"sync"
	"syscall"

	"github.com/novaplan/novaplan/cmd/novaplan/internal/daemon/auditlog"
)

// auditSinks returns the configured audit logs by the name of their attribute.
func (s *server) auditSinks() map[string]auditlog.Sink {
	sinks := map[string]auditlog.Sink{}
	if s.conf.AuditFile != "" {
		sinks["audit_file"] = auditlog.File(s.conf.AuditFile)
	}
	if s.conf.AuditSyslog != "" {
		sinks["audit_syslog"] = auditlog.Syslog(s.conf.AuditSyslog)
	}
	return sinks
}

// checkAuditLogs keeps a server from starting without an audit log that its configuration asks for.
func (s *server) checkAuditLogs() error {
	for name, sink := range s.auditSinks() {
		if err := sink(func(func([]byte) bool) {}); err != nil && !errors.Is(err, syscall.ENOSPC) {
			return fmt.Errorf("%s can't be written: %w", name, err)
		}
	}
	return nil
}

// writeAuditLogs copies the history to the audit logs until ctx ends.
func (s *server) writeAuditLogs(ctx context.Context) {
	var running sync.WaitGroup
	for name, sink := range s.auditSinks() {
		f := auditlog.Follower{
			Record: s.node.State, Sink: sink, CursorFile: filepath.Join(s.conf.DataDir, name+".cursor"), Log: s.log,
		}
		running.Go(func() { f.Run(ctx) })
	}
	running.Wait()
}

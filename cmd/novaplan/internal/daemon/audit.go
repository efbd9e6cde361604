package daemon

import (
	"errors"
	"fmt"
	"path/filepath"
	"strings"
	"syscall"

	"github.com/novaplan/novaplan/cmd/novaplan/internal/daemon/auditlog"
	"github.com/novaplan/novaplan/internal/task"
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

// auditTasks returns a task for each audit log, which copies the history to it.
func (s *server) auditTasks() (all []task.Task) {
	for name, sink := range s.auditSinks() {
		f := auditlog.Follower{
			Record: s.node.State, Sink: sink, CursorFile: filepath.Join(s.conf.DataDir, name+".cursor"), Log: s.log,
		}
		all = append(all, task.Task{
			Name: strings.ReplaceAll(name, "_", "-"), About: "copies the history to " + name, Loop: task.Forever(f.Run),
			Advice: "let the server write to " + name + " again, before the events leave the history",
		})
	}
	return all
}

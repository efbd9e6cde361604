package daemon

import (
	"context"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"

	"github.com/novaplan/novaplan/cluster"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/daemon/config"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/daemon/fitness"
	"github.com/novaplan/novaplan/internal/advise"
	"github.com/novaplan/novaplan/internal/attention"
	"github.com/novaplan/novaplan/internal/platform"
)

// needChecks lists what a member examines to know whether it can go on working, and start again.
func (s *server) needChecks() []fitness.Check {
	auditDir := ""
	if s.conf.AuditFile != "" {
		auditDir = filepath.Dir(s.conf.AuditFile)
	}
	return []fitness.Check{
		s.roomCheck(fitness.Disk{Holds: "its record", IsVital: true}, func() string { return s.conf.DataDir }),
		s.roomCheck(fitness.Disk{Holds: "its archives"}, func() string { return s.fleet.inForce().Archive.Dir }),
		s.roomCheck(fitness.Disk{Holds: "its audit log"}, func() string { return auditDir }),
		{Topic: "server.hcl", Kind: attention.Setting, Run: s.checkFile, IsCheap: true},
		{Topic: "paths", Kind: attention.Setting, Run: s.checkPaths, IsCheap: true},
		{Topic: attention.TopicClients, Kind: attention.Credential, Run: s.checkClients, IsCheap: true},
	}
}

// roomCheck watches the disk of a folder. It leaves one that is missing to the task that writes there.
func (s *server) roomCheck(disk fitness.Disk, folder func() string) fitness.Check {
	run := func(context.Context) []string {
		dir := folder()
		room, err := platform.RoomOf(dir)
		if dir == "" || err != nil || !disk.IsVital && deviceOf(dir) == deviceOf(s.conf.DataDir) {
			return nil
		}
		return disk.Judge(dir, room, cluster.SnapshotBytes(s.conf.DataDir))
	}
	return fitness.Check{Topic: "room for " + disk.Holds, Kind: attention.ServerDisk, Run: run, IsCheap: true}
}

func deviceOf(dir string) (id platform.FileID) {
	if info, err := os.Stat(dir); err == nil {
		id.Device = platform.Identify(dir, info).Device
	}
	return id
}

// checkFile reads server.hcl as the next start would.
func (s *server) checkFile(context.Context) []string {
	if info, err := os.Stat(s.path); err == nil && !info.Mode().IsRegular() { // A pipe can be read only once.
		return nil
	}
	if mistake := config.FindMistake(s.path); mistake != "" {
		return []string{fmt.Sprintf("it would not start again: %s\nrun %s there, and mend what it shows",
			mistake, advise.Command("server -check -config %s", s.path))}
	}
	return nil
}

// checkPaths lists the paths in force that seem to be meant as something else.
func (s *server) checkPaths(context.Context) (lines []string) {
	for _, name := range slices.Sorted(maps.Keys(s.conf.OddPaths)) {
		if name != config.ArchiveDir {
			lines = append(lines, s.conf.OddPaths[name].Line("restart"))
		}
	}
	if odd := s.fleet.inForce().OddArchiveDir; odd != nil {
		lines = append(lines, odd.Line("reload"))
	}
	return lines
}

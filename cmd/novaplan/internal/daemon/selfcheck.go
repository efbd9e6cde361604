package daemon

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"sync/atomic"

	"github.com/novaplan/novaplan/cluster"
	"github.com/novaplan/novaplan/cluster/seal"
	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/daemon/fitness"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/render"
	"github.com/novaplan/novaplan/internal/attention"
	"github.com/novaplan/novaplan/internal/loop"
	"github.com/novaplan/novaplan/internal/platform"
	"github.com/novaplan/novaplan/internal/server/cloud/uploads"
	"github.com/novaplan/novaplan/internal/task"
	"github.com/novaplan/novaplan/reconcile"
	"github.com/novaplan/novaplan/reconcile/disk"
	"github.com/novaplan/novaplan/reconcile/fencing/fenceagent"
	"github.com/novaplan/novaplan/spec"
)

// The topics that doctor examines anew, so that it needs no report of them.
const (
	topicFolders = "backup folders"
	topicFencing = "fence agents"
	topicImages  = "image files"
)

// selfChecks lists what a member examines to know whether it could lead.
func (s *server) selfChecks() []fitness.Check {
	return []fitness.Check{
		{Topic: fitness.TopicKey, Run: s.checkKey},
		{Topic: "blocks of the fleet", Run: func(context.Context) []string { return s.fleetConfigProblems() }},
		{Topic: "variables", Run: s.noteVariables},
		{Topic: topicFolders, Run: s.checkWith((*reconcile.Controller).CheckOwnFolders), IsRelative: true},
		{Topic: topicFencing, Run: s.checkWith((*reconcile.Controller).CheckOwnAgents), IsRelative: true},
		{Topic: "external scheduler", Run: s.checkWith((*reconcile.Controller).CheckOwnScheduler), IsRelative: true},
		{Topic: topicImages, Run: s.checkLocalImages, IsRelative: true},
		{Topic: "programs", Run: s.checkPrograms, IsRelative: true},
		{Topic: "watched folder", Run: s.checkSpecDir, IsRelative: true},
	}
}

// selfReport holds what this member knows of its own fitness.
type selfReport struct {
	monitor atomic.Pointer[fitness.Monitor] // nil until the member has a record
	hosts   fitness.HostTracker
	// variables is as fitness.Variables returns it, or nil unless the servers read the spec's files themselves.
	variables atomic.Pointer[string]
}

// checkSelf keeps this member's report current until ctx ends.
func (s *server) checkSelf(ctx context.Context) {
	checks := append(s.selfChecks(), s.needChecks()...)
	for i, check := range checks {
		checks[i].Run = func(ctx context.Context) []string {
			if check.IsRelative && len(s.MemberNames(ctx)) < 2 { // There is nobody to compare with.
				return nil
			}
			return check.Run(ctx)
		}
	}
	monitor := fitness.NewMonitor(checks)
	s.report.monitor.Store(monitor)
	monitor.Start(ctx, func() any {
		st := s.node.State()
		hasBackups := st.Backups.Len() > 0 // The backups themselves change all the time in a large fleet.
		return [...]any{
			st.Revision, hasBackups, st.ConfigBlocks, len(s.MemberNames(ctx)),
			fmt.Sprint(s.keys(), s.fleet.inForce().Problems),
		}
	})
	for loop.Sleep(ctx, fitness.Interval) == nil {
		s.trackHosts(ctx)
		task.Report(ctx, nil) // What it finds is in the report.
	}
}

// trackHosts does one round of the HostTracker. A follower has only an old copy of simulated hosts, and tries none.
func (s *server) trackHosts(ctx context.Context) {
	active, ctx, done := s.controllers.acquire(ctx)
	defer done()
	switch {
	case active == nil || s.conf.Mode == state.Sim:
	case active.role == roleLeader:
		s.report.hosts.NoteObservation(active.LastObservation())
	default:
		s.report.hosts.TryHosts(ctx, s.node.State().Whole().Hosts, active.TryLogin)
	}
}

// encodeReport implements cluster.Membership.Report.
func (s *server) encodeReport() []byte {
	monitor := s.report.monitor.Load()
	if monitor == nil {
		return nil
	}
	findings, ok := monitor.Findings()
	if !ok || s.keyNames.Load() == nil {
		return nil
	}
	report := fitness.Report{Findings: findings, Hosts: s.report.hosts.Failures(), Settings: fitness.Settings(s.conf)}
	if variables := s.report.variables.Load(); variables != nil {
		report.Settings[fitness.VariablesSetting] = *variables
	}
	return report.Encode()
}

// noteVariables finds nothing by itself. The leader compares what it notes with the other members' variables.
func (s *server) noteVariables(context.Context) []string {
	if s.conf.SpecDir == "" && s.fleet.inForce().Repository == nil {
		s.report.variables.Store(nil)
		return nil
	}
	key, _ := seal.LoadFile(s.conf.SecretsKey) // checkKey reports that.
	s.report.variables.Store(new(fitness.Variables(s.cli.Env, key)))
	return nil
}

// judgeMembers returns what the members lack; see fitness.Judge.
func (s *server) judgeMembers(known []cluster.MemberInfo) map[string][]attention.Lack {
	return fitness.Judge(known, s.report.hosts.IsUp)
}

// listFit implements cluster.Membership.Prefer.
func (s *server) listFit(known []cluster.MemberInfo) (ids []string) {
	for id, lacks := range s.judgeMembers(known) {
		if !slices.ContainsFunc(lacks, attention.Lack.HindersLeading) {
			ids = append(ids, id)
		}
	}
	return ids
}

// checkWith makes a check of a controller's method. A change of role interrupts it, and it begins again.
func (s *server) checkWith(
	check func(*reconcile.Controller, context.Context) []string,
) func(context.Context) []string {
	return func(ctx context.Context) (lines []string) {
		for isDone := false; !isDone; {
			active, during, done := s.controllers.acquire(ctx)
			if active != nil {
				lines = check(active.Controller, during)
				isDone = during.Err() == nil
			}
			done()
			isDone = isDone || loop.Sleep(ctx, backendRetryDelay) != nil
		}
		return lines
	}
}

// checkKey opens the secrets that a leader needs.
func (s *server) checkKey(context.Context) []string {
	st := s.node.State()
	secrets := slices.AppendSeq(st.Whole().Secrets(), st.ObjectSecrets())
	if st.Authority != nil {
		secrets = append(secrets, st.Authority.Key)
	}
	key, err := seal.LoadFile(s.conf.SecretsKey)
	isClosed := func(secret spec.Secret) bool {
		return len(secret.Sealed) > 0 && (err != nil || key.SealedBy(secret) == "")
	}
	const remedy = "\ncopy the secrets_key file there from a server that has the right one, or from your safe copy"
	switch {
	case !slices.ContainsFunc(secrets, isClosed):
		return nil
	case errors.Is(err, seal.ErrNoKey):
		return []string{"it has no secrets key in " + s.conf.SecretsKey + remedy}
	case err != nil:
		return []string{"its secrets key can't be read: " + err.Error() + remedy}
	}
	return []string{"no key in " + s.conf.SecretsKey + " opens all secrets of the record" + remedy}
}

// checkLocalImages looks for the files that images name by an absolute path, and that were never uploaded. Any other
// file is uploaded, or comes with the folder or branch that a leader reads.
func (s *server) checkLocalImages(ctx context.Context) (lines []string) {
	for _, image := range s.node.State().Whole().Images {
		if !platform.Rooted(image.Location) || image.Written != "" && !platform.Rooted(image.Written) {
			continue
		}
		file, err := os.Open(image.Location)
		if err == nil {
			file.Close()
			continue
		}
		upload := []uploads.File{{Image: image.Address, Digest: image.Content()}}
		if image.Content() == "" || len(s.uploads.Missing(ctx, upload)) > 0 {
			lines = append(lines, fmt.Sprintf("it can't read %s, the source of %s\n"+
				"copy the file there, or apply from a folder that has it, which uploads it",
				image.Location, image.Address))
		}
	}
	return lines
}

// checkPrograms looks for the programs that the spec needs, besides fence agents and ssh.
func (s *server) checkPrograms(context.Context) (lines []string) {
	whole := s.node.State().Whole()
	if slices.ContainsFunc(s.node.State().NeededFiles(), func(i spec.Image) bool { return i.IsConverted() }) {
		if _, err := disk.FindConverter(); err != nil {
			lines = append(lines, "it lacks qemu-img, which converts images\ninstall qemu-utils or qemu-img there")
		}
	}
	hasCeph := slices.ContainsFunc(whole.Pools, func(p spec.Pool) bool { return p.Ceph != nil })
	if hasCeph && fenceagent.FindCeph() != nil {
		lines = append(lines, "it lacks ceph or rbd, which shut a lost host out of Ceph\ninstall ceph-common there")
	}
	return lines
}

// checkSpecDir finds a folder that has gone since the start. A follower doesn't read it.
func (s *server) checkSpecDir(context.Context) []string {
	if s.conf.SpecDir == "" {
		return nil
	}
	if _, err := os.ReadDir(s.conf.SpecDir); err != nil {
		return []string{fmt.Sprintf("it can't read its spec_dir: %s\nmount or restore %s there",
			render.WithoutPath(err), s.conf.SpecDir)}
	}
	return nil
}

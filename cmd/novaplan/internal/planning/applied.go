package planning

import (
	"cmp"
	"context"
	"slices"

	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/cli"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/connect"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/specdir"
	"github.com/novaplan/novaplan/spec"
)

// AppliedRevision returns the revision that is in force on the server, if the folder is known to have its spec, and
// otherwise 0. A command about one guest then needn't evaluate the folder.
func (s *Source) AppliedRevision(ctx context.Context, c *cli.Context, dir string) uint64 {
	at := s.Locate(c, dir, "status")
	if at.Server == nil {
		return 0
	}
	was, ok := specdir.Recall[specdir.Applied](&s.Loader, c, dir)
	if !ok {
		return 0
	}
	session, err := connect.OpenExisting(ctx, at) // The command reports a failure, when it opens its own session.
	if err != nil {
		return 0
	}
	defer session.Close()
	if now := findInForce(ctx, session, was.Revision); now == nil || !now.At.Equal(was.At) ||
		session.Peer.Cluster != was.Cluster {
		return 0
	}
	return was.Revision
}

// NeedsFiles reports whether a folder may say something that the record doesn't.
func (s *Source) NeedsFiles(ctx context.Context, c *cli.Context, dir, command string) bool {
	return specdir.HasSpec(dir) && !s.Locate(c, dir, command).IsOtherStack(ctx) && s.AppliedRevision(ctx, c, dir) == 0
}

// IsWhole reports whether the proposal has all the blocks of its folder.
func (p *Proposal) IsWhole() bool {
	o := &p.Request.Options
	return len(o.Target)+len(o.Exclude)+len(o.Asks)+len(o.Lose)+len(o.Drain) == 0 && !o.Destroy &&
		o.Roll == nil && o.Rebalance == nil && o.RestoreAll == nil
}

// IsKnownToRun reports whether the folder is known to have the applied spec, and to want no other state than running of
// the guests at some addresses.
func (s *Source) IsKnownToRun(ctx context.Context, c *cli.Context, dir string, addresses []spec.Address) bool {
	was, ok := specdir.Recall[specdir.Applied](&s.Loader, c, dir)
	return ok && !slices.ContainsFunc(addresses, func(a spec.Address) bool {
		return slices.ContainsFunc(was.Idle, a.Local().Covers)
	}) && s.AppliedRevision(ctx, c, dir) > 0
}

// NoteApplied remembers that a revision has the spec of the proposal's folder.
func (p *Proposal) NoteApplied(ctx context.Context, revision uint64) {
	if p.Folder == nil || p.fingerprint.Digest == "" {
		return
	}
	var idle []spec.Address
	for i := range p.Folder.Spec.Instances {
		if in := &p.Folder.Spec.Instances[i]; cmp.Or(in.State, spec.Running) != spec.Running {
			idle = append(idle, in.Address.Local())
		}
	}
	if r := findInForce(ctx, p.Session, revision); r != nil {
		specdir.Remember(p.fingerprint, specdir.Applied{
			Stack:   specdir.Stack{Name: p.Folder.Spec.Stack, Hostless: p.Folder.Spec.Tenant},
			Cluster: p.Session.Peer.Cluster, Revision: revision, At: r.At, Idle: idle,
		})
	}
}

// findInForce returns a revision if it is known to be in force, and otherwise nil.
func findInForce(ctx context.Context, s *connect.Session, number uint64) *wire.Revision {
	kept, err := s.Revisions(ctx)
	for i := 0; err == nil && i < len(kept.Revisions); i++ {
		if r := &kept.Revisions[i]; r.Number == number && r.InForce {
			return r
		}
	}
	return nil
}

package planning

import (
	"context"
	"fmt"
	"os"
	"slices"

	"github.com/novaplan/novaplan/cluster/api/client"
	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/cli"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/connect"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/images"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/secrets"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/specdir"
	"github.com/novaplan/novaplan/spec"
)

// Plan loads the spec in dir, opens a read-only session and obtains a plan. On success the caller closes the session.
func Plan(ctx context.Context, c *cli.Context, dir string, opts *Options, purpose secrets.Purpose) (*Proposal, error) {
	ahead := connect.StartPreload(ctx, c, dir, opts.Simulate)
	defer ahead.Stop()
	p, err := Load(ctx, c, dir, opts.beside(ahead), "plan")
	if err != nil {
		return nil, err
	}
	opts.NoteTargets(c)
	p.Session, err = connect.OpenPreloaded(ctx, p.Location, ahead)
	if err != nil {
		return nil, err
	}
	err = p.PlanAndCheck(ctx, c, opts.ToWire(), purpose)
	// A plan is empty too if it has to leave the edited guests as they are.
	if err == nil && p.IsWhole() && p.Plan.Empty() && !p.Plan.Blocked() &&
		len(p.Plan.LeftOut)+len(p.Plan.LeftAsTheyAre()) == 0 {
		p.NoteApplied(ctx, p.Plan.Base)
	}
	return p, err
}

// Load evaluates the spec in dir, locates its record and identifies its images. The proposal has no session yet.
func Load(ctx context.Context, c *cli.Context, dir string, opts *Source, command string) (*Proposal, error) {
	folder, err := opts.Load(ctx, c, dir)
	if err != nil {
		return nil, err
	}
	if folder.Spec.Tenant && (command == "doctor" || command == "takeover") {
		return nil, HostStackOnlyError(command, folder.Spec.Stack)
	}
	p := &Proposal{
		Folder: folder, Spec: folder.Spec, Location: connect.LocateSpec(c, dir, folder.Spec, opts.Simulate, command),
		Inputs: specdir.InputsOf(folder),
	}
	if p.Location.Server != nil {
		p.fingerprint = opts.FingerprintOf(c, folder)
	}
	id := NewIdentifier(c, p.Location, nil)
	switch command {
	case "status", "explain", "doctor", "console", "output":
		return p, nil // These commands need no image digests.
	case "export": // The server compares the spec with its own, which knows the content of its images.
		return p, nil
	case "takeover": // An unreachable checksum list must not prevent recovering a record.
		if err := id.Identify(ctx, p.Spec, p.Location.Mode()); err != nil {
			c.Warnf("%v", err)
		}
		return p, ctx.Err()
	}
	return p, id.IdentifyFolder(ctx, c, folder, p.Location.Mode())
}

// NewIdentifier returns an identifier that falls back on the checksums in force. If s is nil, it opens a session of its
// own when it needs them.
func NewIdentifier(c *cli.Context, at connect.Location, s *connect.Session) *images.Identifier {
	id := images.NewIdentifier(c)
	open := func(ctx context.Context) (session *connect.Session, done func(), err error) {
		if s != nil {
			return s, func() {}, nil
		}
		session, err = connect.OpenReader(ctx, at)
		return session, func() { session.Close() }, err
	}
	id.Level = func(ctx context.Context) (uint32, error) {
		session, done, err := open(ctx)
		if err != nil {
			return 0, err
		}
		defer done()
		if session.Local != nil { // A command raises a folder's record before it writes.
			return state.Level, nil
		}
		return session.Peer.Level, nil
	}
	id.InForce = func(ctx context.Context) (all []spec.Image, err error) {
		session, done, err := open(ctx)
		if err != nil {
			return nil, err
		}
		defer done()
		found, err := session.ListImages(ctx, client.ListQuery{})
		if err != nil {
			return nil, err
		}
		for _, i := range found.Images {
			all = append(all,
				spec.Image{Address: spec.Address(i.Address), Location: i.Source, Checksum: i.Checksum, Digest: i.Digest})
		}
		return all, nil
	}
	return id
}

// OpenWithRequest is like Open, and also puts the sealed spec, if there is one, into the request.
func OpenWithRequest(ctx context.Context, c *cli.Context, dir string, opts *Source, command string) (*Proposal, error) {
	p, err := Open(ctx, c, dir, opts, command)
	if err != nil || p.Folder == nil {
		return p, err
	}
	if err := p.PrepareRequest(ctx, secrets.ForPreview); err != nil {
		_ = p.Session.Close()
		return nil, err
	}
	return p, nil
}

// Open loads the spec in dir and opens a read-only session. With a server the spec is optional; the one in force is
// used instead. The caller closes the session.
func Open(ctx context.Context, c *cli.Context, dir string, opts *Source, command string) (*Proposal, error) {
	p := withoutSpec(ctx, c, dir, opts, command)
	var ahead *connect.Preload
	var err error
	if p == nil {
		ahead = connect.StartPreload(ctx, c, dir, opts.Simulate)
		defer ahead.Stop()
		if p, err = Load(ctx, c, dir, opts.beside(ahead), command); err != nil {
			return nil, err
		}
	}
	p.Session, err = connect.OpenPreloaded(ctx, p.Location, ahead)
	if err != nil {
		return nil, err
	}
	if command != "doctor" && p.Location.HasOnlySimulation() {
		c.Notef("Only a simulation was applied from here: -simulate shows it.")
	}
	return p, nil
}

// withoutSpec returns a proposal that uses a server's applied spec. It returns nil unless a server is named, and dir
// is the working directory and has no spec, or the command is about another stack than dir's, or it is about some
// guests and dir has the applied spec.
func withoutSpec(ctx context.Context, c *cli.Context, dir string, opts *Source, command string) *Proposal {
	if connect.ServerOf(c, dir) == nil || opts.Simulate {
		return nil
	}
	p := &Proposal{Spec: &spec.Spec{}, Location: opts.Locate(c, dir, command)}
	if p.Location.IsOtherStack(ctx) || len(c.Guests) > 0 && opts.AppliedRevision(ctx, c, dir) > 0 {
		return p
	}
	if dir != "." {
		return nil
	}
	files, err := os.ReadDir(dir)
	if err != nil || slices.ContainsFunc(files, func(f os.DirEntry) bool { return specdir.IsSpecFile(f.Name()) }) {
		return nil
	}
	return p
}

// HostStackOnlyError is the error for a command about hosts that a tenant has run.
func HostStackOnlyError(command, tenant string) error {
	e := &wire.Error{
		Code: wire.CodeInvalid, Message: fmt.Sprintf("%s is about the hosts, and stack %s has none", command, tenant),
		Detail: []string{"Run it in the folder that has the hosts."},
	}
	if command == "takeover" {
		e.Detail = append(e.Detail, "That finds the guests of all stacks. Afterwards, apply this folder again.")
	}
	return e
}

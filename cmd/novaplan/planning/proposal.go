package planning

import (
	"bufio"
	"context"
	"crypto/rand"
	"encoding/hex"
	"encoding/json"
	"path/filepath"

	"github.com/novaplan/novaplan/cluster/api"
	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/cmd/novaplan/cli"
	"github.com/novaplan/novaplan/cmd/novaplan/connect"
	"github.com/novaplan/novaplan/cmd/novaplan/images"
	"github.com/novaplan/novaplan/cmd/novaplan/render"
	"github.com/novaplan/novaplan/cmd/novaplan/secrets"
	"github.com/novaplan/novaplan/cmd/novaplan/specdir"
	"github.com/novaplan/novaplan/spec"
	"github.com/novaplan/novaplan/spec/lang"
)

// Proposal is a plan with all that is needed to apply it.
type Proposal struct {
	Session  *connect.Session
	Folder   *lang.Folder // of a saved plan: its outputs only
	Spec     *spec.Spec   // sealed; nil with a saved plan
	Request  wire.PlanRequest
	Plan     *wire.Plan
	Location connect.Location
	Saved    bool   // the proposal was read from a plan file
	unsealed bool   // logins of images go to the server as they are
	KeyLost  bool   // secrets were sealed with a key that isn't here
	commit   string // of a saved plan: of the spec as it was then
}

// PlanAndCheck gets the plan and checks what it needs from here. A failure closes the session.
func (p *Proposal) PlanAndCheck(ctx context.Context, c *cli.Context, opts wire.Options, use secrets.Purpose) error {
	unsealed := p.Spec.Images
	if err := p.sealAndPlan(ctx, opts, use); err != nil {
		return err
	}
	if !p.Location.Simulate && images.NewIdentifier(c).FetchUnknown(ctx, p.Spec, unsealed, p.Plan) {
		if err := p.sealAndPlan(ctx, opts, use); err != nil {
			return err
		}
	}
	if p.unsealed {
		c.Warnf("%s", secrets.UnsealedLoginsWarning)
	}
	err := images.CheckPlan(ctx, c, p.Folder, p.Plan, p.Location.Mode())
	if err != nil {
		_ = p.Session.Close()
	}
	return err
}

// sealAndPlan seals the spec and gets the plan. A failure closes the session.
func (p *Proposal) sealAndPlan(ctx context.Context, opts wire.Options, use secrets.Purpose) error {
	travels := p.Session.Local == nil || use != secrets.ForPreview // to another process, into a file or into the record
	if opts.Destroy {
		use = secrets.ForPreview // what goes needs no secrets
	}
	err := p.seal(ctx, use)
	if err == nil && travels {
		err = p.encode()
	}
	if err == nil {
		p.Request.Options = opts
		p.Plan, err = p.ComputePlan(ctx)
	}
	if err == nil && !opts.Destroy {
		specdir.RefuseMisnamed(p.Plan, p.Folder.Beside())
	}
	if err != nil {
		_ = p.Session.Close()
	}
	return err
}

// ComputePlan gets the plan of the sealed spec. A controller in this process is handed the spec as it is.
func (p *Proposal) ComputePlan(ctx context.Context) (*wire.Plan, error) {
	if p.Session.Local == nil {
		return p.Session.Plan(ctx, p.Request)
	}
	plan, err := p.Session.Local.Handler.PlanSpec(ctx, p.Spec, p.Request.Options)
	if err != nil && ctx.Err() == nil {
		return nil, api.AsError(err)
	}
	return plan, err
}

// PrepareRequest puts the sealed spec into the request.
func (p *Proposal) PrepareRequest(ctx context.Context, use secrets.Purpose) error {
	if err := p.seal(ctx, use); err != nil {
		return err
	}
	return p.encode()
}

// seal seals the secrets of the spec with the key of the session's cluster.
func (p *Proposal) seal(ctx context.Context, use secrets.Purpose) error {
	if err := p.Session.CheckFleet(p.Spec.Fleet); err != nil {
		return err
	}
	if p.Session.Local == nil && p.Session.Peer.Level < state.LevelContent {
		p.inlineLogins()
	}
	var err error
	if p.Session.Remote {
		err = p.Session.SealOnServer(ctx, p.Spec)
		if err != nil && api.AsError(err).Code == api.CodeNoKey && p.Spec.HasLogins() {
			p.inlineLogins()
			err = p.Session.SealOnServer(ctx, p.Spec)
		}
	} else {
		p.KeyLost, err = secrets.Seal(p.Spec, p.Session.Peer, use)
	}
	return err
}

// inlineLogins leaves logins in their URLs for servers that can't seal them: such specs worked before there was a way
// to.
func (p *Proposal) inlineLogins() {
	p.unsealed = p.unsealed || p.Spec.HasLogins()
	p.Spec.InlineLogins()
}

// encode puts the spec into the request.
func (p *Proposal) encode() error {
	s := p.Spec
	// an older program would refuse what it doesn't know
	if p.Session.Local == nil && p.Session.Peer.Level < state.LevelContent {
		s = s.WithoutContent()
	}
	encoded, err := api.EncodeSpec(s)
	p.Request.Spec = encoded
	return err
}

// ParallelMigrations is how much migrates at once.
func (p *Proposal) ParallelMigrations() int {
	if p.Spec == nil {
		return 0
	}
	if n := p.Spec.Migration.ParallelTotal; n > 0 {
		return n
	}
	return state.DefaultParallelTotal
}

// showPlan writes a plan as it was asked for.
func (p *Proposal) Show(c *cli.Context, opts *Options) error {
	w := bufio.NewWriterSize(c.Out, 64<<10)
	var err error
	if opts.JSON {
		err = json.NewEncoder(w).Encode(p.Plan)
	} else {
		err = render.Plan(w, p.Plan, render.Options{
			Palette: c.Palette(c.Out), Wide: opts.Format == "wide", Concise: opts.Concise,
			Parallel: p.ParallelMigrations(),
			Chosen:   len(opts.Target)+len(opts.Exclude) > 0,
		})
	}
	if err != nil {
		return err
	}
	return w.Flush()
}

// ApplyRequest returns a request, with a new ID, that approves the plan. The message and commit go into the history.
func (p *Proposal) ApplyRequest(message, commit string) wire.ApplyRequest {
	id := make([]byte, 8)
	_, _ = rand.Read(id) // crypto/rand never fails.
	return wire.ApplyRequest{
		Spec: p.Request.Spec, From: p.Request.From, Options: p.Request.Options,
		Base: p.Plan.Base, Digest: p.Plan.Digest,
		By: cli.UserAtHost(), Message: message, Commit: commit, Request: hex.EncodeToString(id),
	}
}

// commit is what the history is told of where the spec comes from.
func (p *Proposal) GitCommit() string {
	if p.commit != "" { // the folder may be elsewhere by now, or at another one
		return p.commit
	}
	var reads []string
	if p.Folder != nil && !p.Saved { // a saved plan has of the folder only what its outputs need
		for path := range p.Folder.Reads() {
			if abs, err := filepath.Abs(path); err == nil {
				reads = append(reads, abs)
			}
		}
	}
	return specdir.Commit(p.Location.Dir, reads...)
}

// WithSpec returns a proposal for another spec in the same session, with the request encoded and no plan yet.
func (p *Proposal) WithSpec(ctx context.Context, c *cli.Context, s *spec.Spec) (*Proposal, error) {
	other := &Proposal{Session: p.Session, Spec: s, Location: p.Location}
	if other.Location.Simulate {
		other.Location.SimulateHosts(s)
	}
	if err := images.NewIdentifier(c).Identify(ctx, s, other.Location.Mode()); err != nil {
		return nil, err
	}
	return other, other.PrepareRequest(ctx, secrets.ForPreview)
}

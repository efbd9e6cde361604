package planning

import (
	"context"
	"crypto/rand"
	"encoding/hex"
	"encoding/json"
	"path/filepath"
	"slices"

	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/cli"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/connect"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/images"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/login"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/render"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/secrets"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/specdir"
	"github.com/novaplan/novaplan/internal/server/api"
	"github.com/novaplan/novaplan/spec"
	"github.com/novaplan/novaplan/spec/lang"
)

// Proposal is a plan together with the spec, request and session needed to apply it.
type Proposal struct {
	Session  *connect.Session
	Folder   *lang.Folder // nil without local files; only the outputs for a saved plan
	Spec     *spec.Spec   // sealed before it is sent; nil or empty if the record supplies the spec
	Request  wire.PlanRequest
	Plan     *wire.Plan
	Location connect.Location
	Logins   login.Ways // into the instances that the plan creates on real hosts
	Saved    bool       // the proposal was read from a plan file
	unsealed bool       // image logins are sent unsealed
	KeyLost  bool       // the key that sealed the record's secrets is missing
	commit   string     // the spec's git commit when the plan was saved

	plainPasswords bool // the passwords in metadata are sent unsealed

	Inputs specdir.Inputs // of the files; empty for a saved plan

	fingerprint specdir.Fingerprint // of the files, if a server has the record

	// ReviewCheckout sets these. A watcher sets Checkout itself.
	Checkout *specdir.Checkout
	Standing specdir.Standing
}

// PlanAndCheck obtains the plan, downloading images if it needs their digests, and checks the local images that it
// uses. It closes the session on failure.
func (p *Proposal) PlanAndCheck(ctx context.Context, c *cli.Context, opts wire.Options, purpose secrets.Purpose) error {
	if err := p.resolveTargets(ctx, &opts); err != nil {
		_ = p.Session.Close()
		return err
	}
	unsealed, onRealHosts := p.Spec.Images, p.Location.Mode() != state.Sim
	var userData login.UserData
	if onRealHosts {
		userData = login.ReadUserData(p.Spec)
	}
	if err := p.sealAndPlan(ctx, opts, purpose); err != nil {
		return err
	}
	if !p.Location.Simulate && images.NewIdentifier(c).FetchUnknown(ctx, p.Spec, unsealed, p.Plan) {
		if err := p.sealAndPlan(ctx, opts, purpose); err != nil {
			return err
		}
	}
	if err := p.CheckSources(ctx, c, func() error { return p.sealAndPlan(ctx, opts, purpose) }); err != nil {
		_ = p.Session.Close()
		return err
	}
	if p.unsealed {
		c.Warnf("%s", secrets.UnsealedLoginsWarning)
	}
	if p.plainPasswords {
		c.Warnf("%s", secrets.UnsealedPasswordsWarning)
	}
	if onRealHosts {
		p.Logins = login.Find(p.Spec, userData, p.Plan)
		p.Plan.Warnings = append(p.Plan.Warnings, p.Logins.Warnings(p.Spec)...)
	}
	uploads, err := p.FindUploads(ctx)
	if err == nil {
		p.Plan.Warnings = append(p.Plan.Warnings, uploads.Warnings()...)
		err = images.CheckPlan(ctx, c, p.Folder, p.Plan, p.Location.Mode(), uploads)
	}
	if err == nil {
		err = p.ReviewCheckout(ctx)
	}
	if err == nil && onRealHosts && p.Session.Local != nil {
		err = images.CheckConverter(c, p.Folder, p.Plan)
	}
	if err != nil {
		_ = p.Session.Close()
	}
	return err
}

// sealAndPlan seals the spec and obtains the plan. It closes the session on failure.
func (p *Proposal) sealAndPlan(ctx context.Context, opts wire.Options, purpose secrets.Purpose) error {
	// The spec goes to another process, a file or the record.
	needsEncoding := p.Session.Local == nil || purpose != secrets.ForPreview
	if opts.Destroy {
		purpose = secrets.ForPreview // A destroy needs no secrets.
	}
	err := p.seal(ctx, purpose)
	if err == nil && needsEncoding {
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

// ComputePlan requests the plan for the sealed spec. A local controller receives the spec without encoding.
func (p *Proposal) ComputePlan(ctx context.Context) (*wire.Plan, error) {
	if p.Session.Local == nil {
		return p.Session.Plan(ctx, p.Request)
	}
	plan, err := p.Session.Local.Handler.PlanSpec(ctx, p.Spec, p.Request.Options)
	if err != nil && ctx.Err() == nil {
		return nil, api.AsError(err)
	} else if err == nil {
		offerLogins(plan)
	}
	return plan, err
}

// PrepareRequest seals the spec and encodes it into Request.
func (p *Proposal) PrepareRequest(ctx context.Context, purpose secrets.Purpose) error {
	if err := p.seal(ctx, purpose); err != nil {
		return err
	}
	return p.encode()
}

// seal seals the secrets of the spec with the key of the session's cluster.
func (p *Proposal) seal(ctx context.Context, purpose secrets.Purpose) error {
	if err := p.Session.CheckFleet(p.Spec.Fleet); err != nil {
		return err
	}
	var err error
	if p.Session.Remote {
		err = p.Session.SealOnServer(ctx, p.Spec)
		if err != nil && api.AsError(err).Code == wire.CodeNoKey && (p.Spec.HasLogins() || p.Spec.HasPasswords()) {
			p.inlineLogins()
			p.inlinePasswords()
			err = p.Session.SealOnServer(ctx, p.Spec)
		}
	} else {
		p.KeyLost, err = secrets.Seal(p.Spec, p.Session.Peer, purpose)
	}
	return err
}

// inlineLogins leaves logins in image URLs, for servers without a secrets key.
func (p *Proposal) inlineLogins() {
	p.unsealed = p.unsealed || p.Spec.HasLogins()
	p.Spec.InlineLogins()
}

// inlinePasswords is inlineLogins for the passwords in metadata.
func (p *Proposal) inlinePasswords() {
	p.plainPasswords = p.plainPasswords || p.Spec.HasPasswords()
	p.Spec.InlinePasswords()
}

// encode puts the spec into the request.
func (p *Proposal) encode() error {
	encoded, err := api.EncodeSpec(state.Storable(p.Spec, p.Session.Peer.Level))
	p.Request.Spec = encoded
	return err
}

// ParallelMigrations returns how many migrations run at once, or 0 if the spec is not at hand.
func (p *Proposal) ParallelMigrations() int {
	if p.Spec == nil || p.Spec.Tenant { // The host stack has that setting.
		return 0
	}
	if n := p.Spec.Migration.ParallelTotal; n > 0 {
		return n
	}
	return state.DefaultParallelTotal
}

// Shown returns the plan for display. If the record is on this machine, that compares user data by line.
func (p *Proposal) Shown() *wire.Plan {
	if p.Session == nil || p.Session.Local == nil || p.Spec == nil {
		return p.Plan
	}
	st := p.Session.Local.Record.State()
	if st.Desired == nil || st.Head(p.Spec.TenantName()) != p.Plan.Base {
		return p.Plan
	}
	return secrets.WithUserData(p.Plan, st.Desired.Index, p.Spec, p.Session.Peer.Cluster)
}

// Show prints the plan in the format that opts selects.
func (p *Proposal) Show(c *cli.Context, opts *Options) error {
	if opts.JSON {
		return json.NewEncoder(c.Out).Encode(p.Shown())
	}
	text := render.Options{
		Palette: c.Palette(c.Out), Terminal: c.Layout().Terminal, Wide: opts.Format == "wide", Concise: opts.Concise,
		Parallel: p.ParallelMigrations(),
		Chosen:   len(opts.Target)+len(opts.Exclude) > 0,
		Asked:    len(opts.Asks) > 0 || opts.Roll != nil,
		Purge:    opts.Purge,
	}
	if opts.comment != nil {
		return opts.comment.write(c, p, text)
	}
	text.Said = opts.Said
	return render.Plan(c.Out, render.LocalPlan(c.Tenant, render.About(c.Guests, p.Shown())), text)
}

// ApplyRequest returns a request, with a new ID, that approves the plan. The message and commit go into the history.
func (p *Proposal) ApplyRequest(message, commit string) wire.ApplyRequest {
	id := make([]byte, 8)
	_, _ = rand.Read(id) // crypto/rand never fails.
	return wire.ApplyRequest{
		Spec: p.Request.Spec, From: p.Request.From, Options: p.Request.Options,
		Base: p.Plan.Base, Digest: p.Plan.Digest, ExternalAnswers: p.Plan.ExternalAnswers,
		Destinations: p.Plan.Destinations(), Provenance: p.provenance(),

		By: cli.UserAtHost(), Message: message, Commit: commit, Request: hex.EncodeToString(id),
	}
}

// GitCommit returns the commit of the spec, for the history.
func (p *Proposal) GitCommit() string {
	if p.commit != "" { // Since the plan was saved, the folder may have moved or changed.
		return p.commit
	}
	return specdir.Commit(p.Location.Dir, p.readPaths()...)
}

// readPaths returns the absolute paths of the files that the spec reads besides its own.
func (p *Proposal) readPaths() (reads []string) {
	if p.Folder != nil && !p.Saved { // A saved plan keeps only the outputs of its folder.
		for path := range p.Folder.Reads() {
			if abs, err := filepath.Abs(path); err == nil {
				reads = append(reads, abs)
			}
		}
	}
	return reads
}

// WithSpec returns a proposal for another spec in the same session, with the request encoded and no plan yet.
func (p *Proposal) WithSpec(ctx context.Context, c *cli.Context, s *spec.Spec) (*Proposal, error) {
	other := &Proposal{Session: p.Session, Spec: s, Location: p.Location}
	if other.Location.Simulate || other.wasAppliedByHostNames(ctx) {
		other.Location.SimulateHosts(s)
	}
	id := NewIdentifier(c, p.Location, p.Session)
	id.KeepChecksums = true // A one-off event doesn't wait for a web server.
	if err := id.Identify(ctx, s, other.Location.Mode()); err != nil {
		return nil, err
	}
	return other, other.PrepareRequest(ctx, secrets.ForPreview)
}

// wasAppliedByHostNames reports whether a server has the spec's simulated hosts under other URIs than the written ones.
// Apply names a simulated machine after its host, whereas a server that reads the files itself keeps the URI.
func (p *Proposal) wasAppliedByHostNames(ctx context.Context) bool {
	at := slices.IndexFunc(p.Spec.Hosts, func(h spec.Host) bool { return h.Simulated() && h.URI != "sim://"+h.Name })
	if at < 0 {
		return false
	}
	status, err := p.Session.Status(ctx, wire.StatusRequest{})
	return err != nil || !slices.ContainsFunc(status.Hosts, func(h wire.Host) bool {
		return h.Address == string(p.Spec.Hosts[at].Address) && h.URI == p.Spec.Hosts[at].URI
	})
}

package planning

import (
	"context"
	"os"
	"slices"

	"github.com/novaplan/novaplan/cmd/novaplan/cli"
	"github.com/novaplan/novaplan/cmd/novaplan/connect"
	"github.com/novaplan/novaplan/cmd/novaplan/images"
	"github.com/novaplan/novaplan/cmd/novaplan/secrets"
	"github.com/novaplan/novaplan/cmd/novaplan/specdir"
	"github.com/novaplan/novaplan/spec"
)

// Plan loads, reaches the controller and asks for the plan. The caller closes the session.
func Plan(ctx context.Context, c *cli.Context, dir string, opts *Options, use secrets.Purpose) (*Proposal, error) {
	p, err := Load(ctx, c, dir, &opts.Source, "plan")
	if err != nil {
		return nil, err
	}
	if p.Session, err = connect.OpenReader(ctx, p.Location); err != nil {
		return nil, err
	}
	return p, p.PlanAndCheck(ctx, c, opts.ToWire(), use)
}

// Load loads the spec of a folder and finds out where its record is.
func Load(ctx context.Context, c *cli.Context, dir string, opts *Source, command string) (*Proposal, error) {
	folder, err := opts.Load(ctx, c, dir)
	if err != nil {
		return nil, err
	}
	p := &Proposal{
		Folder: folder, Spec: folder.Spec, Location: connect.LocateSpec(c, dir, folder.Spec, opts.Simulate, command),
	}
	switch command {
	case "status", "explain", "doctor", "console":
		return p, nil // they look, and need no image for it
	case "takeover": // a lost record isn't to wait for a list of checksums
		if err := images.NewIdentifier(c).Identify(ctx, p.Spec, p.Location.Mode()); err != nil {
			c.Warnf("%v", err)
		}
		return p, ctx.Err()
	}
	return p, images.IdentifyFolder(ctx, c, folder, p.Spec, p.Location.Mode())
}

// OpenWithRequest loads a folder and reaches its controller, only to read. Without a spec here it is about the one that
// a server has in force.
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

// Open loads a folder, if it has a spec, and reaches its controller.
func Open(ctx context.Context, c *cli.Context, dir string, opts *Source, command string) (*Proposal, error) {
	p := withoutSpec(c, dir, opts, command)
	var err error
	if p == nil {
		if p, err = Load(ctx, c, dir, opts, command); err != nil {
			return nil, err
		}
	}
	if p.Session, err = connect.OpenReader(ctx, p.Location); err != nil {
		return nil, err
	}
	if command != "doctor" && p.Location.HasOnlySimulation() {
		c.Notef("Only a simulation was applied from here: -simulate shows it.")
	}
	return p, nil
}

// withoutSpec is for who looks at a server's fleet without a spec at hand: the one in force there counts. It is nil
// when there is a spec, or no server.
func withoutSpec(c *cli.Context, dir string, opts *Source, command string) *Proposal {
	server := connect.Server(c)
	if server == nil || opts.Simulate || dir != "." {
		return nil
	}
	files, err := os.ReadDir(dir)
	if err != nil || slices.ContainsFunc(files, func(f os.DirEntry) bool { return specdir.IsSpecFile(f.Name()) }) {
		return nil
	}
	p := &Proposal{Spec: &spec.Spec{}, Location: connect.NewLocation(c, dir, command)}
	p.Location.Server = server
	return p
}

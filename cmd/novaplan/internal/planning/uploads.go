package planning

import (
	"context"
	"fmt"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/cli"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/images"
)

// FindUploads asks the servers, if there are any, which of the spec's local images they lack.
func (p *Proposal) FindUploads(ctx context.Context) (images.Uploads, error) {
	if !p.Session.Remote || p.Session.Peer.Command != "server" || p.Request.Spec == nil || p.Spec == nil {
		return images.Uploads{}, nil
	}
	return images.FindUploads(ctx, p.Session.Client, p.Spec, p.Request.Options, p.Plan)
}

// UploadImages gives the servers the local images that they lack. Call it before the plan is approved or submitted.
func (p *Proposal) UploadImages(ctx context.Context, c *cli.Context) error {
	uploads, err := p.FindUploads(ctx) // Much time may have passed since the plan.
	if err != nil {
		return err
	}
	if image := uploads.Lacking(); image != nil && p.Saved && image.Checksum == "" && p.Location.Mode() != state.Sim {
		return fmt.Errorf("the saved plan needs %s (%s), which neither this machine nor the servers have; a plan "+
			"holds no images: put the file there, or plan again", image.Location, image.Address)
	}
	return uploads.Send(ctx, c)
}

// CheckSources examines the local sources of the volumes that the plan fills, and blocks it if one is unusable. The
// spec gets their digests, for which replan computes the plan again.
func (p *Proposal) CheckSources(ctx context.Context, c *cli.Context, replan func() error) error {
	sources := images.ExamineSources(p.Spec, p.Plan, p.Location.Mode())
	if len(sources) == 0 {
		return nil
	}
	id := NewIdentifier(c, p.Location, p.Session)
	if p.Session.Local != nil && p.Location.Mode() != state.Sim {
		sources.CheckConverter(id.Store)
	}
	if len(p.Plan.Refused()) == 0 && !p.Location.IsRehearsal && id.IdentifySources(ctx, p.Spec, sources) {
		if err := replan(); err != nil {
			return err
		}
	}
	uploads, err := p.FindUploads(ctx)
	if err != nil {
		return err
	}
	sources.CheckServers(uploads)
	sources.Refuse(p.Plan, p.Location.IsRehearsal)
	return ctx.Err()
}

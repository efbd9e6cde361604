package daemon

import (
	"cmp"
	"context"
	"fmt"
	"path/filepath"
	"slices"
	"strings"

	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/specdir"
	"github.com/novaplan/novaplan/internal/server/api"
	"github.com/novaplan/novaplan/spec"
)

// uploadDir returns the folder in which uploads are kept while they are evaluated.
func (s *server) uploadDir() string { return filepath.Join(s.conf.DataDir, "uploads") }

// evaluateUpload implements api.Ports.EvaluateUpload.
func (s *server) evaluateUpload(ctx context.Context, u api.Upload) (*api.Evaluated, error) {
	result, plain, err := specdir.EvaluateUpload(ctx, s.uploadDir(), s.cli.Build.Release, u)
	if err != nil {
		return nil, err
	}
	out := &api.Evaluated{Diagnostics: result.WireDiagnostics()}
	if plain == nil {
		return out, nil
	}
	if err := cmp.Or(u.CheckStack(plain), checkFleet(s.conf, plain)); err != nil {
		return nil, err
	}
	st := s.node.State()
	found := s.identifyUploaded(ctx, plain, st.Part(plain.TenantName()).Files(), u)
	out.Diagnostics, out.Variables = append(out.Diagnostics, found...), result.Inputs.Given()
	if slices.ContainsFunc(found, func(d wire.Diagnostic) bool { return d.Severity == wire.SeverityError }) {
		return out, ctx.Err()
	}
	var lacks []specdir.Lack
	if head, ok := st.RevisionByNumber(st.Head(plain.TenantName())); ok {
		lacks = result.Inputs.Lacking((*wire.Provenance)(head.Provenance))
	}
	if len(result.Misnamed)+len(lacks) > 0 {
		out.Check = func(p *wire.Plan) {
			result.Inputs.WarnOfLacks(p, lacks) // The client approves this very plan, by its digest.
			specdir.RefuseMisnamed(p, result.Misnamed)
		}
	}
	if u.MayFetch && s.conf.Mode == state.Real {
		out.Refine = func(ctx context.Context, p *wire.Plan) (*spec.Spec, error) {
			if !newImageIdentifier(s.conf, s.images, s.log).FetchUnknown(ctx, plain, plain.Images, p) {
				return nil, nil
			}
			return s.sealer.sealSpec(plain)
		}
	}
	out.Spec, err = s.sealer.sealSpec(plain)
	return out, err
}

// identifyUploaded fills in the digests and checksums of an upload's images, and returns their mistakes and
// warnings. approved are the images and sources that are in force for its stack.
func (s *server) identifyUploaded(
	ctx context.Context, plain *spec.Spec, approved []spec.Image, u api.Upload,
) (mistakes []wire.Diagnostic) {
	for i := range plain.Images {
		image := &plain.Images[i]
		if !adoptImageFile(image, approved) {
			mistakes = append(mistakes, imageMistake(image, "Image file in an upload",
				"An uploaded spec can't make the server read a file that the applied spec doesn't name. "+
					"Give the image an http or https URL, or apply it once with the command line."))
		}
		if !u.MayFetch && s.conf.Mode == state.Real && hasNewChecksumList(image, approved) {
			mistakes = append(mistakes, imageMistake(image, "Checksum list in a viewer's upload",
				"A viewer can't make the server request a URL that the applied spec doesn't name for this source. "+
					"Write the checksum itself, or plan as an operator."))
		}
	}
	plain.EditVolumeFiles(func(file *spec.Image) bool {
		if !adoptImageFile(file, approved) {
			mistakes = append(mistakes, imageMistake(file, "Source file in an upload",
				"An uploaded spec can't make the server read a file that the applied spec doesn't name. "+
					"Give the volume an http or https URL, or apply it once with the command line."))
		}
		return true
	})
	if len(mistakes) > 0 {
		return mistakes
	}
	id := newImageIdentifier(s.conf, s.images, s.log)
	id.InForce = func(context.Context) ([]spec.Image, error) { return approved, nil }
	id.Warn = func(image spec.Address, err error) {
		mistakes = append(mistakes, wire.Diagnostic{
			Severity: wire.SeverityWarning, Summary: "Image not checked",
			Detail: fmt.Sprintf("%s: %s.", image, spec.WithoutLogins(err.Error())),
		})
	}
	failed := id.IdentifyEach(ctx, plain, s.conf.Mode)
	for i := range plain.Images {
		if err := failed[plain.Images[i].Address]; err != nil {
			mistakes = append(mistakes,
				imageMistake(&plain.Images[i], "Checksum not available", spec.WithoutLogins(err.Error())+"."))
		}
	}
	return mistakes
}

// adoptImageFile points an image whose source is a file to the file of an approved image that is written the same way.
// It returns false if there is none. Other sources need no approval.
func adoptImageFile(image *spec.Image, approved []spec.Image) bool {
	if spec.IsURL(image.Location) || image.IsUpload() {
		return true
	}
	for _, known := range approved {
		written, _, _ := strings.Cut(cmp.Or(known.Written, known.Location), "#http") // before a checksum list
		if image.Location == written || image.Location == known.Location {
			image.Location = known.Location
			return true
		}
	}
	return false
}

// hasNewChecksumList reports whether an image has a checksum list that no approved image has for the same source.
func hasNewChecksumList(image *spec.Image, approved []spec.Image) bool {
	return spec.IsURL(image.Checksum) &&
		!slices.ContainsFunc(approved, func(known spec.Image) bool { return known.Wording() == image.Wording() })
}

func imageMistake(image *spec.Image, summary, detail string) wire.Diagnostic {
	return wire.Diagnostic{
		Severity: wire.SeverityError, Summary: summary, Detail: string(image.Address) + ": " + detail,
		File: image.Source.File, Line: image.Source.Line,
	}
}

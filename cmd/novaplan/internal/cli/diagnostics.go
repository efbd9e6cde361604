package cli

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/hashicorp/hcl/v2"

	"github.com/novaplan/novaplan/cmd/novaplan/internal/render"
	"github.com/novaplan/novaplan/internal/escape"
	"github.com/novaplan/novaplan/spec"
	"github.com/novaplan/novaplan/spec/lang"
)

// PrintDiagnostics prints diagnostics with their source snippets. It returns an ExitCode if they contain an error.
func (c *Context) PrintDiagnostics(folder *lang.Folder, diags hcl.Diagnostics) error {
	if len(c.Guests) > 0 && folder != nil { // Such a command may read the folder several times.
		diags = slices.DeleteFunc(slices.Clone(diags), func(d *hcl.Diagnostic) bool {
			return d.Severity == hcl.DiagWarning && (c.isAboutOthers(folder, d) || !c.IsNews(d.Summary+d.Detail))
		})
	}
	if len(diags) == 0 {
		return nil
	}
	var files map[string]*hcl.File
	if folder != nil {
		files, diags = folder.Files, LocalDiagnostics(folder, diags)
	}
	if c.Transcript != nil {
		c.Transcript.add(diags, files)
	}
	opts := lang.TextOptions{Color: c.Palette(c.Err).Enabled(), Width: c.Width()}
	var text strings.Builder
	_ = lang.WriteText(&text, diags, files, opts) // Writing to a Builder cannot fail.
	if _, err := fmt.Fprint(c.Err, escape.Trust(text.String())); err != nil {
		return err
	}
	if diags.HasErrors() {
		return ExitCode(ExitFailure)
	}
	return nil
}

// isAboutOthers reports whether a diagnostic is in the block of an instance that is not among c.Guests.
func (c *Context) isAboutOthers(folder *lang.Folder, d *hcl.Diagnostic) bool {
	if d.Subject == nil || folder.Files[d.Subject.Filename] == nil {
		return false
	}
	b := folder.Files[d.Subject.Filename].OutermostBlockAtPos(d.Subject.Start)
	return b != nil && b.Type == "instance" && len(b.Labels) > 0 &&
		!slices.ContainsFunc(c.Guests, func(guest string) bool {
			if a := spec.Address(guest); a.Kind() == "instance" {
				return a.Label() == b.Labels[0]
			}
			return strings.HasPrefix(guest, b.Labels[0])
		})
}

// LocalDiagnostics returns the diagnostics of a tenant's folder with addresses as that folder writes them.
func LocalDiagnostics(folder *lang.Folder, diags hcl.Diagnostics) hcl.Diagnostics {
	tenant := folder.Spec.TenantName()
	if tenant == "" {
		return diags
	}
	local := make(hcl.Diagnostics, len(diags))
	for i, d := range diags {
		own := *d
		own.Summary, own.Detail = render.LocalText(tenant, d.Summary), render.LocalText(tenant, d.Detail)
		local[i] = &own
	}
	return local
}

// Transcript holds diagnostics as text that may be published.
type Transcript struct{ Errors, Warnings strings.Builder }

// add quotes only spec files, because a file of variables may hold secrets and need not be in git.
func (t *Transcript) add(diags hcl.Diagnostics, files map[string]*hcl.File) {
	files = maps.Clone(files)
	maps.DeleteFunc(files, func(name string, _ *hcl.File) bool {
		return !strings.HasSuffix(name, lang.SpecSuffix) && !strings.HasSuffix(name, lang.SpecJSONSuffix)
	})
	var errs, warnings hcl.Diagnostics
	for _, d := range diags {
		if d.Severity == hcl.DiagError {
			errs = append(errs, d)
		} else {
			warnings = append(warnings, d)
		}
	}
	_ = lang.WriteText(&t.Errors, errs, files, lang.TextOptions{}) // Writing to a Builder cannot fail.
	_ = lang.WriteText(&t.Warnings, warnings, files, lang.TextOptions{})
}

package cli

import (
	"fmt"
	"strings"

	"github.com/hashicorp/hcl/v2"

	"github.com/novaplan/novaplan/internal/escape"
	"github.com/novaplan/novaplan/spec/lang"
)

// PrintDiagnostics writes diagnostics with their snippets. It returns an error when one of them is.
func (c *Context) PrintDiagnostics(folder *lang.Folder, diags hcl.Diagnostics) error {
	if len(diags) == 0 {
		return nil
	}
	var files map[string]*hcl.File
	if folder != nil {
		files = folder.Files
	}
	opts := lang.TextOptions{Color: c.Palette(c.Err).Enabled(), Width: c.Width()}
	var text strings.Builder
	_ = lang.WriteText(&text, diags, files, opts) // a Builder takes everything
	if _, err := fmt.Fprint(c.Err, escape.Trust(text.String())); err != nil {
		return err
	}
	if diags.HasErrors() {
		return ExitCode(ExitFailure)
	}
	return nil
}

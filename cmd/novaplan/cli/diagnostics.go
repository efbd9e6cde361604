package cli

import (
	"fmt"
	"strings"

	"github.com/hashicorp/hcl/v2"

	"github.com/novaplan/novaplan/internal/escape"
	"github.com/novaplan/novaplan/spec/lang"
)

// PrintDiagnostics prints diagnostics with their source snippets. It returns an ExitCode if they contain an error.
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
	_ = lang.WriteText(&text, diags, files, opts) // Writing to a Builder cannot fail.
	if _, err := fmt.Fprint(c.Err, escape.Trust(text.String())); err != nil {
		return err
	}
	if diags.HasErrors() {
		return ExitCode(ExitFailure)
	}
	return nil
}

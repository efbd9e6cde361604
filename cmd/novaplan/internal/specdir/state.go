package specdir

import (
	"bytes"
	"context"
	"fmt"
	"maps"
	"path/filepath"
	"slices"

	"github.com/novaplan/novaplan/cmd/novaplan/internal/cli"
	"github.com/novaplan/novaplan/internal/advise"
	"github.com/novaplan/novaplan/spec"
	"github.com/novaplan/novaplan/spec/lang"
	"github.com/novaplan/novaplan/spec/lang/patch"
	"github.com/novaplan/novaplan/spec/whatif"
)

// EditStates finds the edits that give instances a state. folder is one that l has loaded.
func (l *Loader) EditStates(
	ctx context.Context, c *cli.Context, folder *lang.Folder, addresses []spec.Address, state spec.Power,
) (*Edits, error) {
	return l.editEach(c, folder, addresses, func(f *lang.Folder, opts lang.Options, a spec.Address) (
		*lang.Folder, []whatif.Edit, error,
	) {
		next, made, err := patch.SetState(ctx, f, opts, a.In(folder.Spec.TenantName()), state)
		if err != nil {
			err = fmt.Errorf("%w; write %s in this folder", err, whatif.StateBlock(a, state))
		}
		return next, made, err
	})
}

// EditModes finds the edits that give hosts a mode. folder is one that l has loaded.
func (l *Loader) EditModes(
	ctx context.Context, c *cli.Context, folder *lang.Folder, hosts []spec.Address, mode spec.Mode,
) (*Edits, error) {
	return l.editEach(c, folder, hosts, func(f *lang.Folder, opts lang.Options, a spec.Address) (
		*lang.Folder, []whatif.Edit, error,
	) {
		next, made, err := patch.SetMode(ctx, f, opts, a, mode)
		if err != nil {
			err = fmt.Errorf("%w; write mode = %q in the block of the host", err, mode)
		}
		return next, made, err
	})
}

// editEach edits a folder for one address after the other. An error of edit says how to make that edit by hand.
func (l *Loader) editEach(
	c *cli.Context, folder *lang.Folder, addresses []spec.Address,
	edit func(*lang.Folder, lang.Options, spec.Address) (*lang.Folder, []whatif.Edit, error),
) (*Edits, error) {
	opts, err := l.langOptions(c)
	if err != nil {
		return nil, err
	}
	edits, edited := &Edits{}, folder
	for _, a := range addresses {
		next, made, err := edit(edited, opts, a)
		if err != nil {
			return nil, fmt.Errorf("the files can't be edited: %w, then %s", err, advise.Command("apply -target %s", a))
		}
		edited = next
		for _, edit := range made {
			edits.Lines = append(edits.Lines, edit.Instruction+" "+edit.Text)
		}
	}
	edits.setFiles(folder, edited.Saved())
	edits.Folder = edited
	return edits, nil
}

// Replace returns the edits that give the files of a folder other contents.
func Replace(folder *lang.Folder, files map[string][]byte) *Edits {
	edits := &Edits{}
	edits.setFiles(folder, files)
	return edits
}

func (e *Edits) setFiles(folder *lang.Folder, files map[string][]byte) {
	e.Overlay = files
	for _, name := range slices.Sorted(maps.Keys(e.Overlay)) {
		file := lang.Formatted{Path: name, Before: folder.Saved()[name], After: e.Overlay[name]}
		if !filepath.IsAbs(name) {
			file.Path = filepath.Join(folder.Dir, name)
		}
		if !bytes.Equal(file.Before, file.After) {
			if name == patch.StatesFile && len(file.After) == 0 {
				file.After = nil // Its last block has gone.
			}
			e.files = append(e.files, file)
		}
	}
}

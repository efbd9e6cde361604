package onboard

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/novaplan/novaplan/cmd/novaplan/internal/cli"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/firstspec"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/planning"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/render"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/specdir"
	"github.com/novaplan/novaplan/internal/advise"
	"github.com/novaplan/novaplan/reconcile/disk"
	"github.com/novaplan/novaplan/spec"
)

// IsAppliance reports whether an argument names the file of an exported machine, or a disk. Domains are at times
// called like KVM's disks, so such a file must exist.
func IsAppliance(name string) bool {
	format, _ := spec.FormatOfName(name)
	_, err := os.Stat(name)
	return disk.IsMachineFile(name) ||
		disk.IsDiskFile(name) && (err == nil || !slices.Contains([]string{"", "raw", "qcow2"}, format))
}

// IsFileOrURL reports whether an argument can't be meant as a domain, or as HOST/DOMAIN.
func IsFileOrURL(name string) bool {
	_, err := os.Lstat(name)
	_, errFolder := os.Lstat(filepath.Dir(name))
	return err == nil || strings.Contains(name, "://") || filepath.Base(name) != name && errFolder == nil
}

// HintAtMachines adds to an error the exported machines in the folders that the arguments name. A host or a domain may
// be called like such a folder, so that is no mistake in itself.
func HintAtMachines(err error, args []string) error {
	if err == nil {
		return nil
	}
	for _, dir := range args {
		if disk.IsDiskFile(dir) || disk.IsMachineFile(dir) {
			err = fmt.Errorf("%w\n  there is no file %s either", err, render.Printable(spec.WithoutLogins(dir)))
		}
		entries, _ := os.ReadDir(dir) // Most arguments are no folders.
		for _, e := range entries {
			if !e.IsDir() && disk.IsMachineFile(e.Name()) {
				hint := dir + " is a folder; for the machine in it, run " +
					advise.Command("adopt %s", filepath.Join(dir, e.Name()))
				err = fmt.Errorf("%w\n  %s", err, render.Printable(hint))
			}
		}
	}
	return err
}

// AdoptAppliances writes the blocks of exported machines into the current folder. It works without the hosts.
func AdoptAppliances(
	ctx context.Context, c *cli.Context, source *planning.Source, files []string, o AdoptOptions,
) error {
	if !specdir.HasSpec(".") {
		return fmt.Errorf("this folder has no spec; %s writes one",
			advise.Command("init -from HOST,HOST -appliance %s", files[0]))
	}
	appliances, err := readAppliances(".", files, o.Networks)
	if err != nil {
		return err
	}
	folder, err := source.Load(ctx, c, ".")
	if err != nil {
		return err
	}
	if folder.Spec.Tenant { // It can't name a file as a source.
		return planning.HostStackOnlyError("adopt", folder.Spec.Stack)
	}
	appliances.Reported = askForCapabilities(ctx, c, folder.Spec)
	draft, err := firstspec.AddAppliances(describeBlocks(folder), appliances)
	switch {
	case err != nil:
		return err
	case len(draft.Files) == 0:
		report(c, ".", draft)
		c.Notef("There is nothing to adopt: no file was written.")
		return nil
	case o.DryRun:
		_, err = c.Verbatim().Write(draft.Files[0].Text)
		draft.Warnings = append(draft.Warnings, draft.LeftAlone...)
		warn(c, draft)
		return err
	}
	var edits specdir.Edits
	edits.Create(".", draft.Files[0].Name, draft.Files[0].Text)
	if len(draft.Unfinished) == 0 {
		source.Overlay = edits.Overlay
		if _, err := source.Load(ctx, c, "."); err != nil {
			c.Notef("No file was written. With -dry-run, the blocks are printed for you to edit.")
			return err
		}
	}
	return writeAdoptions(ctx, c, &specdir.Edits{}, draft)
}

// readAppliances reads the files of machines for a folder, and the values of -network. It reports all problems at once.
func readAppliances(dir string, files, networks []string) (firstspec.Appliances, error) {
	all := firstspec.Appliances{Networks: map[string]string{}}
	var problems []string
	for _, value := range networks {
		at := strings.LastIndexByte(value, '=')
		if at < 0 || at == len(value)-1 {
			problems = append(problems, "-network "+value+`: want NAME=BLOCK, such as "VM Network=lan"`)
		} else if _, twice := all.Networks[value[:at]]; twice {
			problems = append(problems, "-network "+value+": that name has a block already")
		} else {
			all.Networks[value[:at]] = value[at+1:]
		}
	}
	for _, file := range files {
		a, wrong := readAppliance(dir, file)
		for _, problem := range wrong {
			problems = append(problems, render.Printable(spec.WithoutLogins(file)+": "+problem))
		}
		all.Machines = append(all.Machines, a)
	}
	if len(problems) > 0 {
		return all, errors.New("no file was written:\n  " + strings.Join(problems, "\n  "))
	}
	return all, nil
}

func readAppliance(dir, file string) (a firstspec.Appliance, problems []string) {
	location, err := filepath.Abs(file)
	switch {
	case err != nil:
		return a, []string{err.Error()}
	case spec.IsURL(file):
		return a, []string{"download it first"}
	case !disk.IsMachineFile(file) && !disk.IsDiskFile(file):
		return a, []string{"want an .ova, .ovf or .vmx file, or a disk such as a .vmdk or a .qcow2"}
	}
	a.File = file
	a.Appliance, problems = disk.ReadMachine(location)
	if len(problems) > 0 {
		return a, problems
	}
	if len(a.Disks) > 1+spec.MaxVolumes {
		problems = append(problems, fmt.Sprintf("it has %d disks, and a guest can have %d: detach some and export "+
			"it again, or convert it with virt-v2v", len(a.Disks), 1+spec.MaxVolumes))
	}
	for _, d := range a.Disks {
		var from firstspec.Content
		if disk.IsVMX(file) {
			from.Location = filepath.Join(filepath.Dir(location), d.Name)
		} else if d.Name != "" {
			from.Location, from.Disk = location, d.Number
		}
		if named, _ := spec.FormatOfName(file); named == "" && disk.IsDiskFile(file) {
			from.Format = d.Format
		}
		if from.Location != "" {
			from.Source = pathFrom(dir, from.Location)
		}
		a.Sources = append(a.Sources, from)
	}
	return a, problems
}

// pathFrom returns an absolute path as a spec in dir writes it, which is relative if it lies in that folder.
func pathFrom(dir, location string) string {
	if dir, err := filepath.Abs(dir); err == nil {
		if inside, err := filepath.Rel(dir, location); err == nil && filepath.IsLocal(inside) {
			return filepath.ToSlash(inside)
		}
	}
	return location
}

// SortArguments moves the appliances that -from names to the others. The name of a file may have spaces.
func (o *Init) SortArguments() {
	var hosts []string
	for _, value := range o.From {
		parts := strings.Split(value, ",")
		if _, err := os.Stat(value); err == nil {
			parts = []string{value}
		}
		for _, part := range parts {
			if IsAppliance(strings.TrimSpace(part)) {
				o.Appliances = append(o.Appliances, strings.TrimSpace(part))
			} else {
				hosts = append(hosts, part)
			}
		}
	}
	o.From = hosts
}

// readAppliances reads the machines of -appliance, and takes the values that concern them out of -network.
func (o *Init) readAppliances(dir string) (firstspec.Appliances, error) {
	var mappings []string
	o.Networks = slices.DeleteFunc(o.Networks, func(value string) bool {
		_, err := netip.ParsePrefix(value[strings.LastIndexByte(value, '=')+1:])
		if err != nil && len(o.Appliances) > 0 {
			mappings = append(mappings, value)
			return true
		}
		return false
	})
	return readAppliances(dir, o.Appliances, mappings)
}

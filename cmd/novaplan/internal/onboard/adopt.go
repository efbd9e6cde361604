package onboard

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/novaplan/novaplan/cmd/novaplan/internal/cli"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/firstspec"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/planning"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/specdir"
	"github.com/novaplan/novaplan/internal/alike"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/observe/discover"
	"github.com/novaplan/novaplan/spec"
	"github.com/novaplan/novaplan/spec/lang"
)

// AdoptOptions holds the flags of novaplan adopt.
type AdoptOptions struct {
	DryRun, NovaComputeOff bool
	Networks               []string // for appliances
}

// Adopt writes blocks for the named hosts' or domains' guests, or for all without names.
func Adopt(ctx context.Context, c *cli.Context, source *planning.Source, names []string, o AdoptOptions) error {
	if !specdir.HasSpec(".") {
		return errors.New("this folder has no spec; novaplan init -from HOST,HOST writes one, with the hosts' guests")
	}
	folder, err := source.Load(ctx, c, ".")
	if err != nil {
		return err
	}
	fleet, err := lookAtFolder(ctx, c, folder.Spec)
	if err != nil {
		return err
	}
	chosen, err := choose(c, fleet, folder.Spec, names)
	if err != nil {
		return err
	}
	wanted := func(g *discover.Guest) bool { return len(names) == 0 || chosen.guests[g] || chosen.hosts[g.Host] }
	unsaid := o.markNovaComputeOff(fleet, folder.Spec, wanted)
	draft, err := firstspec.Add(fleet, describeBlocks(folder), wanted)
	if err != nil {
		return err
	}
	refused := len(draft.LeftAlone) > 0 && len(chosen.hosts) == 0 && len(names) > 0 // Each was asked for by name.
	switch {
	case len(draft.Files) == 0:
		report(c, ".", draft)
		for _, h := range fleet.Hosts {
			for _, g := range h.Guests {
				if stamp := g.Domain.Stamp; chosen.guests[g] && stamp != nil {
					c.Notef("%s is %s already. Its UUID is %s.", g.Domain.Name, stamp.Address, g.Domain.UUID)
				}
			}
		}
		c.Notef("There is nothing to adopt: no file was written.")
	case o.DryRun:
		_, err = c.Verbatim().Write(draft.Files[0].Text)
		warn(c, draft)
	case refused:
		report(c, ".", &firstspec.Draft{LeftAlone: draft.LeftAlone})
		c.Notef("No file was written. To adopt the others, name only them.")
	default:
		var edits *specdir.Edits
		if edits, err = source.Loader.EditNovaComputeOff(ctx, c, folder, unsaid); err == nil {
			err = writeAdoptions(ctx, c, edits, draft)
		}
	}
	if err == nil && refused {
		return cli.ExitCode(cli.ExitFailure)
	}
	return err
}

// markNovaComputeOff marks the hosts whose block says that nova-compute is off. With the flag it marks those too that
// have a wanted guest of Nova, and returns their blocks.
func (o AdoptOptions) markNovaComputeOff(
	fleet *discover.Fleet, s *spec.Spec, wanted func(*discover.Guest) bool,
) (unsaid []*spec.Host) {
	for _, h := range fleet.Hosts {
		block := &s.Hosts[slices.IndexFunc(s.Hosts, func(b spec.Host) bool { return b.Name == h.Target.Name })]
		h.NovaComputeOff = block.NovaComputeOff || o.NovaComputeOff &&
			slices.ContainsFunc(h.Guests, func(g *discover.Guest) bool { return g.Found.Nova != nil && wanted(g) })
		if h.NovaComputeOff && !block.NovaComputeOff {
			unsaid = append(unsaid, block)
		}
	}
	return unsaid
}

// writeAdoptions writes the files of a draft together with other edits, and reports both.
func writeAdoptions(ctx context.Context, c *cli.Context, edits *specdir.Edits, draft *firstspec.Draft) error {
	for _, file := range draft.Files {
		edits.Create(".", file.Name, file.Text)
	}
	if err := edits.Write(ctx); err != nil {
		return err
	}
	report(c, ".", draft)
	for _, line := range edits.Lines {
		fmt.Fprintln(c.Out, line)
	}
	sayNext(c, ".", draft)
	return nil
}

// lookAtFolder reads all hosts of a spec: another host may have the same domain, or its disk.
func lookAtFolder(ctx context.Context, c *cli.Context, s *spec.Spec) (*discover.Fleet, error) {
	switch {
	case s.Tenant:
		return nil, planning.HostStackOnlyError("adopt", s.Stack)
	case s.Simulated():
		return nil, errors.New("this folder's hosts are simulated, and have no guests but novaplan's")
	}
	targets := targetsOf(s)
	if len(targets) == 0 {
		return nil, errors.New("this folder has no host to look at; write a host block with its uri")
	}
	return look(ctx, c, targets, s.Pools...)
}

// targetsOf returns the hosts of a spec that are not declared off.
func targetsOf(s *spec.Spec) (targets []hypervisor.Target) {
	for _, h := range s.Hosts {
		if h.Mode != spec.ModeFenced {
			targets = append(targets, hypervisor.Target{Name: h.Name, URI: h.URI, VirtType: h.VirtType})
		}
	}
	return targets
}

func describeBlocks(folder *lang.Folder) firstspec.Folder {
	to := firstspec.Folder{Spec: folder.Spec, File: "adopted" + lang.SpecSuffix}
	for _, node := range folder.Graph().Nodes {
		to.Blocks = append(to.Blocks, spec.Address(node.Name))
	}
	for n := 2; ; n++ {
		if _, err := os.Lstat(filepath.Join(folder.Dir, to.File)); err != nil {
			return to
		}
		to.File = fmt.Sprintf("adopted-%d%s", n, lang.SpecSuffix)
	}
}

// selection holds the hosts and guests that the arguments name.
type selection struct {
	hosts  map[*discover.Host]bool
	guests map[*discover.Guest]bool
}

// choose resolves the arguments, and reports all that are wrong at once. No names stand for all hosts.
func choose(c *cli.Context, fleet *discover.Fleet, s *spec.Spec, names []string) (selection, error) {
	chosen := selection{map[*discover.Host]bool{}, map[*discover.Guest]bool{}}
	var problems []string
	var warnings []alike.Line
	for _, h := range fleet.Silent {
		if len(names) == 0 || slices.ContainsFunc(names, func(name string) bool { return isCalled(s, h, name) }) {
			problems = append(problems, describeSilence(h))
		} else {
			warnings = append(warnings, alike.Line{Subject: h.Target.Name, Text: describeSilence(h)})
		}
	}
	for _, text := range alike.Fold(warnings) {
		c.Warnf("%s", text)
	}
	for _, name := range names {
		called := func(h *discover.Host) bool { return isCalled(s, h, name) }
		if i := slices.IndexFunc(fleet.Hosts, called); i >= 0 {
			chosen.hosts[fleet.Hosts[i]] = true
		} else if !slices.ContainsFunc(fleet.Silent, called) {
			problems = append(problems, chosen.addDomain(fleet, s, name)...)
		}
	}
	if len(problems) > 0 {
		return chosen, errors.New("no file was written:\n  " + strings.Join(problems, "\n  "))
	}
	return chosen, nil
}

// isCalled reports whether name is a host's name, address or URI.
func isCalled(s *spec.Spec, h *discover.Host, name string) bool {
	return slices.ContainsFunc(s.Hosts, func(block spec.Host) bool {
		return block.Name == h.Target.Name &&
			(name == block.Name || cli.RequoteKey(name) == string(block.Address) || uriOf(name) == block.URI)
	})
}

// addDomain adds the domain that an argument names, or returns the problem with it.
func (chosen selection) addDomain(fleet *discover.Fleet, s *spec.Spec, name string) (problems []string) {
	host, domain, qualified := strings.Cut(name, "/") // libvirt allows no slash in a name.
	if !qualified {
		domain = name
	}
	var spellings, alike []string
	uuids := map[string]bool{}
	for _, h := range fleet.Hosts {
		for _, g := range h.Guests {
			named := g.Domain.Name == domain || strings.EqualFold(g.Domain.UUID, domain)
			if named && (!qualified || isCalled(s, h, host)) {
				chosen.guests[g], uuids[g.Domain.UUID] = true, true
				spellings = append(spellings, h.Target.Name+"/"+domain)
			} else if strings.EqualFold(g.Domain.Name, domain) {
				alike = append(alike, h.Target.Name+"/"+g.Domain.Name)
			}
		}
	}
	switch {
	case len(uuids) == 0 && len(alike) > 0:
		return []string{"there is no domain " + name + "; did you mean " + strings.Join(alike, " or ") + "?"}
	case len(uuids) == 0:
		return []string{fmt.Sprintf("%s is neither a host of this folder nor a domain on one; "+
			"a new host needs a block first: host \"NAME\" { uri = \"qemu+ssh://NAME/system\" }", name)}
	case len(uuids) > 1:
		return []string{"several domains are called " + name + "; say which: " + strings.Join(spellings, ", ")}
	}
	return nil
}

package main

import (
	"slices"

	"github.com/spf13/cobra"

	"github.com/novaplan/novaplan/cmd/novaplan/internal/cli"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/onboard"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/planning"
)

const adoptLong = `Adopt writes instance blocks for guests that novaplan didn't make, into a new file in this folder.
The next apply records these guests and marks them as this fleet's. It doesn't restart or change them.

A HOST of this folder stands for all its guests. A DOMAIN is a guest's name or UUID in libvirt, or
HOST/NAME if several hosts use that name. Adopt skips guests that already have a block, and says why if
one can't be adopted. It only reads the hosts. It connects to them from this machine, even if the fleet
has a server.

A FILE is a machine from VMware, VirtualBox or oVirt: an .ova, an .ovf, or a .vmx with its disks beside
it. It may also be a bare disk, such as a .vmdk, .vhdx, .qcow2 or .raw. Adopt writes its instance and
volumes, on hardware that it can boot from, and says what is dropped. It asks the hosts which hardware
they have, and does without those that don't answer. The next apply copies the disks and starts the
guest. See docs/moving-in/importing.md.

After you have adopted guests from OpenStack Nova, -to-projects hands each one to the stack that is
named after its project. OpenStack clients then see it under its old ID. The arguments are names of
projects, and the default is all of them. See docs/moving-in/from-nova.md.`

func newAdopt(c *cli.Context) *cobra.Command {
	var source planning.Source
	var all, toProjects bool
	var o onboard.AdoptOptions
	cmd := &cobra.Command{
		Use:   "adopt HOST...|DOMAIN...|FILE...",
		Short: "Write blocks for existing guests, so that novaplan manages them",
		Long:  adoptLong,
		Example: "  novaplan adopt kvm4\n  novaplan adopt mail kvm2/db\n  novaplan adopt -all -dry-run\n" +
			"  novaplan adopt erp.ova -network \"VM Network=lan\"\n  novaplan adopt -to-projects shop",
		RunE: func(cmd *cobra.Command, args []string) error {
			files := slices.DeleteFunc(slices.Clone(args), func(arg string) bool { return !onboard.IsAppliance(arg) })
			if len(o.Networks) == 0 && !slices.ContainsFunc(files, onboard.IsFileOrURL) {
				files = nil // A domain may be named after the file from which it was imported.
			}
			switch {
			case len(files) == 0 && len(o.Networks) > 0:
				return cli.UsageError(cmd, "-network goes with the file of a machine or a disk")
			case len(files) > 0 && (len(files) < len(args) || all || toProjects || o.NovaComputeOff):
				return cli.UsageError(cmd, "the files of machines go without hosts, domains, -all, -to-projects "+
					"and -nova-compute-off")
			case len(files) > 0:
				return onboard.AdoptAppliances(cmd.Context(), c, &source, files, o)
			case toProjects:
				return onboard.GiveToProjects(cmd.Context(), c, &source, args, o.DryRun)
			}
			if all == (len(args) > 0) {
				return cli.UsageError(cmd, "adopt wants the names of hosts or domains, or else -all")
			}
			return onboard.HintAtMachines(onboard.Adopt(cmd.Context(), c, &source, args, o), args)
		},
	}
	addLoaderFlags(cmd, &source.Loader)
	cmd.Flags().BoolVar(&all, "all", false, "adopt the guests of every host")
	cmd.Flags().BoolVar(&o.DryRun, "dry-run", false, "print the blocks instead of writing a file")
	cmd.Flags().StringArrayVar(&o.Networks, "network", nil,
		"put the cards that a FILE has on a network onto a network block, as `NAME=BLOCK`; repeatable")
	cmd.Flags().BoolVar(&o.NovaComputeOff, "nova-compute-off", false,
		"confirm that nova-compute is off for good on these hosts and shown as down, to adopt Nova's guests")
	cmd.Flags().BoolVar(&toProjects, "to-projects", false,
		"hand guests that were adopted from Nova to the stacks of their projects")
	return cmd
}
